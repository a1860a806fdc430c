package protobuf

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strings"
	"time"

	"mainstay.dev/tests/interop/judge/tables"
	"mainstay.dev/tests/interop/judge/tree"
)

// Record is one value on the wire.
type Record struct {
	Integer uint64
	Bytes   []byte
}

// Decode reads an object as a Go client sees it: an empty field that is not a pointer is the same
// as a missing one.
func (c *Codec) Decode(encoded []byte) (object any, err error) {
	defer recovered(&err)
	rest, found := bytes.CutPrefix(encoded, []byte(magic))
	if !found {
		return nil, errors.New("the prefix of Kubernetes' protobuf is missing")
	}
	envelope := must(Split(rest))
	meta := must(Split(last(envelope[1]).Bytes))
	apiVersion, kind := string(last(meta[1]).Bytes), string(last(meta[2]).Bytes)
	typeName := c.Tables.Kinds[apiVersion+"/"+kind]
	if kind == "Status" {
		typeName = "meta.v1.Status"
	} else if typeName == "" {
		return nil, fmt.Errorf("%s/%s is not a built-in kind", apiVersion, kind)
	}
	result := c.value(typeName, last(envelope[2])).(tree.Map)
	result["apiVersion"], result["kind"] = apiVersion, kind
	return result, nil
}

func (c *Codec) value(typeName string, record Record) any {
	switch typeName {
	case "string":
		return string(record.Bytes)
	case "bytes":
		return base64.StdEncoding.EncodeToString(record.Bytes)
	case "bool":
		return record.Integer != 0
	case "int32", "int64":
		return tree.Int(int64(record.Integer))
	case "float64":
		return json.Number(fmt.Sprint(math.Float64frombits(record.Integer)))
	}
	records := must(Split(record.Bytes))
	switch typeName {
	case tables.Quantity:
		return string(last(records[1]).Bytes)
	case tables.IntOrString:
		if last(records[1]).Integer == 1 {
			return string(last(records[3]).Bytes)
		}
		return tree.Int(int64(last(records[2]).Integer))
	case tables.Time, tables.MicroTime:
		if len(records) == 0 {
			return nil
		}
		return time.Unix(int64(last(records[1]).Integer), int64(last(records[2]).Integer)).UTC().Format(time.RFC3339Nano)
	case "runtime.RawExtension", "apiextensions.v1.JSON", "meta.v1.FieldsV1":
		var value any
		if raw := last(records[1]).Bytes; len(raw) > 0 && tree.Decode(raw, &value) != nil {
			return base64.StdEncoding.EncodeToString(raw)
		}
		return value
	}
	if strings.HasPrefix(typeName, "[]") {
		return c.repeated(typeName, records[1])
	}
	object := tree.Map{}
	for _, f := range c.Tables.Structs[typeName] {
		own := records[f.Number]
		delete(records, f.Number)
		if own == nil {
			continue
		}
		value := c.repeated(f.Type, own)
		inner, isMap := value.(tree.Map)
		switch {
		case f.Name == tables.Inline && isMap:
			for key, child := range inner {
				object[key] = child
			}
		case f.Pointer || !(value == nil || value == "" || value == false || value == json.Number("0") || isMap && len(inner) == 0):
			object[f.Name] = value
		}
	}
	for number := range records {
		object[fmt.Sprint("unknown field ", number)] = true
	}
	return object
}

// repeated reads all records of one field.
func (c *Codec) repeated(typeName string, records []Record) any {
	element := tables.Element(typeName)
	if element == "" {
		return c.value(typeName, last(records))
	}
	if strings.HasPrefix(typeName, "[]") {
		list := []any{}
		for _, record := range records {
			list = append(list, c.value(element, record))
		}
		return list
	}
	object := tree.Map{}
	for _, record := range records {
		entry := must(Split(record.Bytes))
		object[string(last(entry[1]).Bytes)] = c.value(element, last(entry[2]))
	}
	return object
}

// Split returns a message's records by field number.
func Split(message []byte) (map[int][]Record, error) {
	records := map[int][]Record{}
	for len(message) > 0 {
		tag, size := binary.Uvarint(message)
		if size <= 0 {
			return nil, errors.New("a tag is cut off")
		}
		message = message[size:]
		var record Record
		record.Integer, size = binary.Uvarint(message)
		switch wire := tag & 7; {
		case wire == 1 && len(message) >= 8:
			record.Integer, size = binary.LittleEndian.Uint64(message), 8
		case wire == 2 && size > 0 && record.Integer <= uint64(len(message)-size):
			record.Bytes = message[size:][:record.Integer]
			size += len(record.Bytes)
		case wire != 0 || size <= 0:
			return nil, fmt.Errorf("field %d is cut off, or has the wire type %d", tag>>3, wire)
		}
		records[int(tag>>3)] = append(records[int(tag>>3)], record)
		message = message[size:]
	}
	return records, nil
}

func last(records []Record) Record {
	if records == nil {
		return Record{}
	}
	return records[len(records)-1]
}
