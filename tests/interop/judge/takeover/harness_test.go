// Package takeover tests the API server on a store that it shares with kube-apiserver, past and present. Tests that
// need real releases run if KUBE_RELEASES names the directory that ./install fills.
package takeover

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"encoding/pem"
	"io"
	"log"
	"math/big"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"mainstay.dev/tests/interop/judge/servers"
	"mainstay.dev/tests/interop/judge/tree"
	"mainstay.dev/tests/interop/starter"
)

const (
	newest     = "1.34.3"
	namespaces = "/api/v1/namespaces"
	configMaps = namespaces + "/default/configmaps"
	services   = namespaces + "/default/services"
	things     = "/apis/example.com/v1/things"
	admission  = "/apis/admissionregistration.k8s.io/v1"
)

func TestMain(m *testing.M) {
	if err := os.Setenv("MAINSTAY_CONTROLLERS", "false"); err != nil {
		panic(err)
	}
	os.Exit(m.Run())
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// amount is a number that a long run raises with a variable.
func amount(variable string, usual int) int {
	if text := os.Getenv(variable); text != "" {
		return must(strconv.Atoi(text))
	}
	return usual
}

func eventually(t *testing.T, what string, holds func() bool) {
	t.Helper()
	starter.Until(t, 2*time.Minute, what, holds)
}

func mainstay() string { return os.Getenv("MAINSTAY_BIN") }

// ours is the command of our server, as the newest release that can be installed.
func ours(flags ...string) []string {
	return append([]string{mainstay(), "apiserver", "--kubernetes-version=" + newest}, flags...)
}

func program(t *testing.T, release, name string) string {
	t.Helper()
	if os.Getenv("KUBE_RELEASES") == "" {
		t.Skip("KUBE_RELEASES is not set")
	}
	return filepath.Join(os.Getenv("KUBE_RELEASES"), release, "bin", name)
}

// onBoth runs a test on our server, and on the real one, which shows that its expectations are right.
func onBoth(t *testing.T, test func(t *testing.T, command []string)) {
	t.Run("ours", func(t *testing.T) { test(t, ours()) })
	t.Run("real", func(t *testing.T) { test(t, []string{program(t, newest, "kube-apiserver")}) })
}

type api struct {
	*servers.Server
	t     *testing.T
	token string
}

func start(t *testing.T, storeURL string, command []string, files map[string]string) api {
	t.Helper()
	server, err := servers.StartWith(slices.Concat(command, []string{"--etcd-servers=" + storeURL}), files)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(server.Log())
		}
		server.Stop()
	})
	return api{server, t, servers.Token}
}

// send returns the code 0 if there is no reply. The methods MERGE, JSON and APPLY are patches.
func (a api) send(method, path, body string) (int, string) {
	kind := "application/json"
	if patch := map[string]string{"MERGE": "merge-patch+json", "JSON": "json-patch+json", "APPLY": "apply-patch+yaml"}[method]; patch != "" {
		method, kind = "PATCH", "application/"+patch
	}
	request := must(http.NewRequest(method, a.URL+path, strings.NewReader(body)))
	request.Header = http.Header{"Authorization": {"Bearer " + a.token}, "Content-Type": {kind}}
	response, err := a.Client().Do(request)
	if err != nil {
		return 0, err.Error()
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		return 0, err.Error()
	}
	return response.StatusCode, string(text)
}

func (a api) code(method, path, body string) int {
	code, _ := a.send(method, path, body)
	return code
}

func (a api) want(code int, method, path, body string) string {
	a.t.Helper()
	got, text := a.send(method, path, body)
	if got != code {
		a.t.Fatalf("%s %s: %d instead of %d: %.600s", method, path, got, code, text)
	}
	return text
}

func (a api) get(path string) any {
	a.t.Helper()
	return tree.Literal(a.want(200, "GET", path, ""))
}

func named(name string) string { return `{"metadata": {"name": "` + name + `"}}` }

type store struct{ *servers.Server }

type pair struct {
	Key   []byte `json:"key"`
	Value []byte `json:"value"`
}

type storeReply struct {
	Header struct {
		Revision int `json:",string"`
	}
	Kvs []pair
}

func newStore(t *testing.T) store {
	server := must(servers.StartStore(mainstay()))
	t.Cleanup(server.Stop)
	return store{server}
}

func (s store) call(method string, request any) (reply storeReply) {
	response := must(s.Client().Post(s.URL+"/v3/kv/"+method, "application/json", strings.NewReader(tree.Text(request))))
	defer response.Body.Close()
	if err := json.NewDecoder(response.Body).Decode(&reply); err != nil || response.StatusCode != 200 {
		panic(response.Status)
	}
	return reply
}

