package kubectl

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"syscall"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/discovery"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/tools/clientcmd"
)

const encryption = `apiVersion: apiserver.config.k8s.io/v1
kind: EncryptionConfiguration
resources:
- resources: [secrets]
  providers:
  - aescbc: {keys: [{name: first, secret: MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY=}]}
  - identity: {}
`

// TestTakeover runs the real kube-apiserver (KUBE_APISERVER) and Mainstay's alternately on the same
// store. Each of them must find the objects that the other has written, and must be able to change
// them.
func TestTakeover(t *testing.T) {
	real := kubernetes(t)
	if real == "" {
		unavailable(t, "KUBE_APISERVER does not name the real kube-apiserver")
	}
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "encryption.yaml"), []byte(encryption), 0o600); err != nil {
		t.Fatal(err)
	}
	_, url := store(t, dir, link(t, mainstay(t), dir, "etcd"))
	flags := []string{"--etcd-servers=" + url, "--encryption-provider-config=encryption.yaml"}

	server, port := ours(t, dir, 0, flags...)
	env := shellEnv(t, dir, filepath.Join(dir, "config"))
	kubectl := func(words string) string {
		t.Helper()
		command := exec.Command("sh", "-c", "kubectl "+words)
		command.Env = env
		output, err := command.CombinedOutput()
		if err != nil {
			t.Errorf("kubectl %s: %v\n%s", words, err, output)
		}
		return strings.TrimSpace(string(output))
	}
	folder, err := filepath.Abs("takeover")
	if err != nil {
		t.Fatal(err)
	}
	kubectl("create -f " + folder + "/objects.yaml")
	kubectl("wait --for=condition=Established crd --all --timeout=10s")
	kubectl("create -f " + folder + "/books.yaml")
	written := connect(t, dir).objects(t)
	server.End(syscall.SIGTERM)

	for round, name := range []string{"theirs", "ours", "theirs again"} {
		t.Logf("%s on the store of the other", name)
		if round%2 == 0 {
			server = theirs(t, dir, real, port, flags...)
		} else {
			server, _ = ours(t, dir, port, flags...)
		}
		now := connect(t, dir)
		found := now.objects(t)
		missing(t, name, written, found)
		now.change(t, name, found, fmt.Sprint("turn-", round))

		// Addresses and ports that one server has allocated must not be allocated again by the other.
		kubectl(fmt.Sprintf("-n shop create service nodeport next-%d --tcp=80", round))
		kubectl(fmt.Sprintf("-n shop create secret generic next-%d --from-literal=turn=%d", round, round))
		services := kubectl(`get services -A -o jsonpath='{range .items[*]}{.spec.clusterIP}{"\n"}{range .spec.ports[*]}{.nodePort}{"\n"}{end}{end}'`)
		given := slices.DeleteFunc(strings.Fields(services), func(word string) bool { return word == "None" })
		slices.Sort(given)
		if unique := slices.Compact(slices.Clone(given)); len(unique) != len(given) {
			t.Errorf("%s: an address or a port is given twice: %v", name, given)
		}
		if password := kubectl("-n shop get secret login -o jsonpath='{.data.password}'"); password != "a25vd24gdG8gbm9ib2R5" {
			t.Errorf("%s: the secret is %q", name, password)
		}
		written = now.objects(t)
		server.End(syscall.SIGTERM)
	}
}

// connection lists and changes objects of all kinds.
type connection struct {
	client    dynamic.Interface
	resources map[schema.GroupVersionResource]metav1.APIResource
}

func connect(t *testing.T, dir string) connection {
	t.Helper()
	config, err := clientcmd.BuildConfigFromFlags("", filepath.Join(dir, "config"))
	if err != nil {
		t.Fatal(err)
	}
	config.QPS = -1
	lists, err := discovery.NewDiscoveryClientForConfigOrDie(config).ServerPreferredResources()
	if err != nil {
		t.Fatal(err)
	}
	resources := map[schema.GroupVersionResource]metav1.APIResource{}
	for _, list := range lists {
		version, err := schema.ParseGroupVersion(list.GroupVersion)
		if err != nil {
			t.Fatal(err)
		}
		for _, resource := range list.APIResources {
			if slices.Contains(resource.Verbs, "list") && slices.Contains(resource.Verbs, "patch") {
				resources[version.WithResource(resource.Name)] = resource
			}
		}
	}
	return connection{dynamic.NewForConfigOrDie(config), resources}
}

// id identifies an object.
type id struct {
	kind            schema.GroupVersionResource
	namespace, name string
}

// objects returns all objects of all kinds.
func (c connection) objects(t *testing.T) map[id]*unstructured.Unstructured {
	t.Helper()
	found := map[id]*unstructured.Unstructured{}
	for kind := range c.resources {
		list, err := c.client.Resource(kind).List(t.Context(), metav1.ListOptions{})
		if err != nil {
			t.Errorf("listing %s: %v", kind, err)
			continue
		}
		for i := range list.Items {
			object := &list.Items[i]
			// The real server has this lease only while it runs.
			if kind.Resource == "leases" && strings.HasPrefix(object.GetName(), "apiserver-") {
				continue
			}
			found[id{kind, object.GetNamespace(), object.GetName()}] = object
		}
	}
	return found
}

// change updates each object once, so that the server validates and stores it again.
func (c connection) change(t *testing.T, who string, objects map[id]*unstructured.Unstructured, mark string) {
	t.Helper()
	patch := []byte(`{"metadata":{"annotations":{"example.com/mark":"` + mark + `"}}}`)
	for id := range objects {
		_, err := c.client.Resource(id.kind).Namespace(id.namespace).Patch(t.Context(), id.name, types.MergePatchType, patch, metav1.PatchOptions{})
		if err != nil {
			t.Errorf("%s cannot change %v: %v", who, id, err)
		}
	}
}

// missing reports objects in `before` that are missing or have changed.
func missing(t *testing.T, who string, before, now map[id]*unstructured.Unstructured) {
	t.Helper()
	for id, object := range before {
		found, ok := now[id]
		if !ok {
			t.Errorf("%s does not find %v", who, id)
			continue
		}
		if found.GetResourceVersion() != object.GetResourceVersion() {
			t.Logf("%s has written %v at its start: %s", who, id, changes(object, found))
		} else if !reflect.DeepEqual(object.Object, found.Object) {
			t.Errorf("%s shows %v differently: %s", who, id, changes(object, found))
		}
	}
}

// changes describes the fields in which two objects differ.
func changes(before, now *unstructured.Unstructured) string {
	var text strings.Builder
	var walk func(path string, a, b any)
	walk = func(path string, a, b any) {
		if reflect.DeepEqual(a, b) {
			return
		}
		old, isOld := a.(map[string]any)
		new, isNew := b.(map[string]any)
		if !isOld || !isNew {
			before, _ := json.Marshal(a)
			now, _ := json.Marshal(b)
			fmt.Fprintf(&text, "\n%s: %.300s -> %.300s", path, before, now)
			return
		}
		for key := range old {
			walk(path+"."+key, old[key], new[key])
		}
		for key := range new {
			if _, ok := old[key]; !ok {
				walk(path+"."+key, nil, new[key])
			}
		}
	}
	walk("", before.Object, now.Object)
	return text.String()
}
