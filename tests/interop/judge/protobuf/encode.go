// Package protobuf converts between JSON trees and Kubernetes' protobuf. It shares no code with
// Mainstay's codec. Both servers get the same bytes, and their replies are read in the same way.
package protobuf

import (
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"mainstay.dev/tests/interop/judge/tables"
	"mainstay.dev/tests/interop/judge/tree"
)

const magic = "k8s\x00"

// Codec knows the built-in kinds.
type Codec struct{ Tables *tables.Tables }

// mismatch is the panic for a value that does not fit its type.
type mismatch struct{ error }

func recovered(err *error) {
	if failure := recover(); failure != nil {
		m, ok := failure.(mismatch)
		if !ok {
			panic(failure)
		}
		*err = m.error
	}
}

// as converts a value; null is the type's zero.
func as[T any](value any) T {
	converted, ok := value.(T)
	if !ok && value != nil {
		panic(mismatch{fmt.Errorf("%v is not a %T", value, converted)})
	}
	return converted
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(mismatch{err})
	}
	return value
}

// Encode writes an object as Go's clients do: a field that is not a pointer is sent even if it is
// empty. It fails for values that protobuf cannot express.
func (c *Codec) Encode(object any) (encoded []byte, err error) {
	defer recovered(&err)
	apiVersion, kind := tree.String(object, "apiVersion"), tree.String(object, "kind")
	typeName := c.Tables.Kinds[apiVersion+"/"+kind]
	if typeName == "" {
		return nil, fmt.Errorf("%s/%s is not a built-in kind", apiVersion, kind)
	}
	envelope := delimited([]byte(magic), 1, delimited(delimited(nil, 1, []byte(apiVersion)), 2, []byte(kind)))
	return delimited(envelope, 2, c.message(typeName, object)), nil
}

func (c *Codec) message(typeName string, value any) (out []byte) {
	switch typeName {
	case tables.Quantity:
		if value == nil {
			value = "0"
		} else if _, ok := value.(json.Number); !ok {
			as[string](value)
		}
		return delimited(nil, 1, fmt.Append(nil, value))
	case tables.IntOrString:
		if text, ok := value.(string); ok {
			return delimited(varint(varint(nil, 1, 1), 2, 0), 3, []byte(text))
		}
		return delimited(c.field(varint(nil, 1, 0), 2, "int32", value), 3, nil)
	case tables.Time, tables.MicroTime:
		if value == nil {
			return nil
		}
		moment := must(time.Parse(time.RFC3339, as[string](value)))
		if typeName == tables.Time {
			moment = moment.Truncate(time.Second)
		}
		return varint(varint(nil, 1, moment.Unix()), 2, int64(moment.Nanosecond()))
	case "runtime.RawExtension", "apiextensions.v1.JSON", "meta.v1.FieldsV1":
		if value == nil {
			return nil
		}
		return delimited(nil, 1, []byte(tree.Text(value)))
	}
	if element, found := strings.CutPrefix(typeName, "[]"); found {
		return c.field(nil, 1, "[]"+element, value)
	}
	fields := slices.SortedFunc(slices.Values(c.Tables.Structs[typeName]), func(a, b tables.Field) int { return a.Number - b.Number })
	if strings.HasPrefix(typeName, "apiextensions.v1.JSONSchemaPropsOr") {
		_, isSchema := value.(tree.Map)
		for _, f := range fields {
			if f.Pointer == isSchema {
				out = c.field(out, f.Number, f.Type, value)
			} else if f.Type == "bool" {
				out = varint(out, f.Number, 1)
			}
		}
		return out
	}
	object := as[tree.Map](value)
	for _, f := range fields {
		switch child := object[f.Name]; {
		case f.Number == 0:
		case f.Name == tables.Inline:
			out = c.field(out, f.Number, f.Type, value)
		case child != nil || !f.Pointer && f.Type != "bytes":
			out = c.field(out, f.Number, f.Type, child)
		}
	}
	return out
}

func (c *Codec) field(out []byte, number int, typeName string, value any) []byte {
	if element := tables.Element(typeName); strings.HasPrefix(typeName, "[]") {
		for _, item := range as[[]any](value) {
			out = c.field(out, number, element, item)
		}
		return out
	} else if element != "" {
		object := as[tree.Map](value)
		for _, key := range tree.Keys(object) {
			entry := delimited(nil, 1, []byte(key))
			if strings.HasPrefix(element, "[]") {
				entry = delimited(entry, 2, c.message(element, object[key]))
			} else {
				entry = c.field(entry, 2, element, object[key])
			}
			out = delimited(out, number, entry)
		}
		return out
	}
	switch typeName {
	case "string":
		return delimited(out, number, []byte(as[string](value)))
	case "bytes":
		return delimited(out, number, must(base64.StdEncoding.DecodeString(as[string](value))))
	case "bool":
		if as[bool](value) {
			return varint(out, number, 1)
		}
		return varint(out, number, 0)
	case "int32", "int64":
		if value == nil {
			return varint(out, number, 0)
		}
		integer := must(as[json.Number](value).Int64())
		if typeName == "int32" && integer != int64(int32(integer)) {
			panic(mismatch{fmt.Errorf("%d is not an int32", integer)})
		}
		return varint(out, number, integer)
	case "float64":
		bits := math.Float64bits(must(as[json.Number](value).Float64()))
		return binary.LittleEndian.AppendUint64(binary.AppendUvarint(out, uint64(number<<3|1)), bits)
	}
	return delimited(out, number, c.message(typeName, value))
}

func varint(out []byte, number int, value int64) []byte {
	return binary.AppendUvarint(binary.AppendUvarint(out, uint64(number<<3)), uint64(value))
}

func delimited(out []byte, number int, content []byte) []byte {
	return append(binary.AppendUvarint(binary.AppendUvarint(out, uint64(number<<3|2)), uint64(len(content))), content...)
}
