package past

import (
	"bufio"
	"encoding/base64"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
)

const listed = "namespaces,configmaps,secrets,services,deployments,roles,tabs.example.com"

// change creates, changes or deletes a random object.
func (c *cluster) change(random *rand.Rand, exists map[string]bool) {
	value := fmt.Sprint("v", random.Uint32())
	kinds := [][3]string{
		{"/api/v1", "configmaps", `"data": {"a": "` + value + `"}`},
		{"/api/v1", "secrets", `"data": {"a": "` + base64.StdEncoding.EncodeToString([]byte(value)) + `"}`},
		{"/api/v1", "services", `"spec": {"selector": {"a": "` + value + `"}, "ports": [{"port": 80}]}`},
		{"/apis/apps/v1", "deployments", `"spec": {"selector": {"matchLabels": {"a": "b"}}, "template": {"metadata": {"labels": {"a": "b"}},
			"spec": {"containers": [{"name": "c", "image": "` + value + `"}]}}}`},
		{"/apis/rbac.authorization.k8s.io/v1", "roles", `"rules": [{"apiGroups": [""], "resources": ["` + value + `"], "verbs": ["get"]}]`},
		{"/apis/example.com/v1", "tabs", `"apiVersion": "example.com/v1", "kind": "Tab", "spec": {"a": ["` + value + `", 1.5]}`},
	}
	kind := kinds[random.IntN(len(kinds))]
	collection, name := fmt.Sprintf("%s/namespaces/n%d/%s", kind[0], random.IntN(3), kind[1]), fmt.Sprint("o", random.IntN(5))
	path, body := collection+"/"+name, `{"metadata": {"name": "`+name+`"}, `+kind[2]+`}`
	switch {
	case !exists[path]:
		c.mustCall("POST", collection, body)
		exists[path] = true
	case random.IntN(3) == 0:
		c.mustCall("DELETE", path, "")
		exists[path] = false
	default:
		c.mustCall("PATCH", path, body)
	}
}

// TestPast makes random changes through the real kube-apiserver, and records kubectl's lists at some moments. The server
// for each of those moments must give the same lists. PAST_CHANGES, PAST_MOMENTS and PAST_SEED choose the run.
func TestPast(t *testing.T) {
	changes, moments, seed := number("PAST_CHANGES", 150), number("PAST_MOMENTS", 3), number("PAST_SEED", 1)
	t.Logf("seed %d", seed)
	c := startStore(t)
	c.backUp()
	server := c.startAPI("kube-apiserver")
	c.define("example.com")
	for n := range 3 {
		c.mustCall("POST", "/api/v1/namespaces", fmt.Sprintf(`{"metadata": {"name": "n%d"}}`, n))
	}
	list := func(config string) string {
		return c.must("kubectl", "--kubeconfig="+config, "get", listed, "--all-namespaces", "-o", "yaml", "--show-managed-fields", "--chunk-size=7")
	}
	random, exists := rand.New(rand.NewPCG(uint64(seed), 0)), map[string]bool{}
	var times, records []string
	for moment := range moments {
		for range changes*(moment+1)/moments - changes*moment/moments {
			c.change(random, exists)
		}
		records = append(records, list("config"))
		// The backup notes the revision once a second, and a change is covered with the first note after it.
		c.caughtUp()
		c.caughtUp()
		times = append(times, time.Now().UTC().Format("2006-01-02T15:04:05.000Z"))
		if moment == moments/2 {
			c.must("mainstay", "compact", "--yes")
		}
	}
	c.must("mainstay", "etcdctl", "snapshot", "save", "snapshot.db")
	calls := c.nameAddresses()
	c.caughtUp()
	server.End(syscall.SIGKILL)

	keys := []string{"--from=backup", "--key-file=backup.key", "--encryption-provider-config=encryption.yaml"}
	for moment, at := range times {
		past := c.past(append(keys, "--at="+at)...)
		if err := firstDifference(list("past"), records[moment]); err != nil {
			t.Fatalf("moment %d, %s: %v", moment, at, err)
		}
		past.End(syscall.SIGTERM)
	}
	past := c.past("--from=snapshot.db", keys[2])
	if err := firstDifference(list("past"), records[moments-1]); err != nil {
		t.Fatalf("the snapshot: %v", err)
	}
	past.End(syscall.SIGTERM)
	c.fails("it begins at", "mainstay", append([]string{"apiserver", "--write-kubeconfig=past", "--at=2020-01-01T00:00:00Z"}, keys...)...)
	c.fails("--etcd-prefix", "mainstay", append([]string{"apiserver", "--write-kubeconfig=past", "--etcd-prefix=/other"}, keys...)...)

	before := calls.Load()
	past = c.past(keys[:2]...)
	kubectl := func(words string) []string { return strings.Fields("--kubeconfig=past -n n0 " + words) }
	c.fails("is read-only", "kubectl", kubectl("create configmap new")...)
	c.fails("is read-only", "kubectl", kubectl("delete pod talker")...)
	c.fails("connects to no node", "kubectl", kubectl("logs talker")...)
	c.fails("calls no webhook", "kubectl", kubectl("get tabs.v2.converted.example.com")...)
	c.fails("--encryption-provider-config", "kubectl", kubectl("get secrets --all-namespaces")...)
	c.fails("could not find", "kubectl", kubectl("get --raw /apis/remote.example.com/v1")...)
	c.fails("no", "kubectl", kubectl("auth can-i list pods --as nobody")...)
	c.must("kubectl", kubectl("auth can-i list pods")...)
	c.must("kubectl", kubectl("get tabs.v1.converted.example.com one")...)
	c.must("kubectl", kubectl("get --raw /readyz")...)
	// Neither the cluster's own credentials nor none at all are accepted.
	c.api = strings.TrimSpace(c.must("kubectl", kubectl("config view -o jsonpath={.clusters[0].cluster.server}")...))
	if _, err := c.call("GET", "/api/v1/namespaces", ""); err == nil || !strings.Contains(err.Error(), "401") {
		t.Errorf("with the cluster's token: %v", err)
	}
	if answer := must(c.client.Get(c.api + "/version")); answer.Body.Close() != nil || answer.StatusCode != 401 {
		t.Errorf("without credentials: %s", answer.Status)
	}
	past.End(syscall.SIGTERM)
	if calls.Load() != before {
		t.Error("it has called an address in the objects")
	}
	if left := must(filepath.Glob(c.dir + "/tmp/*/*")); len(left) > 0 {
		t.Errorf("left behind: %v", left)
	}
}

