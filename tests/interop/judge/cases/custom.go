package cases

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"

	"mainstay.dev/tests/interop/judge/tables"
	"mainstay.dev/tests/interop/judge/tree"
)

// CustomKind stands for all custom resources.
const CustomKind = "judge.example.com/v1/Custom"

const (
	definitionKind     = "apiextensions.k8s.io/v1/CustomResourceDefinition"
	casesPerDefinition = 80
)

// custom generates CRDs, custom resources for them, and cases for these resources.
func (c *Corpus) custom(selection Selection, count int) (suites []*Suite) {
	for i := 0; i*casesPerDefinition < count; i++ {
		own, definition := c.design(selection.random("definition", i), fmt.Sprintf("Thing%dn%d", selection.Seed, i))
		examples := own.examples[CustomKind]
		if selection.selects("example", "", "") {
			accepted := &Case{Kind: definitionKind, Phase: "example", Source: definition.source, Requests: []Request{definition.create().with(dryRun)}}
			suites = append(suites, &Suite{Resource: examples[0].shared(), Cases: []*Case{accepted}})
		}
		// A CRD is costly to create, so all its cases share it, and make their own objects.
		suite := &Suite{Resource: examples[0].shared(), Setup: []Request{definition.create()}}
		for _, inner := range own.ofKind(CustomKind, selection, min(count, casesPerDefinition)) {
			for _, one := range inner.Cases {
				one.Requests = slices.Concat(inner.Setup, one.Requests)
				suite.Cases = append(suite.Cases, one)
			}
		}
		if suite.Cases != nil {
			suites = append(suites, suite)
		}
	}
	return suites
}

// definitions returns generated CRDs, as further examples of their kind.
func (c *Corpus) definitions(selection Selection) (examples []*example) {
	for i := range 2 {
		_, definition := c.design(selection.random("mistaken definition", i), fmt.Sprint("Mistaken", i))
		definition.sites = sites(c.tables, c.tables.Kinds[definitionKind], definition.object)
		examples = append(examples, definition)
	}
	return examples
}

// design generates a CRD, and a corpus of its custom resources.
func (c *Corpus) design(random *rand.Rand, kind string) (*Corpus, *example) {
	d := &designer{tables: c.tables, random: random, kind: kind}
	replicas := fixed("replicas", `{"type":"integer"}`, "int32", tree.Int(2))
	spec, status := d.object(2, 7, true, replicas), d.object(1, 3, true, replicas, fixed("selector", `{"type":"string"}`, "string", "a=b"))
	if random.IntN(4) == 0 {
		status.schema["default"] = status.value()
	}
	typeName := "judge.v1." + kind
	fields := []tables.Field{{Name: "apiVersion", Type: "string"}, {Name: "kind", Type: "string"}, {Name: "metadata", Type: "meta.v1.ObjectMeta"},
		{Name: "spec", Type: spec.typeName}, {Name: "status", Type: status.typeName}}
	for i := range fields {
		fields[i].Owner = typeName
	}
	c.tables.Declare(typeName, fields)

	resource := &tables.Resource{Group: "judge.example.com", Version: "v1", Name: strings.ToLower(kind) + "s", Kind: kind, Namespaced: random.IntN(4) > 0, Verbs: []string{"get", "patch"}}
	resource.Subresources = []string{"status", "scale"}[:random.IntN(3)]
	own := &Corpus{tables: c.tables, examples: map[string][]*example{}, donors: map[string][]any{}, vocabularies: c.vocabularies}
	for i := range 3 {
		object := named(resource.APIVersion(), kind, "thing")
		object["spec"], object["status"] = spec.value(), status.value()
		e := &example{kind: CustomKind, source: fmt.Sprint(kind, "#", i+1), resource: resource, object: object, sites: sites(c.tables, typeName, object)}
		own.examples[CustomKind] = append(own.examples[CustomKind], e)
	}
	own.collectDonors()
	root := tree.Map{"type": "object", "properties": tree.Map{"spec": spec.schema, "status": status.schema}}
	if random.IntN(3) == 0 {
		root["required"] = []any{"spec"}
		root["x-kubernetes-validations"] = tree.Literal(`[{"rule":"self.metadata.name.startsWith('t')"}]`)
	}
	definition := &example{kind: definitionKind, source: kind, resource: c.tables.Resource("apiextensions.k8s.io/v1", "CustomResourceDefinition")}
	definition.object = define(random, resource, root)
	for _, e := range own.examples[CustomKind] {
		e.secondVersion = tree.Has(definition.object, "spec", "versions", 1)
	}
	return own, definition
}

// define returns the CRD of a resource. Some CRDs have a different storage version, which drops one field and
// adds another that has a default.
func define(random *rand.Rand, resource *tables.Resource, root any) any {
	version := tree.Map{"name": "v1", "served": true, "storage": true, "schema": tree.Map{"openAPIV3Schema": root}}
	all := tree.Literal(`{"status":{},"scale":{"specReplicasPath":".spec.replicas","statusReplicasPath":".status.replicas","labelSelectorPath":".status.selector"}}`).(tree.Map)
	maps.DeleteFunc(all, func(name string, _ any) bool { return !resource.Has(name) })
	version["subresources"] = all
	versions := []any{version}
	if random.IntN(4) == 0 {
		properties := tree.Path{"schema", "openAPIV3Schema", "properties", "spec", "properties"}
		versions = append(versions, tree.Edited(version, set("v2", "name"), remove("subresources", "scale"),
			remove(properties.With("replicas")...), set(tree.Literal(`{"type":"string","default":"new"}`), properties.With("added")...)))
		version["storage"] = false
	}
	scope := "Cluster"
	if resource.Namespaced {
		scope = "Namespaced"
	}
	definition := named("apiextensions.k8s.io/v1", "CustomResourceDefinition", resource.Name+"."+resource.Group)
	definition["spec"] = tree.Map{"group": resource.Group, "scope": scope, "names": tree.Map{"plural": resource.Name, "kind": resource.Kind}, "versions": versions}
	return definition
}
