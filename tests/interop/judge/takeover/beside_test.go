package takeover

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"mainstay.dev/tests/interop/judge/servers"
	"mainstay.dev/tests/interop/judge/tree"
)

func service(name, address string, port any) string {
	return tree.Text(tree.Map{"metadata": tree.Map{"name": name, "labels": tree.Map{"hook": "slow"}},
		"spec": tree.Map{"type": "NodePort", "clusterIP": address, "ports": []tree.Map{{"port": 80, "nodePort": port}}}})
}

// slowWebhook calls `hold` with each service that is created through one of the servers.
func slowWebhook(t *testing.T, all []api, hold func(service any)) {
	server, authority := mock(t, func(w http.ResponseWriter, r *http.Request) {
		review := tree.Literal(string(must(io.ReadAll(r.Body))))
		isProbe := tree.String(review, "request", "name") == "probe"
		if !isProbe {
			hold(tree.At(review, "request", "object"))
		}
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprint(w, verdict(review, !isProbe))
	})
	all[0].want(201, "POST", admission+"/validatingwebhookconfigurations", webhook("slow", server.URL, authority, 30))
	for _, a := range all {
		eventually(t, "the webhook", func() bool { return a.code("POST", configMaps+"?dryRun=All", hooked("probe", "slow")) == 400 })
	}
}

func (a api) checkNothingIsGivenTwice() {
	holders := map[any]string{}
	for _, s := range tree.List(a.get("/api/v1/services"), "items") {
		for _, value := range []any{tree.At(s, "spec", "clusterIP"), tree.At(s, "spec", "ports", 0, "nodePort")} {
			if other := holders[value]; other != "" && value != nil {
				a.t.Errorf("%s and %s have %v", other, identity(s), value)
			}
			holders[value] = identity(s)
		}
	}
}

// While all requests are in the webhook, their namespace changes. Then they compete for the ports and for a quota.
func TestEachServiceMeetsItsWebhookOnce(t *testing.T) {
	t.Parallel()
	const count = 40
	a := start(t, newStore(t).URL, ours(), nil)
	a.want(201, "POST", namespaces+"/default/resourcequotas", `{"metadata": {"name": "a"}, "spec": {"hard": {"services": "99"}}}`)
	var calls atomic.Int64
	arrived := make(chan struct{})
	slowWebhook(t, []api{a}, func(any) {
		if calls.Add(1) == count {
			a.send("MERGE", namespaces+"/default", `{"metadata": {"annotations": {"a": "b"}}}`)
			close(arrived)
		}
		select {
		case <-arrived:
		case <-t.Context().Done():
		}
	})
	inParallel(count, func(i int) {
		if code, text := a.send("POST", services, service(fmt.Sprint("s", i), "", 0)); code != 201 {
			t.Error(text)
		}
	})
	if calls.Load() != count {
		t.Errorf("%d calls for %d services", calls.Load(), count)
	}
	a.checkNothingIsGivenTwice()
}

// The servers must agree on which of the keys that they keep for each other the wildcard covers.
var encrypted = map[string]string{"encryption.yaml": `{"apiVersion": "apiserver.config.k8s.io/v1", "kind": "EncryptionConfiguration",
 "resources": [{"resources": ["*.*"], "providers": [{"aesgcm": {"keys": [{"name": "a", "secret": "MDEyMzQ1Njc4OWFiY2RlZg=="}]}}]}]}`}

