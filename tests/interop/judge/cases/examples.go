package cases

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"mainstay.dev/tests/interop/judge/tables"
	"mainstay.dev/tests/interop/judge/tree"
)

// Namespace holds the cases' objects and the fixtures.
const Namespace = "judge"

// Corpus is the valid objects from which cases are made.
type Corpus struct {
	tables   *tables.Tables
	examples map[string][]*example
	// donors has the distinct values that examples give to each `type.field`.
	donors map[string][]any
	// vocabularies caches the words of each `type.field`.
	vocabularies map[string]*pool
	// Fixtures create the objects that examples refer to.
	Fixtures []Request
}

// example is a valid object.
type example struct {
	kind, source string
	resource     *tables.Resource
	// subresource is set if the object is the request body of a subresource, such as an Eviction.
	subresource string
	object      any
	sites       []*site
	// grafted examples are generated, and may be invalid.
	grafted bool
	// secondVersion says that a custom resource is also served as v2.
	secondVersion bool
}

// bodies are kinds that are posted to a subresource of an object of another kind.
var bodies = map[string][2]string{
	"v1/Binding":                            {"Pod", "binding"},
	"policy/v1/Eviction":                    {"Pod", "eviction"},
	"authentication.k8s.io/v1/TokenRequest": {"ServiceAccount", "token"},
}

// Load reads GROUP/KIND.yaml and fixtures/*.yaml in a directory.
func Load(t *tables.Tables, directory string) (*Corpus, error) {
	c := &Corpus{tables: t, examples: map[string][]*example{}, donors: map[string][]any{}, vocabularies: map[string]*pool{}}
	for _, name := range []string{Namespace, Namespace + "-limitranges", Namespace + "-resourcequotas", Namespace + "-poddisruptionbudgets"} {
		c.Fixtures = append(c.Fixtures, Request{Method: "POST", Path: "/api/v1/namespaces", Body: named("v1", "Namespace", name)})
	}
	files, _ := filepath.Glob(filepath.Join(directory, "*", "*.yaml"))
	for _, file := range files {
		if err := c.read(file); err != nil {
			return nil, fmt.Errorf("%s: %w", file, err)
		}
	}
	c.collectDonors()
	return c, nil
}

func (c *Corpus) collectDonors() {
	seen := map[string]bool{}
	for _, kind := range tree.Keys(c.examples) {
		for _, e := range c.examples[kind] {
			for _, s := range e.sites {
				if !s.present {
					continue
				}
				if key := s.field + tree.Text(s.value); !seen[key] {
					seen[key] = true
					c.donors[s.field] = append(c.donors[s.field], s.value)
				}
			}
		}
	}
}

func (c *Corpus) read(file string) error {
	text, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	documents, err := tree.Documents(text)
	if err != nil {
		return err
	}
	for i, document := range documents {
		apiVersion, kind := tree.String(document, "apiVersion"), tree.String(document, "kind")
		e := &example{kind: apiVersion + "/" + kind, resource: c.tables.Resource(apiVersion, kind), object: document}
		e.source = fmt.Sprintf("%s#%d", filepath.Base(file), i+1)
		if body, found := bodies[e.kind]; found {
			e.resource, e.subresource = c.tables.Resource("v1", body[0]), body[1]
		}
		switch {
		case e.resource == nil:
			return fmt.Errorf("document %d: the kind %q is not served", i+1, e.kind)
		case filepath.Base(filepath.Dir(file)) == "fixtures":
			c.Fixtures = append(c.Fixtures, Request{Method: "POST", Path: e.collection(), Body: document})
		default:
			e.rename()
			e.sites = sites(c.tables, c.tables.Kinds[e.kind], e.object)
			c.examples[e.kind] = append(c.examples[e.kind], e)
		}
	}
	return nil
}

// rename gives a cluster-scoped object a name that cannot collide with fixtures or system objects,
// unless its content prescribes the name.
func (e *example) rename() {
	prescribed := []string{"CustomResourceDefinition", "APIService", "IPAddress", "ClusterTrustBundle"}
	switch {
	case !e.resource.Has("get"):
	case e.name() == "":
		e.object = tree.Edited(e.object, set("judged", "metadata", "name"))
	case !e.resource.Namespaced && !slices.Contains(prescribed, e.resource.Kind) && len(e.name()) < 50 && e.name() != "exempt":
		e.object = tree.Edited(e.object, set("j-"+e.name(), "metadata", "name"))
	}
}

