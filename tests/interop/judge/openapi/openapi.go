// Package openapi splits a server's OpenAPI documents into parts that can be compared with those of
// another server: one for each schema and each path.
package openapi

import (
	_ "embed"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	gnostic "github.com/google/gnostic-models/openapiv2"
	"google.golang.org/protobuf/proto"

	"mainstay.dev/tests/interop/judge/cases"
	"mainstay.dev/tests/interop/judge/servers"
	"mainstay.dev/tests/interop/judge/tables"
	"mainstay.dev/tests/interop/judge/tree"
)

// definitions has custom resources whose schemas use features that OpenAPI v2 and v3 publish differently.
//
//go:embed definitions.yaml
var definitions []byte

const (
	definitionsPath = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
	kindKey         = "x-kubernetes-group-version-kind"
)

var customVersions = []string{"described.example.com/v1", "described.example.com/v2", "also-described.example.com/v1alpha1"}

// Parts maps names such as `v2 schema NAME` and `v3 apps/v1 path PATH` to their content.
type Parts map[string]any

// Read defines the custom resources, and reads all documents. It leaves out descriptions, and anything that
// does not belong to a group and version.
func Read(server *servers.Server, t *tables.Tables) (parts Parts, err error) {
	documents, err := tree.Documents(definitions)
	var requests []cases.Request
	for _, document := range documents {
		requests = append(requests, cases.Request{Method: "POST", Path: definitionsPath, Body: document})
		defer func() {
			err = errors.Join(err, server.Purge(definitionsPath+"/"+tree.String(document, "metadata", "name")))
		}()
	}
	if err := errors.Join(err, server.Prepare(requests)); err != nil {
		return nil, err
	}
	r := reader{server: server, parts: Parts{}, versions: slices.Clone(customVersions)}
	for _, resource := range t.Resources {
		r.versions = append(r.versions, resource.APIVersion())
	}
	r.versions = slices.Compact(r.versions)
	return r.parts, errors.Join(r.version2(), r.version3())
}

type reader struct {
	server   *servers.Server
	parts    Parts
	versions []string
}

// await reads a page until it has all the words: custom resources are published in the background.
func (r reader) await(path, accept string, words ...string) (text []byte, err error) {
	for deadline := time.Now().Add(30 * time.Second); ; time.Sleep(200 * time.Millisecond) {
		text, err = r.server.Get(path, accept)
		complete := err == nil && !slices.ContainsFunc(words, func(word string) bool { return !strings.Contains(string(text), word) })
		if complete || time.Now().After(deadline) {
			return text, err
		}
	}
}

func (r reader) version2() error {
	text, err := r.await("/openapi/v2", "application/json", customVersions...)
	var document any
	if err := errors.Join(err, tree.Decode(text, &document)); err != nil {
		return err
	}
	r.addVersion2("v2", document)
	// The protobuf form is read with the library that client-go uses.
	encoded, err := r.await("/openapi/v2", "application/com.github.proto-openapi.spec.v2@v1.0+protobuf", customVersions...)
	message := &gnostic.Document{}
	if err := errors.Join(err, proto.Unmarshal(encoded, message)); err != nil {
		return err
	}
	text, err = message.YAMLValue("")
	documents, errYAML := tree.Documents(text)
	if err := errors.Join(err, errYAML); err != nil {
		return err
	}
	r.addVersion2("v2 protobuf", documents[0])
	return nil
}

func (r reader) addVersion2(prefix string, document any) {
	r.parts[prefix+" head"] = r.plain(tree.Map{"swagger": tree.At(document, "swagger"), "info": tree.At(document, "info"),
		"security": tree.At(document, "security"), "securityDefinitions": tree.At(document, "securityDefinitions")}, nil, false)
	r.add(prefix, document, tree.At(document, "definitions"))
}

func (r reader) version3() error {
	for _, version := range r.versions {
		text, err := r.await("/openapi/v3"+root(version), "application/json")
		var document any
		if err := errors.Join(err, tree.Decode(text, &document)); err != nil {
			return err
		}
		r.add("v3 "+version, document, tree.At(document, "components", "schemas"))
	}
	return nil
}

// add adds the paths of the groups and versions, and all schemas that these refer to.
func (r reader) add(prefix string, document, schemas any) {
	var follow func(value any)
	follow = func(value any) {
		for _, rest := range strings.Split(tree.Text(value), `"$ref":"#/`)[1:] {
			target, _, _ := strings.Cut(rest, `"`)
			name := target[strings.LastIndex(target, "/")+1:]
			if key := prefix + " schema " + name; !tree.Has(tree.Map(r.parts), key) {
				r.parts[key] = r.plain(tree.At(schemas, name), document, false)
				follow(r.parts[key])
			}
		}
	}
	paths, _ := tree.At(document, "paths").(tree.Map)
	for path, item := range paths {
		if slices.ContainsFunc(r.versions, func(version string) bool { return strings.HasPrefix(path, root(version)+"/") }) {
			r.parts[prefix+" path "+path] = r.plain(item, document, false)
			follow(r.parts[prefix+" path "+path])
		}
	}
}

// plain returns a value without long descriptions, with shared parameters written out, and with sets
// sorted. `names` says that the value's keys are names of properties, not keywords.
func (r reader) plain(value, document any, names bool) any {
	switch value := value.(type) {
	case []any:
		list := []any{}
		for _, item := range value {
			list = append(list, r.plain(item, document, false))
		}
		return list
	case tree.Map:
		if name, shared := strings.CutPrefix(tree.String(value, "$ref"), "#/parameters/"); shared {
			return r.plain(tree.At(document, "parameters", name), document, false)
		}
		object := tree.Map{}
		for key, child := range value {
			// The descriptions in definitions.yaml are short, and must be published.
			if text, _ := child.(string); key == "description" && !names && (len(text) > len("Unauthorized") || text == "" || value["operationId"] != nil) {
				continue
			}
			object[key] = r.plain(child, document, key == "properties" && !names)
			if list, ok := object[key].([]any); ok && (key == "required" || key == "parameters" || key == kindKey) {
				object[key] = r.sorted(key, list)
			}
		}
		// A reference is wrapped so that it can have a description.
		if wrapped := tree.List(object, "allOf"); len(object) == 1 && len(wrapped) == 1 && tree.Has(wrapped[0], "$ref") {
			return wrapped[0]
		}
		return object
	}
	return value
}

// sorted sorts a set. Request options are registered as kinds in every group, even in groups that are
// not served; only their entry for the core group is kept.
func (r reader) sorted(key string, list []any) []any {
	if key == kindKey && len(list) > 1 {
		list = slices.DeleteFunc(list, func(kind any) bool { return tree.String(kind, "group") != "" })
	}
	slices.SortFunc(list, func(a, b any) int { return strings.Compare(tree.Text(a), tree.Text(b)) })
	return list
}

func root(apiVersion string) string {
	if apiVersion == "v1" {
		return "/api/v1"
	}
	return "/apis/" + apiVersion
}

// Differences describes the parts in which two servers differ.
func Differences(real, ours Parts) (lines []string) {
	tree.Differences(nil, tree.Map(real), tree.Map(ours), func(path tree.Path, a, b any) {
		lines = append(lines, fmt.Sprintf("%s\n   real: %.200s\n   ours: %.200s", path, tree.Text(a), tree.Text(b)))
	})
	return lines
}