// TestBeside runs our server beside the real one for BESIDE_SECONDS, under the controller manager and the scheduler.
func TestBeside(t *testing.T) {
	real := []string{program(t, newest, "kube-apiserver")}
	s := newStore(t)
	// Small ranges make the servers meet.
	flags := []string{"--service-cluster-ip-range=10.0.0.0/26", "--service-node-port-range=30000-30059", "--encryption-provider-config=encryption.yaml"}
	first := start(t, s.URL, slices.Concat(real, flags), encrypted)
	flags = append(flags, "--advertise-address=192.0.2.2")
	control := func(a api, name string, flags ...string) {
		must(0, os.WriteFile(a.File("kubeconfig"), []byte(kubeconfig(a.URL, servers.Token)), 0o600))
		must(0, a.Accompany(program(t, newest, name), append(flags, "--kubeconfig=kubeconfig", "--leader-elect=false", "--secure-port=0")...))
	}
	startSecond := func(command []string) api {
		a := start(t, s.URL, slices.Concat(command, flags), encrypted)
		control(a, "kube-controller-manager")
		control(a, "kube-scheduler")
		name := fmt.Sprint("a", s.revision())
		a.want(201, "POST", "/apis/batch/v1/namespaces/default/jobs", `{"metadata": {"name": "`+name+`"},
			"spec": {"template": {"spec": {"restartPolicy": "Never", "containers": [{"name": "a", "image": "b"}]}}}}`)
		eventually(t, "the controller manager and the scheduler", func() bool {
			return strings.Contains(first.want(200, "GET", "/api/v1/pods?labelSelector=job-name="+name, ""), "Unschedulable")
		})
		return a
	}
	both := []api{first, startSecond(ours())}
	first.want(201, "POST", services, `{"metadata": {"name": "down"}, "spec": {"selector": {"a": "b"}, "ports": [{"port": 443}]}}`)
	first.want(201, "POST", "/apis/apiregistration.k8s.io/v1/apiservices", failingAPI)
	slowWebhook(t, both, func(held any) {
		if tree.String(held, "metadata", "name") != "held" {
			time.Sleep(200 * time.Millisecond)
			return
		}
		for _, rival := range []string{service("rival", tree.String(held, "spec", "clusterIP"), 0), service("rival", "", tree.At(held, "spec", "ports", 0, "nodePort"))} {
			if code := both[1].code("POST", services, rival); code != 422 {
				t.Errorf("a reservation of the real server is ignored: %d for %s", code, rival)
			}
		}
	})
	first.want(201, "POST", services, service("held", "10.0.0.5", 30005))
	both[1].want(200, "DELETE", services+"/held", "")
	first.want(201, "POST", services, service("again", "10.0.0.5", 30005))

	var created atomic.Int64
	for end := time.Now().Add(time.Duration(amount("BESIDE_SECONDS", 20)) * time.Second); time.Now().Before(end); time.Sleep(time.Second) {
		inParallel(20, func(i int) {
			if code, text := both[i%2].send("POST", services, service(fmt.Sprint("s", i), "", 0)); code != 201 {
				t.Error(i%2, text)
			}
			created.Add(1)
		})
		first.checkNothingIsGivenTwice()
		inParallel(20, func(i int) { both[i/10].send("DELETE", fmt.Sprint(services, "/s", i), "") })
	}
	if leases := tree.List(first.get("/apis/coordination.k8s.io/v1/leases"), "items"); len(leases) != 1 {
		t.Errorf("the servers of one host have %d leases", len(leases))
	}
	calmMinute := func() int {
		time.Sleep(15 * time.Second)
		before := s.revision()
		time.Sleep(time.Minute)
		if addresses := tree.List(first.get(namespaces+"/default/endpoints/kubernetes"), "subsets", 0, "addresses"); len(addresses) != 2 {
			t.Errorf("the endpoints are %v", addresses)
		}
		return s.revision() - before
	}
	mixed := calmMinute()
	both[1].Stop()
	startSecond(real)
	pure := calmMinute()
	t.Logf("%d services; writes in a calm minute: %d beside ours, %d with two real servers", created.Load(), mixed, pure)
	// Each server renews two leases, and a minute can end just before or after a renewal.
	if mixed > pure+4 {
		t.Error("the servers do not come to rest")
	}
}

const failingAPI = `{"metadata": {"name": "v1.down.example.com"}, "spec": {"group": "down.example.com", "version": "v1",
	"groupPriorityMinimum": 1, "versionPriority": 1, "insecureSkipTLSVerify": true, "service": {"namespace": "default", "name": "down"}}}`
