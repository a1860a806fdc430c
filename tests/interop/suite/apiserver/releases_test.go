package apiserver

import (
	"encoding/json"
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"k8s.io/client-go/discovery"

	"mainstay.dev/tests/interop/suite/harness"
)

// TestReleases follows the steps for the API server on the page on releases, with the binary in MAINSTAY_RELEASED: forth,
// back and forth again. After each step, every server writes, and reads what all servers have written.
func TestReleases(t *testing.T) {
	target := harness.MustTarget(t)
	released := harness.Binary{Label: "released", Path: os.Getenv("MAINSTAY_RELEASED"), Prefix: []string{"server"}}
	if released.Path == "" {
		t.Skip("skipped: MAINSTAY_RELEASED is not set")
	}
	t.Run("two servers", func(t *testing.T) {
		first := startWith(t, released, harness.StartCluster(t, nil, released, released, released))
		// It shares the keys of the first.
		second := *first
		second.port = "0"
		second.serve()
		p := &plane{t: t, servers: []*api{first, &second}}
		p.write()
		p.rollStore(target)
		p.rollServers(target)
		p.rollServers(released)
		p.rollStore(released)
		p.rollStore(target)
		p.rollServers(target)
	})
	t.Run("data-dir", func(t *testing.T) {
		p := &plane{t: t, servers: []*api{startWith(t, released, nil)}}
		p.write()
		for _, binary := range []harness.Binary{target, released, target} {
			p.rollServers(binary)
		}
	})
}

// plane is the API servers of one store, and what they have acknowledged.
type plane struct {
	t       *testing.T
	servers []*api
	// objects are the last replies to writes, by the paths of their objects.
	objects map[string]object
	// addresses are those of the services.
	addresses []any
	// steps is the number of times that a server has written its objects.
	steps int
}

type object = map[string]any

func (p *plane) rollStore(binary harness.Binary) {
	store := p.servers[0].store
	for i := range store.Members {
		store.Swap(i, binary)
		if _, err := store.Leader(harness.Context(p.t, waitTimeout)); err != nil {
			p.t.Fatal(err)
		}
		p.write()
	}
}

func (p *plane) rollServers(binary harness.Binary) {
	for _, a := range p.servers {
		if err := a.server.Stop(waitTimeout); err != nil {
			p.t.Fatal(err)
		}
		a.binary = binary
		a.serve()
		p.write()
	}
}

const widgets = `{"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition", "spec": {
	"group": "example.com", "scope": "Namespaced", "names": {"plural": "widgets", "kind": "Widget"},
	"versions": [{"name": "v1", "served": true, "storage": true, "schema": {"openAPIV3Schema": {"type": "object",
		"properties": {"step": {"type": "integer"}, "size": {"type": "integer", "default": 3}}}}}]}}`

// kinds are a configuration for each collection. STEP stands for a new number.
var kinds = map[string]string{
	"/api/v1/namespaces/default/secrets":  `{"apiVersion": "v1", "kind": "Secret", "stringData": {"step": "STEP"}}`,
	"/api/v1/namespaces/default/services": `{"apiVersion": "v1", "kind": "Service", "spec": {"selector": {"step": "STEP"}, "ports": [{"port": 80}]}}`,
	"/apis/apps/v1/namespaces/default/deployments": `{"apiVersion": "apps/v1", "kind": "Deployment", "spec": {"selector": {"matchLabels": {"a": "b"}},
		"template": {"metadata": {"labels": {"a": "b"}}, "spec": {"containers": [{"name": "a", "image": "a:STEP"}]}}}}`,
	"/apis/example.com/v1/namespaces/default/widgets": `{"apiVersion": "example.com/v1", "kind": "Widget", "step": STEP}`,
}

// write lets each server create an object of each kind, and change one whose fields another server has last applied.
func (p *plane) write() {
	p.t.Helper()
	if p.objects == nil {
		p.objects = map[string]object{}
		p.servers[0].apply("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", "widgets.example.com", widgets)
	}
	p.check()
	for _, a := range p.servers {
		p.steps++
		own := fmt.Sprint("step-", p.steps)
		for collection, config := range kinds {
			config = strings.ReplaceAll(config, "STEP", fmt.Sprint(p.steps))
			for _, name := range []string{own, "shared"} {
				p.objects[collection+"/"+name] = a.apply(collection, name, config)
			}
		}
		address := p.objects["/api/v1/namespaces/default/services/"+own]["spec"].(object)["clusterIP"]
		if slices.Contains(p.addresses, address) {
			p.t.Fatalf("%s has given the address %v to a second service", a.binary.Label, address)
		}
		p.addresses = append(p.addresses, address)
	}
	p.check()
}

// check reads all objects from all servers.
func (p *plane) check() {
	p.t.Helper()
	for _, a := range p.servers {
		for path, written := range p.objects {
			if read := a.call("GET", path, nil); !reflect.DeepEqual(read, written) {
				p.t.Fatalf("after %d steps, %s has\n%v\ninstead of\n%v", p.steps, a.binary.Label, read, written)
			}
		}
	}
}

func (a *api) apply(collection, name, config string) object {
	a.t.Helper()
	body := strings.Replace(config, "{", fmt.Sprintf(`{"metadata": {"name": %q}, `, name), 1)
	return a.call("PATCH", collection+"/"+name, []byte(body))
}

// call repeats a request until it succeeds: the store may be electing a leader, or the server may not know a new kind yet.
func (a *api) call(method, path string, body []byte) (reply object) {
	a.t.Helper()
	client := discovery.NewDiscoveryClientForConfigOrDie(a.config()).RESTClient()
	eventually(a.t, method+" "+path, func() error {
		request := client.Verb(method).AbsPath(path)
		if body != nil {
			request.SetHeader("Content-Type", "application/apply-patch+yaml").Param("fieldManager", "test").Body(body)
		}
		text, err := request.DoRaw(a.t.Context())
		if err != nil {
			return fmt.Errorf("%w: %s", err, text)
		}
		return json.Unmarshal(text, &reply)
	})
	return reply
}
