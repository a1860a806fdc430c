// Package tables reads the tables of built-in resources and types. The judge generates requests
// from them and sends these to both servers, so a wrong row shows up as a difference in the replies.
package tables

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// Types that are scalars in JSON.
const (
	Quantity    = "api.resource.Quantity"
	IntOrString = "util.intstr.IntOrString"
	Time        = "meta.v1.Time"
	MicroTime   = "meta.v1.MicroTime"
)

// Tables describes the built-in API.
type Tables struct {
	Resources []*Resource
	// Kinds maps `apiVersion/kind` to a type.
	Kinds map[string]string
	// Structs maps a type to its fields as declared, with inlined structs as one field.
	Structs map[string][]Field
	// Enums maps `type.field` to the values that OpenAPI allows.
	Enums map[string][]any
	flat  map[string][]Field
}

// Resource is a resource in one version.
type Resource struct {
	Group, Version, Name, Kind string
	Namespaced                 bool
	Verbs, Subresources        []string
}

// Field is a field of a struct.
type Field struct {
	// Owner is the struct that declares the field.
	Owner, Name string
	// Type is a scalar's or struct's name, `[]TYPE` or `map[string]TYPE`.
	Type     string
	Pointer  bool
	Number   int
	MergeKey string
}

// Inline is the name of a field whose own fields appear in its parent.
const Inline = "<inline>"

// Load reads the tables of the repository at `root`.
func Load(root string) (*Tables, error) {
	found, _ := filepath.Glob(filepath.Join(root, "crates/kubernetes/*/data/resources.tsv"))
	if len(found) != 1 {
		return nil, fmt.Errorf("%s has %d files crates/kubernetes/*/data/resources.tsv, not one", root, len(found))
	}
	t := &Tables{Kinds: map[string]string{}, Enums: map[string][]any{}, Structs: map[string][]Field{}, flat: map[string][]Field{}}
	for name, add := range map[string]func(map[string]string){"fields": t.addField, "kinds": t.addKind, "resources": t.addResource, "schemas": t.addEnum} {
		rows, err := Rows(filepath.Join(filepath.Dir(found[0]), name+".tsv"))
		if err != nil && name != "schemas" {
			return nil, err
		}
		for _, row := range rows {
			add(row)
		}
	}
	for name := range t.Structs {
		t.flat[name] = t.flatten(name)
	}
	return t, nil
}

// Rows reads a file of tab-separated values whose first line names the columns.
func Rows(file string) ([]map[string]string, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	lines := strings.Split(strings.TrimRight(string(text), "\r\n"), "\n")
	var rows []map[string]string
	columns := strings.Split(strings.TrimSpace(lines[0]), "\t")
	for _, line := range lines[1:] {
		row := map[string]string{}
		for i, cell := range strings.SplitN(strings.TrimRight(line, "\r"), "\t", len(columns)) {
			row[columns[i]] = cell
		}
		rows = append(rows, row)
	}
	return rows, nil
}

func (t *Tables) addField(row map[string]string) {
	number, _ := strconv.Atoi(row["protobuf"])
	name, pointer := strings.CutPrefix(row["kind"], "?")
	t.Structs[row["type"]] = append(t.Structs[row["type"]], Field{
		Owner: row["type"], Name: row["field"], Type: name, Pointer: pointer, Number: number, MergeKey: row["patchMergeKey"],
	})
}

func (t *Tables) addEnum(row map[string]string) {
	var values []any
	if json.Unmarshal([]byte(row["enum"]), &values) == nil {
		t.Enums[row["type"]+"."+row["field"]] = values
	}
}

func (t *Tables) addKind(row map[string]string) {
	t.Kinds[strings.TrimPrefix(row["group"]+"/"+row["version"]+"/"+row["kind"], "/")] = row["type"]
}

func (t *Tables) addResource(row map[string]string) {
	if _, subresource, found := strings.Cut(row["resource"], "/"); found {
		parent := t.Resources[len(t.Resources)-1]
		parent.Subresources = append(parent.Subresources, subresource)
		return
	}
	t.Resources = append(t.Resources, &Resource{
		Group: row["group"], Version: row["version"], Name: row["resource"], Kind: row["kind"],
		Namespaced: row["scope"] == "namespaced", Verbs: strings.Split(row["verbs"], ","),
	})
}

func (t *Tables) flatten(name string) (fields []Field) {
	if name == Time || name == MicroTime || name == "meta.v1.FieldsV1" || !strings.Contains(name, ".v") {
		return nil
	}
	for _, field := range t.Structs[name] {
		if field.Name == Inline {
			fields = append(fields, t.flatten(field.Type)...)
		} else if field.Name != "-" {
			fields = append(fields, field)
		}
	}
	return fields
}

// Declare adds a struct, such as one of a custom resource.
func (t *Tables) Declare(name string, fields []Field) { t.flat[name] = fields }

// Fields returns the fields that a struct has in JSON; nil for other types.
func (t *Tables) Fields(name string) []Field { return t.flat[name] }

// Element returns the type of a list's items or of a map's values; "" for other types.
func Element(name string) string {
	for _, prefix := range []string{"[]", "map[string]"} {
		if element, found := strings.CutPrefix(name, prefix); found {
			return strings.TrimPrefix(element, "?")
		}
	}
	return ""
}

// APIVersion is the value of `apiVersion` in the resource's objects.
func (r *Resource) APIVersion() string { return strings.TrimPrefix(r.Group+"/"+r.Version, "/") }

// Has reports whether the resource has a verb or a subresource.
func (r *Resource) Has(name string) bool {
	return slices.Contains(r.Verbs, name) || slices.Contains(r.Subresources, name)
}

// Collection is the URL path of the resource's objects in a namespace.
func (r *Resource) Collection(namespace string) string {
	path := "/apis/" + r.APIVersion()
	if r.Group == "" {
		path = "/api/" + r.Version
	}
	if r.Namespaced {
		path += "/namespaces/" + namespace
	}
	return path + "/" + r.Name
}

// Resource finds the resource of a kind, or returns nil.
func (t *Tables) Resource(apiVersion, kind string) *Resource {
	for _, resource := range t.Resources {
		if resource.Kind == kind && resource.APIVersion() == apiVersion {
			return resource
		}
	}
	return nil
}