func (e *example) name() string { return tree.String(e.object, "metadata", "name") }
func (e *example) path() string { return e.collection() + "/" + e.name() }

// shared names the resource to which the example's cases need exclusive access. Services get their
// addresses from ServiceCIDRs, and record them as IPAddresses. Reviews depend on roles and bindings.
func (e *example) shared() string {
	if e.resource.Name == "servicecidrs" || e.resource.Name == "ipaddresses" {
		return "services"
	}
	if strings.HasSuffix(e.resource.Group, "authorization.k8s.io") {
		return "roles"
	}
	return e.resource.Name
}

// collection returns the path of the example's collection. Kinds that affect their whole namespace get a namespace of
// their own.
func (e *example) collection() string {
	if slices.Contains([]string{"limitranges", "resourcequotas", "poddisruptionbudgets"}, e.resource.Name) {
		return e.resource.Collection(Namespace + "-" + e.resource.Name)
	}
	return e.resource.Collection(Namespace)
}

// create returns the request that creates the object without the parts that subresources write.
func (e *example) create() Request {
	if e.subresource != "" {
		return Request{Method: "POST", Path: e.path() + "/" + e.subresource, Body: e.object}
	}
	body := tree.Edited(e.object, remove("spec", "ephemeralContainers"))
	if e.resource.Has("status") {
		body = tree.Edited(body, remove("status"))
	}
	return Request{Method: "POST", Path: e.collection(), Body: body}
}

// parts returns the requests that write what `create` leaves out.
func (e *example) parts() (requests []Request) {
	if containers := tree.At(e.object, "spec", "ephemeralContainers"); containers != nil {
		requests = append(requests, put(e.path(), "ephemeralcontainers", set(containers, "spec", "ephemeralContainers")))
	}
	if status := tree.At(e.object, "status"); status != nil && e.subresource == "" && e.resource.Has("status") {
		if e.resource.Has("approval") {
			requests = append(requests, put(e.path(), "approval", set(tree.At(status, "conditions"), "status", "conditions")))
		}
		requests = append(requests, put(e.path(), "status", set(status, "status")))
	}
	return requests
}

// parent returns the request that creates the object to whose subresource the example is posted.
func (e *example) parent() Request {
	object := named("v1", e.resource.Kind, e.name())
	if e.resource.Kind == "Pod" {
		object["spec"] = tree.Literal(`{"containers":[{"name":"main","image":"app"}]}`)
	}
	return Request{Method: "POST", Path: e.collection(), Body: object}
}

// actsOnOthers reports whether a stored object would change the verdicts of other cases.
func actsOnOthers(object any) bool {
	text := tree.Text(object)
	return strings.Contains(text, `"globalDefault":true`) || strings.Contains(text, `is-default-class":"true"`)
}

// harmless returns the example without the parts that affect other cases, so that it can be stored.
func (e *example) harmless() *example {
	if !actsOnOthers(e.object) {
		return e
	}
	quiet := *e
	quiet.object = tree.Edited(e.object, remove("globalDefault"), remove("metadata", "annotations"))
	return &quiet
}

func named(apiVersion, kind, name string) tree.Map {
	return tree.Map{"apiVersion": apiVersion, "kind": kind, "metadata": tree.Map{"name": name}}
}

// Kinds returns every kind that can be written, as `apiVersion/kind`.
func (c *Corpus) Kinds() []string {
	kinds := append(tree.Keys(bodies), CustomKind)
	for _, resource := range c.tables.Resources {
		if resource.Has("create") {
			kinds = append(kinds, resource.APIVersion()+"/"+resource.Kind)
		}
	}
	slices.Sort(kinds)
	return slices.Compact(kinds)
}

// Missing returns the given kinds that have no example.
func (c *Corpus) Missing(kinds []string) []string {
	return slices.DeleteFunc(slices.Clone(kinds), func(kind string) bool { return kind == CustomKind || c.examples[kind] != nil })
}

// Unreached returns each `type.field` that the kinds could have, and that no example has.
func (c *Corpus) Unreached(kinds []string) []string {
	fields := map[string]bool{}
	for _, kind := range kinds {
		for _, e := range c.examples[kind] {
			for _, s := range e.sites {
				if c.donors[s.field] == nil && !strings.HasPrefix(s.field, "meta.v1.ObjectMeta.") {
					fields[s.field] = true
				}
			}
		}
	}
	return tree.Keys(fields)
}
