package takeover

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"mainstay.dev/tests/interop/judge/tree"
)

const (
	apiServices = "/apis/apiregistration.k8s.io/v1/apiservices"
	definitions = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
)

// serviceAt creates a service. The mocks listen on loopback, so their endpoints are put into the store as a fixture.
func (a api) serviceAt(s store, name string, mocks ...*httptest.Server) {
	a.want(201, "POST", services, `{"metadata": {"name": "`+name+`"}, "spec": {"ports": [{"port": 443}]}}`)
	for _, server := range mocks {
		port := server.Listener.Addr().(*net.TCPAddr).Port
		s.put(pair{fmt.Append(nil, "/registry/endpointslices/default/", name, port), fmt.Appendf(nil, `{"apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice",
			"metadata": {"name": "%s%d", "namespace": "default", "labels": {"kubernetes.io/service-name": %[1]q}}, "addressType": "IPv4",
			"endpoints": [{"addresses": ["127.0.0.1"], "conditions": {"ready": true}}], "ports": [{"name": "", "port": %[2]d}]}`, name, port)})
	}
}

// apiService trusts any certificate if it has no authority.
func apiService(name, service string, groupPriority, versionPriority int, authority []byte) string {
	version, group, _ := strings.Cut(name, ".")
	return tree.Text(tree.Map{"metadata": tree.Map{"name": name}, "spec": tree.Map{"group": group, "version": version,
		"groupPriorityMinimum": groupPriority, "versionPriority": versionPriority, "caBundle": authority,
		"insecureSkipTLSVerify": authority == nil, "service": tree.Map{"namespace": "default", "name": service}}})
}

func (a api) availability(name string) string {
	return tree.String(a.get(apiServices+"/"+name), "status", "conditions", 0, "status")
}

// aggregatedGroups is the aggregated form of /apis.
func (a api) aggregatedGroups() []any {
	request := must(http.NewRequest("GET", a.URL+"/apis", nil))
	request.Header = http.Header{"Authorization": {"Bearer " + a.token}, "Accept": {"application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList"}}
	response := must(a.Client().Do(request))
	defer response.Body.Close()
	return tree.List(tree.Literal(string(must(io.ReadAll(response.Body)))), "items")
}

// The resources of each mock's versions, in the shapes of Calico, metrics-server and prometheus-adapter.
func shapes() map[string]string {
	var metrics []string
	for i := range amount("METRICS", 33000) {
		metrics = append(metrics, fmt.Sprintf(`{"name": "pods/container_network_receive_bytes_total_%d", "singularName": "", "namespaced": true, "kind": "MetricValueList", "verbs": ["get"]}`, i))
	}
	return map[string]string{
		"projectcalico.org/v3": `{"name": "ippools/status", "namespaced": false, "kind": "IPPool", "verbs": ["get"]},
			{"name": "ippools", "singularName": "ippool", "namespaced": false, "kind": "IPPool", "verbs": ["get", "list"], "shortNames": ["ipp"]}`,
		"metrics.k8s.io/v1beta1": `{"name": "nodes", "singularName": "", "namespaced": false, "kind": "NodeMetrics", "verbs": ["get", "list"]},
			{"name": "pods", "singularName": "", "namespaced": true, "kind": "PodMetrics", "verbs": ["get", "list"]}`,
		"custom.metrics.k8s.io/v1beta1": strings.Join(metrics, ","),
		"custom.metrics.k8s.io/v1beta2": metrics[0],
	}
}

