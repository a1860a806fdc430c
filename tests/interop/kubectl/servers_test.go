package kubectl

import (
	"crypto"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"k8s.io/client-go/util/keyutil"

	"mainstay.dev/tests/interop/starter"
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

// startTimeout is the maximum duration of a start.
const startTimeout = 3 * time.Minute

// start runs a program in `dir` until the end of the test.
func start(t *testing.T, dir, program string, flags ...string) *starter.Process {
	t.Helper()
	cmd := exec.Command(program, flags...)
	cmd.Dir = dir
	return starter.Run(t, cmd)
}

// awaitAPI waits until Mainstay's API server is ready, and returns its port.
func awaitAPI(t *testing.T, p *starter.Process) int {
	t.Helper()
	address, err := p.AwaitAPI(t.Context(), startTimeout, "")
	if err != nil {
		t.Fatal(err)
	}
	return int(netip.MustParseAddrPort(address).Port())
}

// awaitPage waits until a health page reports that the server is ready.
func awaitPage(t *testing.T, p *starter.Process, url string) {
	t.Helper()
	if err := p.Await(t.Context(), startTimeout, starter.Serves(url, "")); err != nil {
		t.Fatal(err)
	}
}

// ours starts Mainstay's kube-apiserver, and returns it with its port. The server writes its keys
// and the client configuration `config` into `dir`, where the real kube-apiserver finds them.
func ours(t *testing.T, dir string, port int, flags ...string) (*starter.Process, int) {
	t.Helper()
	program := filepath.Join(dir, "kube-apiserver")
	if _, err := os.Lstat(program); err != nil {
		link(t, mainstay(t), dir, "kube-apiserver")
	}
	if port == 0 {
		port = int(netip.MustParseAddrPort(starter.KeepAddress(t)).Port())
	}
	flags = append(flags, "--cert-dir=keys", "--write-kubeconfig=config", "--authorization-mode=RBAC",
		"--bind-address=127.0.0.1", "--advertise-address="+advertised, fmt.Sprint("--secure-port=", port))
	p := start(t, dir, program, flags...)
	return p, awaitAPI(t, p)
}

// theirs starts the real kube-apiserver with the port and the keys of Mainstay's
// server, which must have exited.
func theirs(t *testing.T, dir, program string, port int, flags ...string) *starter.Process {
	t.Helper()
	key, public := "keys/service-accounts.key", "keys/service-accounts.pub"
	writePublicKey(t, filepath.Join(dir, key), filepath.Join(dir, public))
	flags = append(flags, "--tls-cert-file=keys/apiserver.crt", "--tls-private-key-file=keys/apiserver.key", "--client-ca-file=keys/ca.crt",
		"--service-account-issuer=https://kubernetes.default.svc.cluster.local", "--service-account-signing-key-file="+key,
		"--service-account-key-file="+public, "--service-cluster-ip-range=10.0.0.0/24", "--authorization-mode=RBAC",
		"--bind-address=127.0.0.1", "--advertise-address="+advertised, fmt.Sprint("--secure-port=", port))
	p := start(t, dir, program, flags...)
	awaitPage(t, p, fmt.Sprintf("https://127.0.0.1:%d/readyz", port))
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

// store starts etcd from the binary `program`, and returns its URL. The port is fixed, so that API
// servers can reconnect.
func store(t *testing.T, dir, program string) (*starter.Process, string) {
	t.Helper()
	member := starter.NewMember(t, "default", "store")
	p := start(t, dir, program, member.FlagsAlone()...)
	awaitPage(t, p, member.URL()+"/health")
	return p, member.URL()
}
