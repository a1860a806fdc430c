package native

import (
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"mainstay.dev/tests/interop/starter"
	"mainstay.dev/tests/interop/suite/harness"
)

// secured is a member with --certs-dir, in a network namespace whose usual ports are free.
type secured struct {
	t      *testing.T
	dir    string
	member *starter.Process
}

// run returns the output of a command of our binary in one line, whatever its exit code.
func (s secured) run(line string) string {
	cmd := exec.CommandContext(harness.Context(s.t, time.Minute), harness.MustTarget(s.t).Path, strings.Fields(line)...)
	cmd.Dir, cmd.Env = s.dir, append(os.Environ(), "MAINSTAY_CERTS_DIR=certs")
	out, _ := cmd.CombinedOutput()
	return strings.Join(strings.Fields(string(out)), " ")
}

func (s secured) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s secured) pair(name string) tls.Certificate {
	pair, err := tls.LoadX509KeyPair(filepath.Join(s.dir, "certs", name+".crt"), filepath.Join(s.dir, "certs", name+".key"))
	s.check(err)
	return pair
}

// age replaces a certificate with one that was made 355 days ago, for a year.
func (s secured) age(name string) {
	ca, old := s.pair("ca"), s.pair(name)
	template := *old.Leaf
	template.NotBefore, template.NotAfter = time.Now().AddDate(0, 0, -355), time.Now().AddDate(0, 0, 10)
	der, err := x509.CreateCertificate(rand.Reader, &template, ca.Leaf, &old.PrivateKey.(*ecdsa.PrivateKey).PublicKey, ca.PrivateKey)
	s.check(err)
	s.check(os.WriteFile(filepath.Join(s.dir, "certs", name+".crt"), pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), 0o644))
}

func (s secured) get(path string) string {
	roots := x509.NewCertPool()
	roots.AddCert(s.pair("ca").Leaf)
	config := &tls.Config{RootCAs: roots, Certificates: []tls.Certificate{s.pair("root")}}
	client := http.Client{Transport: &http.Transport{TLSClientConfig: config, DisableKeepAlives: true}, Timeout: 10 * time.Second}
	request, err := http.NewRequest(http.MethodGet, "https://localhost:2379"+path, nil)
	s.check(err)
	request.Header.Set("X-Mainstay-Page", "1")
	response, err := client.Do(request)
	if err != nil {
		return err.Error()
	}
	defer response.Body.Close()
	body, _ := io.ReadAll(response.Body)
	return string(body)
}

// await waits until each place shows exactly these findings about certificates.
func (s secured) await(wanted ...string) {
	s.t.Helper()
	places := map[string]func() string{
		"status":      func() string { return s.run("status -o json") },
		"doctor":      func() string { return s.run("doctor -o json") },
		"fleet":       func() string { return s.run("fleet clusters.yaml -o json") },
		"the page":    func() string { return s.get("/ui/data/cluster") },
		"the metrics": func() string { return s.get("/metrics") },
	}
	for place, read := range places {
		for ctx := harness.Context(s.t, time.Minute); ; time.Sleep(300 * time.Millisecond) {
			text := read()
			isRight := strings.Contains(text, "shop-cluster") || strings.Contains(text, "version") || strings.Contains(text, "voters")
			for _, id := range []string{"member-certificate", "authority-certificate", "client-certificate", "tls-files"} {
				isRight = isRight && strings.Contains(text, `"`+id+`"`) == strings.Contains(fmt.Sprint(wanted), id)
			}
			if isRight {
				break
			}
			if ctx.Err() != nil {
				s.t.Fatalf("%s does not show just %v: %.3000s", place, wanted, text)
			}
		}
	}
	for _, id := range wanted {
		if !strings.Contains(s.member.Log(), `"finding":"`+id+`"`) {
			s.t.Errorf("the log does not have %s", id)
		}
	}
	if status := s.run("status"); strings.HasPrefix(status, "healthy") != (len(wanted) == 0) {
		s.t.Errorf("with %v, status says %s", wanted, status)
	}
}

// TestFindings follows findings about certificates through all places that show them, and takes their advice.
func TestFindings(t *testing.T) {
	t.Parallel()
	target := harness.MustTarget(t)
	if !target.IsMainstay() {
		t.Skip("skipped: etcd makes no findings")
	}
	if !harness.Inside(t) {
		return
	}
	s := secured{t: t, dir: t.TempDir()}
	for _, line := range []string{"cert init", "cert member m1 localhost", "cert user root", "cert user shop"} {
		s.run(line)
	}
	for _, name := range []string{"m1", "shop", "ca"} {
		s.age(name)
	}
	clusters := "clusters: [{name: shop-cluster, endpoints: ['https://localhost:2379'], cacert: certs/ca.crt, cert: certs/root.crt, key: certs/root.key}]"
	s.check(os.WriteFile(filepath.Join(s.dir, "clusters.yaml"), []byte(clusters), 0o600))
	server := exec.Command(target.Path, "server", "--certs-dir=certs", "--data-dir=data", "--ui")
	server.Dir, server.Env = s.dir, append(os.Environ(), "MAINSTAY_TEST_CHECK_MILLIS=2000")
	s.member = starter.Run(t, server)
	s.check(s.member.Await(t.Context(), time.Minute, starter.Listens("tcp", "localhost:2379")))
	if out := s.run("put a 1 --user shop --timeout 1m"); strings.Contains(out, "Error") {
		t.Fatal(out)
	}
	s.await("member-certificate", "authority-certificate", "client-certificate")
	if public := s.get("/mainstay/findings"); strings.Contains(public, "shop") || !strings.Contains(s.member.Log(), `"common-name":"shop"`) {
		t.Errorf("only the log may name the client: %s", public)
	}
	advice := s.run("status")
	for _, line := range []string{"cert renew ca --days 3650", "cert renew m1", "cert renew"} {
		if !strings.Contains(advice, " "+line+"`") {
			t.Errorf("no advice to run %s: %s", line, advice)
		}
		s.run(line)
	}
	s.run("put a 2 --user shop")
	// Otherwise a port may not have loaded the renewed files before they become unusable.
	s.await()
	list := filepath.Join(s.dir, "certs", "ca.crl")
	s.check(os.WriteFile(list, []byte("half a file"), 0o644))
	s.await("tls-files")
	s.check(os.Remove(list))
	s.await()
}

// TestSeparateClusters has members that were started without --join.
func TestSeparateClusters(t *testing.T) {
	t.Parallel()
	target := harness.MustTarget(t)
	if !target.IsMainstay() {
		t.Skip("skipped: this needs our binary")
	}
	one := harness.Start(t, target, harness.Options{})
	other := harness.Start(t, target, harness.Options{Args: []string{"--initial-cluster-token=other"}})
	for endpoints, isFound := range map[string]bool{one.Addr + "," + other.Addr: true, one.Addr + "," + one.Addr: false} {
		for _, command := range []string{"status", "doctor"} {
			out, _ := exec.Command(target.Path, command, "--endpoints", endpoints).CombinedOutput()
			if strings.Contains(string(out), "2 different clusters") != isFound {
				t.Errorf("%s %s: %s", command, endpoints, out)
			}
		}
	}
}
