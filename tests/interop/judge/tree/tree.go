// Package tree handles untyped JSON: maps, lists, strings, json.Number, booleans and nil.
package tree

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// Map is a JSON object.
type Map = map[string]any

// Path addresses a value: a string is a key, and an int is an index.
type Path []any

// With returns a longer copy of the path.
func (p Path) With(steps ...any) Path { return slices.Concat(p, steps) }

// String writes the path as in `spec.ports[0].name`.
func (p Path) String() string {
	var text strings.Builder
	for i, step := range p {
		if key, ok := step.(string); !ok {
			fmt.Fprintf(&text, "[%d]", step)
		} else if i == 0 {
			text.WriteString(key)
		} else {
			text.WriteString("." + key)
		}
	}
	return text.String()
}

// Pointer writes the path as a JSON pointer (RFC 6901).
func (p Path) Pointer() string {
	var text strings.Builder
	for _, step := range p {
		text.WriteString("/" + strings.ReplaceAll(strings.ReplaceAll(fmt.Sprint(step), "~", "~0"), "/", "~1"))
	}
	return text.String()
}

// UnmarshalJSON reads indexes as ints.
func (p *Path) UnmarshalJSON(text []byte) error {
	var steps []any
	err := json.Unmarshal(text, &steps)
	for i, step := range steps {
		if number, ok := step.(float64); ok {
			steps[i] = int(number)
		}
	}
	*p = steps
	return err
}

// Edit sets or removes one value.
type Edit struct {
	Path   Path `json:"path"`
	Value  any  `json:"value,omitempty"`
	Remove bool `json:"remove,omitempty"`
}

func (e Edit) String() string {
	if e.Remove {
		return "remove " + e.Path.String()
	}
	return e.Path.String() + " = " + Text(e.Value)
}

// Edited returns the value after the edits. It copies only the nodes on the edits' paths and shares the rest,
// so no tree may be changed in place. Missing parents are created, and an index past the end appends.
func Edited(value any, edits ...Edit) any {
	for _, edit := range edits {
		if !edit.Remove || Has(value, edit.Path...) {
			value = edited(value, edit.Path, edit)
		}
	}
	return value
}

func edited(value any, path Path, edit Edit) any {
	if len(path) == 0 {
		return edit.Value
	}
	remove := edit.Remove && len(path) == 1
	if key, ok := path[0].(string); ok {
		old, _ := value.(Map)
		object := make(Map, len(old)+1)
		maps.Copy(object, old)
		if remove {
			delete(object, key)
		} else {
			object[key] = edited(old[key], path[1:], edit)
		}
		return object
	}
	old, _ := value.([]any)
	list, index := slices.Clone(old), path[0].(int)
	switch {
	case remove:
		return slices.Delete(list, index, index+1)
	case index >= len(list):
		return append(list, edited(nil, path[1:], edit))
	}
	list[index] = edited(list[index], path[1:], edit)
	return list
}

func find(value any, path Path) (any, bool) {
	for _, step := range path {
		found := false
		if key, ok := step.(string); ok {
			object, _ := value.(Map)
			value, found = object[key]
		} else if list, _ := value.([]any); step.(int) < len(list) {
			value, found = list[step.(int)], true
		}
		if !found {
			return nil, false
		}
	}
	return value, true
}

// Has reports whether the path leads to a value, which may be null.
func Has(value any, path ...any) bool { _, found := find(value, path); return found }

// At returns the value at the path, or nil.
func At(value any, path ...any) any { value, _ = find(value, path); return value }

// String returns the string at the path, or "".
func String(value any, path ...any) string { text, _ := At(value, path...).(string); return text }

// List returns the list at the path, or nil.
func List(value any, path ...any) []any { list, _ := At(value, path...).([]any); return list }

// Keys returns the sorted keys of a map.
func Keys[V any](object map[string]V) []string { return slices.Sorted(maps.Keys(object)) }

// Int makes a JSON number.
func Int(number int64) json.Number { return json.Number(strconv.FormatInt(number, 10)) }

// Text writes canonical JSON: sorted keys, no spaces.
func Text(value any) string {
	var text strings.Builder
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(value); err != nil {
		panic(fmt.Sprintf("%v is not JSON: %v", value, err))
	}
	return strings.TrimSuffix(text.String(), "\n")
}

// Decode reads JSON, and keeps numbers as they are written.
func Decode(text []byte, into any) error {
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	return decoder.Decode(into)
}

// Literal reads JSON that is written in the program.
func Literal(text string) (value any) {
	if err := Decode([]byte(text), &value); err != nil {
		panic(fmt.Sprintf("%s: %v", text, err))
	}
	return value
}

// Differences calls `visit` for each deepest path at which two trees differ. A missing value is
// reported as Absent.
func Differences(path Path, a, b any, visit func(path Path, a, b any)) {
	mapA, isMapA := a.(Map)
	mapB, isMapB := b.(Map)
	listA, isListA := a.([]any)
	listB, isListB := b.([]any)
	switch {
	case isMapA && isMapB:
		for _, key := range Keys(mapA) {
			other, found := mapB[key]
			if !found {
				other = Absent
			}
			Differences(path.With(key), mapA[key], other, visit)
		}
		for _, key := range Keys(mapB) {
			if _, found := mapA[key]; !found {
				visit(path.With(key), Absent, mapB[key])
			}
		}
	case isListA && isListB && len(listA) == len(listB):
		for i := range listA {
			Differences(path.With(i), listA[i], listB[i], visit)
		}
	case isMapA || isListA || isMapB || isListB || a != b:
		visit(path, a, b)
	}
}

// Absent stands for a missing value in differences.
const Absent = "<absent>"