// nameAddresses creates a webhook, a conversion webhook, an API service and a node, all with the address of a listener of
// this test. It returns the number of connections to it.
func (c *cluster) nameAddresses() *atomic.Int64 {
	listener, calls := must(net.Listen("tcp", "127.0.0.1:0")), &atomic.Int64{}
	c.t.Cleanup(func() { listener.Close() })
	go func() {
		for connection, err := listener.Accept(); err == nil; connection, err = listener.Accept() {
			calls.Add(1)
			connection.Close()
		}
	}()
	port, hook := fmt.Sprint(listener.Addr().(*net.TCPAddr).Port), `{"url": "https://`+listener.Addr().String()+`"}`
	c.define("converted.example.com")
	version := `"served": true, "schema": {"openAPIV3Schema": {"type": "object"}}`
	c.mustCall("POST", "/apis/converted.example.com/v1/namespaces/n0/tabs", `{"apiVersion": "converted.example.com/v1", "kind": "Tab", "metadata": {"name": "one"}}`)
	c.mustCall("PATCH", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions/tabs.converted.example.com", `{"spec": {
		"versions": [{"name": "v1", "storage": true, `+version+`}, {"name": "v2", "storage": false, `+version+`}],
		"conversion": {"strategy": "Webhook", "webhook": {"conversionReviewVersions": ["v1"], "clientConfig": `+hook+`}}}}`)
	for _, create := range [][2]string{
		{"/api/v1/nodes", `{"metadata": {"name": "n"}, "status": {"addresses": [{"type": "InternalIP", "address": "127.0.0.1"}],
			"daemonEndpoints": {"kubeletEndpoint": {"Port": ` + port + `}}}}`},
		{"/api/v1/namespaces/n0/serviceaccounts", `{"metadata": {"name": "default"}}`},
		{"/api/v1/namespaces/n0/secrets", `{"metadata": {"name": "sealed"}}`},
		{"/api/v1/namespaces/n0/pods", `{"metadata": {"name": "talker"}, "spec": {"nodeName": "n", "containers": [{"name": "c", "image": "i"}]}}`},
		{"/api/v1/namespaces/n0/services", `{"metadata": {"name": "remote"}, "spec": {"type": "ExternalName", "externalName": "localhost"}}`},
		{"/apis/apiregistration.k8s.io/v1/apiservices", `{"metadata": {"name": "v1.remote.example.com"}, "spec": {"group": "remote.example.com", "version": "v1",
			"groupPriorityMinimum": 1, "versionPriority": 1, "insecureSkipTLSVerify": true, "service": {"namespace": "n0", "name": "remote", "port": ` + port + `}}}`},
		{"/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations", `{"metadata": {"name": "all"}, "webhooks": [{"name": "all.example.com",
			"sideEffects": "None", "admissionReviewVersions": ["v1"], "clientConfig": ` + hook + `,
			"rules": [{"apiGroups": ["*"], "apiVersions": ["*"], "resources": ["*/*"], "operations": ["*"]}]}]}`},
	} {
		c.mustCall("POST", create[0], create[1])
	}
	return calls
}

// TestDemo runs `mainstay demo --kubernetes`, which fails if one of its commands does.
func TestDemo(t *testing.T) {
	c := &cluster{t: t, dir: t.TempDir()}
	c.write("tmp/.keep", "")
	cmd := c.command("mainstay", "demo", "--kubernetes", "--for=1ms")
	cmd.Env = append(cmd.Env, "PATH="+filepath.Dir(installed(t, "kubectl"))+":/usr/bin:/bin")
	output, err := cmd.CombinedOutput()
	t.Logf("%s", output)
	if text := string(output); err != nil || strings.Count(text, "deployment.apps/web   0/5") != 2 || !strings.Contains(text, "+  replicas: 5") {
		t.Errorf("the demonstration has not shown it: %v", err)
	}
	if left := must(filepath.Glob(c.dir + "/tmp/mainstay*")); len(left) > 0 {
		t.Errorf("left behind: %v", left)
	}
}

// TestCost compares the past with a restore, for a backup of PAST_MIB. Its limits are for an optimised binary.
func TestCost(t *testing.T) {
	size := number("PAST_MIB", 0)
	if size == 0 {
		t.Skip("PAST_MIB is not set; .ci/long kube-backup runs this")
	}
	c := startStore(t, "--quota-backend-bytes=8589934592")
	for first := 0; first < size*100; first += 10_000 {
		file := must(os.Create(filepath.Join(c.dir, "keys.jsonl")))
		lines := bufio.NewWriter(file)
		for n := first; n < min(size*100, first+10_000); n++ {
			value := fmt.Sprintf(`{"apiVersion":"v1","kind":"ConfigMap","metadata":{"namespace":"n%d","name":"m%d"},"data":{"a":%q}}`, n/100, n, strings.Repeat("x", 10_000))
			must(io.WriteString(lines, fmt.Sprintf(`{"key":"/registry/configmaps/n%d/m%d","value":%q}`+"\n", n/100, n, value)))
		}
		must(0, lines.Flush())
		must(0, file.Close())
		c.must("mainstay", "kv", "import", "keys.jsonl", "--timeout=1m")
	}
	t.Log(c.must("mainstay", "backup", "now", "--to=backup"))

	begun := time.Now()
	restored := c.run("mainstay", "restore", "--from=backup", "--data-dir=restored")
	restore := time.Since(begun)
	begun = time.Now()
	server := c.past("--from=backup")
	c.must("kubectl", "--kubeconfig=past", "-n", "n0", "get", "configmap", "m7")
	past := time.Since(begun)
	server.End(syscall.SIGTERM)
	history := c.run("mainstay", "history", "/registry/configmaps/n0/m7", "--from=backup", "--keys-only")
	if restored.err != nil || !strings.HasPrefix(history.stdout, "created") {
		t.Fatal(restored, history)
	}
	if restore > 10*time.Second && !strings.Contains(restored.stderr, "restoring, ") {
		t.Errorf("a restore of %v has shown no progress: %s", restore, restored.stderr)
	}
	cpu := func(state *os.ProcessState) time.Duration { return state.UserTime() + state.SystemTime() }
	memory := history.state.SysUsage().(*syscall.Rusage).Maxrss >> 10
	t.Logf("restore: %v, %v of CPU; first kubectl get: %v, %v of the server's CPU; history: %v of CPU, %d MiB",
		restore, cpu(restored.state), past, cpu(server.Cmd.ProcessState), cpu(history.state), memory)
	if past > 15*restore || memory > 200 {
		t.Error("the first get may take 15 times a restore, and history 200 MiB")
	}
}
