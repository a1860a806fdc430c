package upgrade

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"mainstay.dev/tests/interop/kubeadm/node"
)

const configMaps = "/api/v1/namespaces/kube-public/configmaps"

type object struct {
	Metadata struct{ Name, ResourceVersion string }
}

// writes creates ConfigMaps through the load balancer, until the test ends.
type writes struct {
	*node.Node
	t      *testing.T
	client http.Client

	mutex sync.Mutex
	// versions has the resource version of each acknowledged ConfigMap, by its name.
	versions map[string]string
	failed   int
}

func startWrites(t *testing.T, n *node.Node) *writes {
	const pki = "/etc/kubernetes/pki/"
	admin, err := tls.LoadX509KeyPair(pki+"apiserver-kubelet-client.crt", pki+"apiserver-kubelet-client.key")
	must(t, err)
	authority, err := os.ReadFile(pki + "ca.crt")
	must(t, err)
	config := &tls.Config{Certificates: []tls.Certificate{admin}, RootCAs: x509.NewCertPool()}
	config.RootCAs.AppendCertsFromPEM(authority)
	// With a new connection for each request, the balancer passes them to all API servers.
	transport := &http.Transport{TLSClientConfig: config, DisableKeepAlives: true}
	w := &writes{Node: n, t: t, client: http.Client{Transport: transport, Timeout: 20 * time.Second}, versions: map[string]string{}}
	go w.write(t.Context())
	return w
}

func (w *writes) write(ctx context.Context) {
	for number := 0; ctx.Err() == nil; number++ {
		var created object
		err := w.call("POST", node.Balancer, fmt.Sprintf(`{"metadata": {"name": "written-%d"}}`, number), &created)
		w.mutex.Lock()
		if err == nil {
			w.versions[created.Metadata.Name] = created.Metadata.ResourceVersion
		} else {
			w.failed++
		}
		w.mutex.Unlock()
		time.Sleep(500 * time.Millisecond)
	}
}

func (w *writes) call(method, server, body string, reply any) error {
	request, err := http.NewRequest(method, "https://"+server+configMaps, strings.NewReader(body))
	if err != nil {
		return err
	}
	response, err := w.client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode >= 300 {
		return fmt.Errorf("%s answers %s", server, response.Status)
	}
	return json.NewDecoder(response.Body).Decode(reply)
}

func (w *writes) acknowledged() map[string]string {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	return maps.Clone(w.versions)
}

// goBack expects only these of the writes so far. No API server may be running.
func (w *writes) goBack(kept map[string]string) {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	w.versions = kept
}

// check waits for further writes. Then each host, whose API server reads its own member, must have all that were
// acknowledged.
func (w *writes) check(hosts []node.Host) {
	w.t.Helper()
	before := len(w.acknowledged())
	w.Await("writes", func() error {
		if count := len(w.acknowledged()) - before; count < 5 {
			return fmt.Errorf("only %d have succeeded", count)
		}
		return nil
	})
	expected := w.acknowledged()
	for _, host := range hosts {
		var list struct{ Items []object }
		w.Await("the list of "+host.Name, func() error { return w.call("GET", host.Address+":6443", "", &list) })
		lost := maps.Clone(expected)
		for _, item := range list.Items {
			if lost[item.Metadata.Name] == item.Metadata.ResourceVersion {
				delete(lost, item.Metadata.Name)
			}
		}
		if len(lost) > 0 {
			w.t.Fatalf("%s lacks acknowledged writes: %v", host.Name, lost)
		}
	}
	w.mutex.Lock()
	defer w.mutex.Unlock()
	w.t.Logf("%d nodes have all %d acknowledged writes; %d writes have failed", len(hosts), len(expected), w.failed)
}
