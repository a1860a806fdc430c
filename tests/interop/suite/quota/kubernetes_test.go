package quota

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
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

// controlPlane is an API server whose store user has one prefix.
type controlPlane struct {
	t       *testing.T
	url     string
	client  *http.Client
	process *starter.Process
}

// TestControlPlanes floods one of two real kube-apiservers that share a store. Together the floods
// are larger than the store's quota.
func TestControlPlanes(t *testing.T) {
	program := os.Getenv("KUBE_APISERVER")
	if program == "" {
		t.Skip("KUBE_APISERVER does not name the real kube-apiserver")
	}
	dir := t.TempDir()
	certs := filepath.Join(dir, "certs")
	for _, command := range []string{"init", "member store 127.0.0.1", "user root", "user a", "user b"} {
		tool{t, nil}.expect(0, "cert "+command+" --dir "+certs)
	}
	storeTLS, err := harness.OpenTLS(filepath.Join(certs, "ca.crt"), filepath.Join(certs, "store.crt"), filepath.Join(certs, "store.key"))
	must(t, err)
	// Tenants may not compact, so the store does.
	args := []string{"--quota-backend-bytes=32Mi", "--auto-compaction-retention=30s", "--bcrypt-cost=4"}
	store := harness.Start(t, harness.MustTarget(t), harness.Options{TLS: storeTLS, Metrics: true, Args: args})
	root := toolAt(t, store, "--cacert", filepath.Join(certs, "ca.crt"),
		"--cert", filepath.Join(certs, "root.crt"), "--key", filepath.Join(certs, "root.key"))
	root.addTenants("a", "b")
	root.expect(0, "quota set / --each --bytes 25%")
	flooded, calm := startControlPlane(t, program, "https://"+store.Addr, dir, "a"), startControlPlane(t, program, "https://"+store.Addr, dir, "b")
	for _, plane := range []controlPlane{flooded, calm} {
		eventually(t, "kube-apiserver is ready", func() error { return plane.call("GET", "/readyz", "") })
	}

	calmWrites := 0
	for _, kind := range []string{"create", "rewrite"} {
		namespace := "/api/v1/namespaces/" + kind
		maps := namespace + "/configmaps"
		must(t, flooded.call("POST", "/api/v1/namespaces", `{"metadata":{"name":"`+kind+`","finalizers":["example.com/hold"]}}`))
		must(t, flooded.call("POST", maps, `{"metadata":{"name":"held","finalizers":["example.com/hold"]}}`))
		must(t, flooded.call("POST", maps, configMap("hot", 0)))
		refused := 0
		for n := 1; n <= 200; n++ {
			method, path, name := "POST", maps, fmt.Sprint("flood-", n)
			if kind == "rewrite" {
				method, path, name = "PUT", maps+"/hot", "hot"
			}
			if err := flooded.call(method, path, configMap(name, n)); err != nil {
				contains(t, err.Error(), "quota exceeded", "/a/")
				refused++
			}
			calmWrites++
			must(t, calm.call("POST", "/api/v1/namespaces/default/configmaps", fmt.Sprintf(`{"metadata":{"name":"m%d"}}`, calmWrites)))
		}
		if refused == 0 {
			t.Fatalf("%s: the flood has not reached the limit", kind)
		}
		// Use up the rest, so that the deletion really needs the margin.
		for size, n := 1<<16, 0; size > 0; n++ {
			body := fmt.Sprintf(`{"metadata":{"name":"rest-%d"},"data":{"v":"%s"}}`, n, strings.Repeat("x", size))
			if flooded.call("POST", maps, body) != nil {
				size /= 4
			}
		}

		// The calls of the namespace controller, and of the controller that owns the finalizers.
		release := `{"metadata":{"finalizers":null}}`
		must(t, flooded.call("DELETE", namespace, ""))
		must(t, flooded.call("DELETE", maps, ""))
		must(t, flooded.call("PATCH", maps+"/held", release))
		must(t, flooded.call("PATCH", namespace, release))
		must(t, flooded.call("PUT", namespace+"/finalize", `{"metadata":{"name":"`+kind+`"},"spec":{"finalizers":[]}}`))
		if err := flooded.call("GET", namespace, ""); err == nil || !strings.Contains(err.Error(), "404") {
			t.Fatalf("%s: the namespace is not gone: %v", kind, err)
		}
		t.Logf("%s: %d of 200 writes were refused\n%s", kind, refused, root.expect(0, "du /"))
		eventually(t, "the compaction", func() error {
			if rows := root.du("/a/registry/configmaps/" + kind + "/"); len(rows) > 0 {
				time.Sleep(time.Second)
				return errors.New("the flood still occupies space")
			}
			return nil
		})
		must(t, flooded.call("POST", "/api/v1/namespaces/default/configmaps", configMap("after-"+kind, 0)))
	}
	if strings.Contains(store.LogTail(100_000), "raising alarm") {
		t.Error("the store has raised NOSPACE")
	}
}

func configMap(name string, version int) string {
	return fmt.Sprintf(`{"metadata":{"name":%q},"data":{"v":"%d%s"}}`, name, version, strings.Repeat("x", 200_000))
}

func startControlPlane(t *testing.T, program, stores, dir, user string) controlPlane {
	cert := func(name string) string { return filepath.Join(dir, "certs", name) }
	port, err := starter.KeepPort(t)
	must(t, err)
	signing, err := harness.NewTLS(t.TempDir(), "tokens")
	must(t, err)
	tokens := filepath.Join(dir, "tokens")
	must(t, os.WriteFile(tokens, []byte("secret,admin,1,system:masters\n"), 0o600))
	url := fmt.Sprint("https://127.0.0.1:", port)
	cmd := exec.Command(program, "--etcd-servers="+stores, "--etcd-prefix=/"+user+"/registry",
		"--etcd-cafile="+cert("ca.crt"), "--etcd-certfile="+cert(user+".crt"), "--etcd-keyfile="+cert(user+".key"),
		"--etcd-compaction-interval=0", fmt.Sprint("--secure-port=", port), "--bind-address=127.0.0.1",
		"--advertise-address=127.0.0.1", "--endpoint-reconciler-type=none", "--service-cluster-ip-range=10.0.0.0/24",
		"--tls-cert-file="+cert("store.crt"), "--tls-private-key-file="+cert("store.key"), "--token-auth-file="+tokens,
		"--service-account-issuer="+url, "--service-account-key-file="+signing.CertFile,
		"--service-account-signing-key-file="+signing.KeyFile)
	cmd.Args[0] = "kube-apiserver"
	process := starter.Run(t, cmd)
	authority, err := os.ReadFile(cert("ca.crt"))
	must(t, err)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(authority)
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, ForceAttemptHTTP2: true}
	return controlPlane{t, url, &http.Client{Transport: transport, Timeout: 2 * time.Minute}, process}
}

func (p controlPlane) call(method, path, body string) error {
	request, err := http.NewRequestWithContext(p.t.Context(), method, p.url+path, strings.NewReader(body))
	if err != nil {
		return err
	}
	request.Header.Set("Authorization", "Bearer secret")
	request.Header.Set("Content-Type", "application/json")
	if method == "PATCH" {
		request.Header.Set("Content-Type", "application/merge-patch+json")
	}
	reply, err := p.client.Do(request)
	if err != nil {
		return err
	}
	defer reply.Body.Close()
	text, err := io.ReadAll(reply.Body)
	if err == nil && reply.StatusCode >= 300 {
		err = fmt.Errorf("%s %s: %s: %s", method, path, reply.Status, text)
	}
	return err
}