// aggregate registers healthy servers, some of them odd, and returns the names of their APIService objects.
func aggregate(a api, s store) []string {
	documents := shapes()
	serve := func(w http.ResponseWriter, r *http.Request) {
		version := strings.TrimPrefix(r.URL.Path, "/apis/")
		w.Header().Set("Content-Type", "application/json")
		if resources, ok := documents[version]; ok {
			fmt.Fprintf(w, `{"kind": "APIResourceList", "apiVersion": "v1", "groupVersion": %q, "resources": [%s]}`, version, resources)
		} else if !strings.Contains(version, ".") {
			w.WriteHeader(404)
		}
	}
	server, _ := mock(a.t, serve)
	a.serviceAt(s, "hook", server)
	_, stranger := issue(must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader)), x509.ECDSAWithSHA256)
	var names []string
	for _, object := range []string{
		apiService("v3.projectcalico.org", "hook", 1500, 200, nil), apiService("v1beta1.metrics.k8s.io", "hook", 100, 100, nil),
		apiService("v1beta1.custom.metrics.k8s.io", "hook", 100, 200, nil), apiService("v1beta2.custom.metrics.k8s.io", "hook", 100, 100, nil),
		apiService("v1.empty.example.com", "hook", 1000, 1, nil), apiService("v1.untrusted.example.com", "hook", 17850, 1, stranger),
	} {
		names = append(names, tree.String(tree.Literal(a.want(201, "POST", apiServices, object)), "metadata", "name"))
	}
	for group, version := range map[string]string{"crd.projectcalico.org": "v1", "a.example.com": "v2"} {
		a.want(201, "POST", definitions, fmt.Sprintf(`{"metadata": {"name": "ippools.%s"}, "spec": {"group": %[1]q, "scope": "Cluster", "names": {"plural": "ippools", "kind": "IPPool"},
			"versions": [{"name": %q, "served": true, "storage": true, "schema": {"openAPIV3Schema": {"type": "object"}}}]}}`, group, version))
	}
	return names
}

// discovery has the order of both forms of /apis, and the resources of aggregated servers.
func (a api) discovery() (plain, aggregated []string, resources string) {
	for _, group := range tree.List(a.get("/apis"), "groups") {
		plain = append(plain, tree.String(group, "preferredVersion", "groupVersion"))
	}
	for _, group := range a.aggregatedGroups() {
		name := tree.String(group, "metadata", "name")
		for _, version := range tree.List(group, "versions") {
			aggregated = append(aggregated, fmt.Sprint(name, "/", tree.At(version, "version"), " ", tree.At(version, "freshness")))
			if name == "projectcalico.org" || strings.HasSuffix(name, "metrics.k8s.io") {
				resources += tree.Text(version)
			}
		}
	}
	return plain, aggregated, resources
}

func (a api) awaitDiscovery(names []string) {
	for _, name := range names {
		eventually(a.t, name, func() bool { return a.availability(name) == "True" })
	}
	foreign := func(all []string) string {
		return strings.Join(slices.DeleteFunc(all, func(one string) bool {
			return !strings.Contains(one, "example.com") && !strings.Contains(one, "calico") && !strings.Contains(one, "metrics") && !strings.HasPrefix(one, "apps/")
		}), ", ")
	}
	var last string
	defer func() {
		if a.t.Failed() {
			a.t.Log(last)
		}
	}()
	eventually(a.t, "the order of discovery", func() bool {
		plain, aggregated, _ := a.discovery()
		last = foreign(plain) + "; " + foreign(aggregated)
		return last == "untrusted.example.com/v1, apps/v1, projectcalico.org/v3, crd.projectcalico.org/v1, empty.example.com/v1, a.example.com/v2, "+
			"custom.metrics.k8s.io/v1beta1, metrics.k8s.io/v1beta1; untrusted.example.com/v1 Stale, apps/v1 Current, projectcalico.org/v3 Current, "+
			"a.example.com/v2 Current, crd.projectcalico.org/v1 Current, empty.example.com/v1 Current, custom.metrics.k8s.io/v1beta1 Current, "+
			"custom.metrics.k8s.io/v1beta2 Current, metrics.k8s.io/v1beta1 Current"
	})
}

const direct = "--enable-aggregator-routing"

func TestAggregator(t *testing.T) {
	t.Parallel()
	onBoth(t, func(t *testing.T, command []string) {
		s := newStore(t)
		a := start(t, s.URL, append(command, direct), nil)
		a.awaitDiscovery(aggregate(a, s))
		a.want(200, "GET", "/apis/custom.metrics.k8s.io/v1beta1", "")
		a.want(503, "GET", "/apis/untrusted.example.com/v1", "")
	})
}