func (s store) revision() int { return s.call("range", tree.Map{"key": []byte("a")}).Header.Revision }

// since returns the keys that were written after a revision.
func (s store) since(revision int) storeReply {
	return s.call("range", tree.Map{"key": []byte("/"), "range_end": []byte("0"), "min_mod_revision": revision + 1})
}

func (s store) put(pairs ...pair) {
	for part := range slices.Chunk(pairs, 100) {
		var puts []tree.Map
		for _, p := range part {
			puts = append(puts, tree.Map{"request_put": p})
		}
		s.call("txn", tree.Map{"success": puts})
	}
}

// mockIdentity is good for loopback, and for the service default/hook.
var mockIdentity = sync.OnceValue(func() tls.Certificate {
	key := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	template := &x509.Certificate{SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "mock"},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(20 * time.Hour),
		DNSNames: []string{"hook.default.svc"}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}}
	return tls.Certificate{Certificate: [][]byte{must(x509.CreateCertificate(rand.Reader, template, template, key.Public(), key))}, PrivateKey: key}
})

// mock serves HTTPS on loopback, and returns its certificate too.
func mock(t *testing.T, handler http.HandlerFunc) (*httptest.Server, []byte) {
	return mockAt(t, starter.KeepAddress(t), handler)
}

func mockAt(t *testing.T, address string, handler http.HandlerFunc) (*httptest.Server, []byte) {
	server := mockWith(t, address, mockIdentity(), handler)
	return server, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
}

func mockWith(t *testing.T, address string, identity tls.Certificate, handler http.HandlerFunc) *httptest.Server {
	server := &httptest.Server{Listener: must(net.Listen("tcp", address)), Config: &http.Server{Handler: handler, ErrorLog: log.New(io.Discard, "", 0)},
		TLS: &tls.Config{Certificates: []tls.Certificate{identity}}}
	server.StartTLS()
	t.Cleanup(func() {
		server.CloseClientConnections()
		server.Close()
	})
	return server
}

func verdict(review any, allowed bool) string {
	return tree.Text(tree.Map{"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview",
		"response": tree.Map{"uid": tree.At(review, "request", "uid"), "allowed": allowed}})
}

// webhook is a configuration for the creation of objects that have the label `hook`.
func webhook(name, url string, authority []byte, seconds int) string {
	return tree.Text(tree.Map{"apiVersion": "admissionregistration.k8s.io/v1", "kind": "ValidatingWebhookConfiguration",
		"metadata": tree.Map{"name": name}, "webhooks": []tree.Map{{
			"name": "hook.example.com", "clientConfig": tree.Map{"url": url, "caBundle": authority}, "timeoutSeconds": seconds,
			"sideEffects": "NoneOnDryRun", "admissionReviewVersions": []string{"v1"},
			"objectSelector": tree.Map{"matchLabels": tree.Map{"hook": name}},
			"rules":          tree.Literal(`[{"operations": ["CREATE"], "apiGroups": ["*"], "apiVersions": ["*"], "resources": ["services", "configmaps"]}]`),
		}}})
}

func kubeconfig(url, token string) string {
	return `{"apiVersion": "v1", "kind": "Config", "current-context": "a", "contexts": [{"name": "a", "context": {"cluster": "a", "user": "a"}}],
 "clusters": [{"name": "a", "cluster": {"server": "` + url + `", "insecure-skip-tls-verify": true}}], "users": [{"name": "a", "user": {"token": "` + token + `"}}]}`
}

// inParallel calls work with each number below count.
func inParallel(count int, work func(int)) {
	var group sync.WaitGroup
	for i := range count {
		group.Go(func() { work(i) })
	}
	group.Wait()
}

// define creates the cluster-wide resource /apis/example.com/v1/things, whose objects can have any fields.
func (a api) define(conversion string) {
	const version = `"served": true, "subresources": {"status": {}}, "schema": {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}}`
	a.want(201, "POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", `{"metadata": {"name": "things.example.com"},
		"spec": {"group": "example.com", "scope": "Cluster", "names": {"plural": "things", "kind": "Thing"}, "conversion": `+conversion+`,
		"versions": [{"name": "v1", "storage": true, `+version+`}, {"name": "v1beta1", "storage": false, `+version+`}]}}`)
	eventually(a.t, "the CRD", func() bool { return a.code("GET", things, "") == 200 })
}

func thing(name string, spec any) string {
	return tree.Text(tree.Map{"apiVersion": "example.com/v1", "kind": "Thing", "metadata": tree.Map{"name": name}, "spec": spec})
}

func hooked(name, hook string) string {
	return `{"metadata": {"name": "` + name + `", "labels": {"hook": "` + hook + `"}}}`
}
