package kubectl

import (
	"bufio"
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"k8s.io/client-go/util/keyutil"
)

// advertised is the address in the endpoints of the service `kubernetes`. No program connects to
// it.
const advertised = "192.0.2.1"

// unavailable skips the test, or fails it if CI is set.
func unavailable(t *testing.T, what string) {
	t.Helper()
	if os.Getenv("CI") != "" {
		t.Fatalf("CI is set, so this is required: %s", what)
	}
	t.Skipf("skipped: %s", what)
}

// mainstay is the binary under test.
func mainstay(t *testing.T) string {
	t.Helper()
	binary := os.Getenv("MAINSTAY_BIN")
	if binary == "" {
		unavailable(t, "MAINSTAY_BIN does not name the binary")
	}
	binary, err := filepath.Abs(binary)
	if err != nil {
		t.Fatal(err)
	}
	return binary
}

// kubernetes is the path of the real kube-apiserver; empty if there is none.
func kubernetes(t *testing.T) string {
	t.Helper()
	binary := os.Getenv("KUBE_APISERVER")
	if binary == "" {
		return ""
	}
	binary, err := filepath.Abs(binary)
	if err != nil {
		t.Fatal(err)
	}
	return binary
}

// process is a running server.
type process struct {
	command *exec.Cmd
	log     string
	ended   chan struct{}
}

// start starts a program that writes its log into a file of `dir`.
func start(t *testing.T, dir, program string, flags ...string) (*process, io.Reader) {
	t.Helper()
	log, err := os.CreateTemp(dir, filepath.Base(program)+"-*.log")
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	p := &process{command: exec.Command(program, flags...), log: log.Name(), ended: make(chan struct{})}
	p.command.Dir = dir
	p.command.Stderr = log
	stdout, err := p.command.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := p.command.Start(); err != nil {
		t.Fatal(err)
	}
	go func() { _ = p.command.Wait(); close(p.ended) }()
	t.Cleanup(p.stop)
	return p, stdout
}

// stop interrupts the server, and waits until it has exited.
func (p *process) stop() {
	_ = p.command.Process.Signal(syscall.SIGTERM)
	<-p.ended
}

// said returns the end of the server's log.
func (p *process) said() string {
	log, _ := os.ReadFile(p.log)
	return string(log[max(0, len(log)-8000):])
}

// ours starts Mainstay's kube-apiserver, and returns it with its port. The server writes its keys
// and the client configuration `config` into `dir`, where the real kube-apiserver finds them.
func ours(t *testing.T, dir string, port int, flags ...string) (*process, int) {
	t.Helper()
	program := filepath.Join(dir, "kube-apiserver")
	if _, err := os.Lstat(program); err != nil {
		link(t, mainstay(t), dir, "kube-apiserver")
	}
	flags = append(flags, "--cert-dir=keys", "--write-kubeconfig=config", "--authorization-mode=RBAC",
		"--bind-address=127.0.0.1", "--advertise-address="+advertised, fmt.Sprint("--secure-port=", port))
	p, stdout := start(t, dir, program, flags...)
	reader := bufio.NewReader(stdout)
	line, err := reader.ReadString('\n')
	at := strings.LastIndex(line, ":")
	if err == nil && at > 0 {
		_, err = fmt.Sscan(line[at+1:], &port)
	}
	if err != nil || at < 0 {
		t.Fatalf("the server does not start: %q %v\n%s", line, err, p.said())
	}
	go func() { _, _ = io.Copy(io.Discard, reader) }()
	p.ready(t, port)
	return p, port
}

// theirs starts the real kube-apiserver with the port and the keys of Mainstay's
// server, which must have exited.
func theirs(t *testing.T, dir, program string, port int, flags ...string) *process {
	t.Helper()
	key, public := "keys/service-accounts.key", "keys/service-accounts.pub"
	writePublicKey(t, filepath.Join(dir, key), filepath.Join(dir, public))
	flags = append(flags, "--tls-cert-file=keys/apiserver.crt", "--tls-private-key-file=keys/apiserver.key", "--client-ca-file=keys/ca.crt",
		"--service-account-issuer=https://kubernetes.default.svc.cluster.local", "--service-account-signing-key-file="+key,
		"--service-account-key-file="+public, "--service-cluster-ip-range=10.0.0.0/24", "--authorization-mode=RBAC",
		"--bind-address=127.0.0.1", "--advertise-address="+advertised, fmt.Sprint("--secure-port=", port))
	p, stdout := start(t, dir, program, flags...)
	go func() { _, _ = io.Copy(io.Discard, stdout) }()
	p.ready(t, port)
	return p
}

// writePublicKey writes the public part of a key, which verifies tokens.
func writePublicKey(t *testing.T, key, public string) {
	t.Helper()
	text, err := os.ReadFile(key)
	if err != nil {
		t.Fatal(err)
	}
	private, err := keyutil.ParsePrivateKeyPEM(text)
	if err != nil {
		t.Fatal(err)
	}
	signer, ok := private.(crypto.Signer)
	if !ok {
		t.Fatalf("%s: %T does not sign", key, private)
	}
	bytes, err := x509.MarshalPKIXPublicKey(signer.Public())
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(public, pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: bytes}), 0o600); err != nil {
		t.Fatal(err)
	}
}

// ready waits until the server has created all system objects.
func (p *process) ready(t *testing.T, port int) {
	t.Helper()
	p.answers(t, fmt.Sprintf("https://127.0.0.1:%d/readyz", port))
}

// answers waits until a health page reports that the server is ready.
func (p *process) answers(t *testing.T, page string) {
	t.Helper()
	client := http.Client{Transport: &http.Transport{
		// This request only checks the readiness; kubectl verifies the certificate.
		TLSClientConfig:   &tls.Config{InsecureSkipVerify: true},
		DisableKeepAlives: true,
	}}
	var last string
	for deadline := time.Now().Add(3 * time.Minute); time.Now().Before(deadline); time.Sleep(20 * time.Millisecond) {
		select {
		case <-p.ended:
			t.Fatalf("the server has ended\n%s", p.said())
		default:
		}
		answer, err := client.Get(page)
		if err != nil {
			last = err.Error()
			continue
		}
		answer.Body.Close()
		if last = answer.Status; answer.StatusCode == http.StatusOK {
			return
		}
	}
	t.Fatalf("the server is not ready: %s\n%s", last, p.said())
}

// store starts etcd from the binary `program`, and returns its URL. The port is fixed, so that API
// servers can reconnect.
func store(t *testing.T, dir, program string) (*process, string) {
	t.Helper()
	url, peer := fmt.Sprint("http://127.0.0.1:", freePort(t)), fmt.Sprint("http://127.0.0.1:", freePort(t))
	p, stdout := start(t, dir, program, "--data-dir=store", "--listen-client-urls="+url, "--advertise-client-urls="+url,
		"--listen-peer-urls="+peer, "--initial-advertise-peer-urls="+peer, "--initial-cluster=default="+peer)
	go func() { _, _ = io.Copy(io.Discard, stdout) }()
	p.answers(t, url+"/health")
	return p, url
}

// freePort returns a free port, for servers that cannot choose one themselves.
func freePort(t *testing.T) int {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	return listener.Addr().(*net.TCPAddr).Port
}