func TestAggregatorBeside(t *testing.T) {
	s := newStore(t)
	real := start(t, s.URL, []string{program(t, newest, "kube-apiserver"), direct}, nil)
	names := aggregate(real, s)
	// Only kube-apiserver can talk to this one.
	weak, _ := issue(must(rsa.GenerateKey(rand.Reader, 1024)), x509.SHA256WithRSA)
	real.serviceAt(s, "weak", mockWith(t, "127.0.0.1:0", weak, func(http.ResponseWriter, *http.Request) {}))
	real.want(201, "POST", apiServices, apiService("v1.weak.test", "weak", 1, 1, nil))
	real.awaitDiscovery(append(names, "v1.weak.test"))
	before := s.revision()
	a := start(t, s.URL, ours(), nil)
	a.awaitDiscovery(names)
	for end := time.Now().Add(time.Duration(amount("BESIDE_SECONDS", 20)) * time.Second / 2); time.Now().Before(end); time.Sleep(250 * time.Millisecond) {
		real.want(200, "GET", "/apis/custom.metrics.k8s.io/v1beta1", "")
		real.want(200, "GET", "/apis/weak.test/v1", "")
	}
	for _, written := range s.since(before).Kvs {
		if strings.Contains(string(written.Key), "/apiservices/") {
			t.Errorf("%s was written", written.Key)
		}
	}
	plain, aggregated, resources := a.discovery()
	realPlain, realAggregated, realResources := real.discovery()
	if !slices.Equal(plain, realPlain) || !slices.Equal(aggregated, realAggregated) || resources != realResources {
		t.Errorf("ours: %v\n%v\n%.1500s\nreal: %v\n%v\n%.1500s", plain, aggregated, resources, realPlain, realAggregated, realResources)
	}
}

func TestOpenAPIIsAskedForOncePerServer(t *testing.T) {
	t.Parallel()
	s := newStore(t)
	a := start(t, s.URL, ours(), nil)
	var calls atomic.Int64
	server, _ := mock(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/openapi/v2" {
			calls.Add(1)
		}
		fmt.Fprint(w, `{"paths": {"/apis/g.test/v1/a": {}, "/apis/g.test/v2/a": {}}}`)
	})
	a.want(201, "POST", apiServices, apiService("v1.g.test", "hook", 1, 1, nil))
	a.want(201, "POST", apiServices, apiService("v2.g.test", "hook", 1, 1, nil))
	eventually(t, "the first probes", func() bool { return a.availability("v1.g.test")+a.availability("v2.g.test") == "FalseFalse" })
	a.serviceAt(s, "hook", server)
	eventually(t, "the probes", func() bool { return a.availability("v1.g.test")+a.availability("v2.g.test") == "TrueTrue" })
	if paths := strings.Count(a.want(200, "GET", "/openapi/v2", ""), "/apis/g.test/"); paths != 2 || calls.Load() != 1 {
		t.Errorf("%d paths after %d calls", paths, calls.Load())
	}
	server.Config.Close()
	eventually(t, "the outage", func() bool { return a.availability("v1.g.test") == "False" })
}

// issue returns an identity for loopback and the service default/hook, and the authority that has signed it with this key.
func issue(key crypto.Signer, algorithm x509.SignatureAlgorithm) (tls.Certificate, []byte) {
	authority := &x509.Certificate{Subject: pkix.Name{CommonName: "authority"}, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
		IsCA: true, BasicConstraintsValid: true, SignatureAlgorithm: algorithm}
	leaf := &x509.Certificate{Subject: pkix.Name{CommonName: "mock"}, NotBefore: authority.NotBefore, NotAfter: authority.NotAfter,
		DNSNames: []string{"hook.default.svc"}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}, SignatureAlgorithm: algorithm}
	own := key
	// TLS has no signatures on P-224.
	if _, isECDSA := key.(*ecdsa.PrivateKey); isECDSA {
		own = must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	}
	return tls.Certificate{Certificate: [][]byte{must(x509.CreateCertificate(rand.Reader, leaf, authority, own.Public(), key))}, PrivateKey: own},
		pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: must(x509.CreateCertificate(rand.Reader, authority, authority, key.Public(), key))})
}
