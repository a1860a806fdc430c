// Package servers starts API servers, and runs cases on them.
package servers

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"mainstay.dev/tests/interop/judge/protobuf"
	"mainstay.dev/tests/interop/starter"
)

// Token belongs to the user `judge`, who may do everything.
const Token = "judge-token"

// Isolated is the flag for runs of generated cases. Webhooks and policies are off, so
// that a stored example neither acts on other cases nor makes a server send outbound
// requests. ServiceAccount is off as in envtest.
const Isolated = "--disable-admission-plugins=ServiceAccount,MutatingAdmissionWebhook,ValidatingAdmissionWebhook,MutatingAdmissionPolicy,ValidatingAdmissionPolicy"

// commonFlags are given to every server.
var commonFlags = []string{
	"--bind-address=127.0.0.1", "--advertise-address=192.0.2.1", "--authorization-mode=RBAC", "--token-auth-file=tokens.csv", "--cert-dir=certs",
	"--service-account-issuer=https://kubernetes.default.svc", "--service-account-key-file=sa.pub", "--service-account-signing-key-file=sa.key",
	"--service-cluster-ip-range=10.0.0.0/16", "--allow-privileged=true",
}

// Server is a running API server.
type Server struct {
	// URL is where the server listens.
	URL       string
	ports     starter.Cleanups
	client    *http.Client
	codec     *protobuf.Codec
	directory string
	processes []*starter.Process
}

// Connect uses a server on this machine that was started with the flags that Start gives, and with Isolated.
func Connect(url string, codec *protobuf.Codec) *Server {
	// The servers make their own certificates, and listen on loopback only.
	transport := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, MaxIdleConnsPerHost: 16, DisableCompression: true}
	client := &http.Client{Transport: transport, Timeout: 2 * time.Minute, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	return &Server{URL: url, client: client, codec: codec}
}

// newServer returns a server that has a port of its own, and no process yet.
func newServer(scheme string, codec *protobuf.Codec) (s *Server, port string) {
	s = Connect("", codec)
	address := starter.KeepAddress(&s.ports)
	s.URL = scheme + "://" + address
	_, port, _ = strings.Cut(address, ":")
	return s, port
}

// Start starts Mainstay's API server. If `kubernetes` names a program, Start runs that program on Mainstay's
// store instead. The codec is needed only for requests in protobuf.
func Start(mainstay, kubernetes string, codec *protobuf.Codec, flags ...string) (*Server, error) {
	s, port := newServer("https", codec)
	var err error
	if s.directory, err = os.MkdirTemp("/dev/shm", "judge-"); err != nil {
		if s.directory, err = os.MkdirTemp("", "judge-"); err != nil {
			return nil, err
		}
	}
	flags = slices.Concat(commonFlags, flags, []string{"--secure-port=" + port, "--enable-priority-and-fairness=false"})
	err = s.writeCredentials()
	if kubernetes == "" {
		// Invoked under this name, Mainstay runs no controllers, like the real server.
		err = errors.Join(err, s.spawn(mainstay, "kube-apiserver", append(flags, "--data-dir=store")...))
	} else {
		store := starter.NewMember(&s.ports, "default", "store")
		err = errors.Join(err, s.spawn(mainstay, "etcd", store.FlagsAlone()...),
			s.spawn(kubernetes, "kube-apiserver", append(flags, "--etcd-servers="+store.URL(), "--profiling=false")...))
	}
	if err == nil {
		err = s.awaitReady()
	}
	if err != nil {
		s.Stop()
		return nil, err
	}
	return s, nil
}

func (s *Server) writeCredentials() error {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	private, errPrivate := x509.MarshalECPrivateKey(key)
	public, errPublic := x509.MarshalPKIXPublicKey(key.Public())
	write := func(name string, content []byte) error {
		return os.WriteFile(filepath.Join(s.directory, name), content, 0o600)
	}
	return errors.Join(errPrivate, errPublic, write("tokens.csv", []byte(Token+",judge,judge-uid,system:masters\n")),
		write("sa.key", pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: private})),
		write("sa.pub", pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: public})))
}

// spawn runs a program under another name.
func (s *Server) spawn(program, name string, flags ...string) error {
	program, err := filepath.Abs(program)
	if err != nil {
		return err
	}
	command := exec.Command(program, flags...)
	command.Args[0], command.Dir = name, s.directory
	process, err := starter.Start(command, starter.Options{Log: s.File("log")})
	if err != nil {
		return err
	}
	s.processes = append(s.processes, process)
	return nil
}

// awaitReady waits for the newest process. It gives up as soon as any process exits.
func (s *Server) awaitReady() error {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	serves := starter.Serves(s.URL+"/readyz", Token)
	err := s.processes[len(s.processes)-1].Await(ctx, 3*time.Minute, func(ctx context.Context) error {
		if store := s.processes[0]; len(s.processes) > 1 && !store.Running() {
			cancel()
			return fmt.Errorf("the store has exited: %v", store.ExitError())
		}
		return serves(ctx)
	})
	if err != nil {
		// Callers search the error for the reason of a refusal, so it has only the very end of the log.
		why, _, _ := strings.Cut(err.Error(), "\n")
		return fmt.Errorf("%s\n%s", why, s.Log())
	}
	return nil
}

// Log returns the tail of a started server's log.
func (s *Server) Log() string {
	log, _ := os.ReadFile(filepath.Join(s.directory, "log"))
	return string(log[max(0, len(log)-3000):])
}

// Stop terminates the processes that Start has started, and removes their data.
func (s *Server) Stop() {
	for _, process := range s.processes {
		process.Kill()
	}
	s.ports.Run()
	if s.directory != "" {
		_ = os.RemoveAll(s.directory)
	}
}

// Get returns the body of a page that must exist.
func (s *Server) Get(path, accept string) ([]byte, error) {
	response, body, err := s.call("GET", path, "", accept, nil)
	if err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("GET %s: %s", path, response.Status)
	}
	return body, err
}

func (s *Server) call(method, path, contentType, accept string, body []byte) (*http.Response, []byte, error) {
	request, err := http.NewRequest(method, s.URL+path, bytes.NewReader(body))
	if err != nil {
		return nil, nil, err
	}
	request.Header = http.Header{"Authorization": {"Bearer " + Token}, "User-Agent": {"judge"}}
	if body != nil {
		request.Header.Set("Content-Type", contentType)
	}
	if accept != "" {
		request.Header.Set("Accept", accept)
	}
	response, err := s.client.Do(request)
	if err != nil {
		return nil, nil, err
	}
	defer response.Body.Close()
	reply, err := io.ReadAll(response.Body)
	return response, reply, err
}
