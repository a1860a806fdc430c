package moving

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"

	"mainstay.dev/tests/interop/starter"
	"mainstay.dev/tests/interop/suite/harness"
)

// The environment variables with the paths of kube-apiserver, and of tests/interop/kine.
const apiServerEnv, kineEnv = "KUBE_APISERVER", "KINE"

// api is a real kube-apiserver, which keeps its address across starts.
type api struct {
	*starter.Process
	t      *testing.T
	flags  []string
	client *dynamic.DynamicClient
}

func newAPI(t *testing.T) *api {
	dir, port := t.TempDir(), ok(starter.KeepPort(t))(t)
	certs := ok(harness.NewTLS(dir, "admin"))(t)
	config := &rest.Config{Host: fmt.Sprint("https://127.0.0.1:", port), QPS: -1,
		TLSClientConfig: rest.TLSClientConfig{CAFile: certs.CAFile, CertFile: certs.CertFile, KeyFile: certs.KeyFile}}
	return &api{t: t, client: dynamic.NewForConfigOrDie(config), flags: []string{
		"--bind-address=127.0.0.1", "--advertise-address=127.0.0.1", "--endpoint-reconciler-type=none", fmt.Sprint("--secure-port=", port),
		"--tls-cert-file=" + certs.CertFile, "--tls-private-key-file=" + certs.KeyFile, "--client-ca-file=" + certs.CAFile,
		"--service-account-key-file=" + certs.CertFile, "--service-account-signing-key-file=" + certs.KeyFile,
		"--service-account-issuer=test", "--service-cluster-ip-range=10.0.0.0/24",
	}}
}

func (a *api) start(store string, flags ...string) {
	a.Process = starter.Run(a.t, exec.Command(os.Getenv(apiServerEnv), append(append(flags, a.flags...), "--etcd-servers="+store)...))
	await(a.t, "kube-apiserver", func() bool {
		if !a.Running() {
			a.t.Fatal("kube-apiserver has ended")
		}
		_, err := a.create("secrets", nil)
		return err == nil
	})
}

func (a *api) in(resource string) dynamic.ResourceInterface {
	return a.client.Resource(schema.GroupVersionResource{Version: "v1", Resource: resource}).Namespace("default")
}

func (a *api) create(resource string, fields map[string]any) (*unstructured.Unstructured, error) {
	object := &unstructured.Unstructured{Object: fields}
	object.SetGenerateName("made-")
	return a.in(resource).Create(a.t.Context(), object, meta.CreateOptions{})
}

func (a *api) write() (stop func()) {
	return repeat(a.t, func(n int) error {
		made, err := a.create("configmaps", nil)
		if err != nil || n%2 == 0 {
			return err
		}
		return a.in("configmaps").Delete(a.t.Context(), made.GetName(), meta.DeleteOptions{})
	})
}

func TestFromKine(t *testing.T) {
	if os.Getenv(apiServerEnv) == "" || os.Getenv(kineEnv) == "" {
		t.Skip("it takes minutes: set", apiServerEnv, "and", kineEnv)
	}
	dir := t.TempDir()
	socket, data := filepath.Join(dir, "kine.sock"), filepath.Join(dir, "data")
	kine := starter.Run(t, exec.Command(os.Getenv(kineEnv), filepath.Join(dir, "state.db"), socket))
	must(t, kine.Await(t.Context(), limit, starter.Listens("unix", socket)))
	a := newAPI(t)
	a.start("unix://"+socket, "--event-ttl=60s", "--etcd-compaction-interval=5s")
	maps := a.in("configmaps")
	informer := cache.NewSharedInformer(&cache.ListWatch{
		ListFunc:  func(options meta.ListOptions) (runtime.Object, error) { return maps.List(t.Context(), options) },
		WatchFunc: func(options meta.ListOptions) (watch.Interface, error) { return maps.Watch(t.Context(), options) },
	}, &unstructured.Unstructured{}, 0)
	go informer.RunWithContext(t.Context())
	for i := range 150 {
		ok(a.create("configmaps", map[string]any{"data": map[string]any{"number": fmt.Sprint(i)}}))(t)
	}
	from := []string{"migrate", "from", "unix://" + socket, "--data-dir", data}
	// An API server renews its own lease, so it is noticed even without clients.
	expect(t, 1, "still written to", from...)
	before := ok(maps.List(t.Context(), meta.ListOptions{}))(t).Items
	await(t, "the informer", func() bool { return len(informer.GetStore().ListKeys()) == len(before) })
	event := ok(a.create("events", map[string]any{"involvedObject": map[string]any{"namespace": "default"}}))(t).GetName()
	a.Kill()
	expect(t, 0, "copied and verified", append(from, "--quiet-for=1s")...)
	kine.Kill()

	a.start("http://" + harness.Start(t, harness.MustTarget(t), harness.Options{DataDir: data}).Addr)
	ok(a.in("events").Get(t.Context(), event, meta.GetOptions{}))(t)
	if after := ok(maps.List(t.Context(), meta.ListOptions{}))(t).Items; !reflect.DeepEqual(before, after) {
		t.Fatalf("%d objects have become %d others", len(before), len(after))
	}
	before[0].SetLabels(map[string]string{"moved": "yes"})
	changed := ok(maps.Update(t.Context(), &before[0], meta.UpdateOptions{}))(t)
	await(t, "the informer", func() bool {
		cached, _, _ := informer.GetStore().Get(changed)
		return reflect.DeepEqual(cached, any(changed))
	})
	await(t, "the event to expire", func() bool {
		_, err := a.in("events").Get(t.Context(), event, meta.GetOptions{})
		return apierrors.IsNotFound(err)
	})
}
