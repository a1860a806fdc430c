package cases

import (
	"fmt"
	"math/rand/v2"

	"mainstay.dev/tests/interop/judge/tables"
	"mainstay.dev/tests/interop/judge/tree"
)

// shape is a generated schema, with a way to make values that it allows.
type shape struct {
	schema   tree.Map
	typeName string
	value    func() any
}

// leaves are schemas that are not generated, each with its type and with valid values.
var leaves = [][3]string{
	{`{"type":"string"}`, "string", `["text","other",""]`},
	{`{"type":"string","minLength":2,"maxLength":5}`, "string", `["ab","abcde","ééééé"]`},
	{`{"type":"string","pattern":"^[a-z]+(-[a-z0-9]+)*$"}`, "string", `["a","web-1"]`},
	{`{"type":"string","enum":["Fast","Slow"]}`, "string", `["Fast","Slow"]`},
	{`{"type":"string","format":"date-time"}`, tables.Time, `["2020-01-01T00:00:00Z","2021-02-03T04:05:06.7+01:00"]`},
	{`{"type":"string","format":"date"}`, tables.Time, `["2020-01-01","2024-02-29"]`},
	{`{"type":"string","format":"byte"}`, "bytes", `["YQ==","YWJj"]`},
	{`{"type":"string","format":"duration"}`, "string", `["1h","90s"]`},
	{`{"type":"string","format":"ipv4"}`, "string", `["192.0.2.1","198.51.100.7"]`},
	{`{"type":"string","format":"ipv6"}`, "string", `["2001:db8::1","::1"]`},
	{`{"type":"string","format":"cidr"}`, "string", `["192.0.2.0/24","2001:db8::/64"]`},
	{`{"type":"string","format":"hostname"}`, "string", `["a.example.com","b.example.org"]`},
	{`{"type":"string","format":"uri"}`, "string", `["https://a.invalid/x","/path"]`},
	{`{"type":"string","format":"email"}`, "string", `["a@example.com","b.c@example.org"]`},
	{`{"type":"string","format":"mac"}`, "string", `["02:00:00:00:00:01","02-00-00-00-00-02"]`},
	{`{"type":"string","format":"uuid"}`, "string", `["11111111-2222-4333-8444-555555555555","AAAAAAAA-2222-3333-4444-555555555555"]`},
	{`{"type":"string","format":"uuid4"}`, "string", `["11111111-2222-4333-8444-555555555555"]`},
	{`{"type":"string","format":"hexcolor"}`, "string", `["#ff0000","#0f0"]`},
	{`{"type":"string","format":"k8s-short-name"}`, "string", `["a","web-1"]`},
	{`{"type":"string","format":"k8s-long-name"}`, "string", `["a.b","web-1"]`},
	{`{"type":"string","format":"unheard-of"}`, "string", `["a","b"]`},
	{`{"type":"string","not":{"enum":["other","UPPER"]}}`, "string", `["a","b"]`},
	{`{"type":"string","anyOf":[{"format":"ipv4"},{"format":"ipv6"}]}`, "string", `["192.0.2.1","2001:db8::1"]`},
	{`{"type":"string","allOf":[{"minLength":1},{"maxLength":3}]}`, "string", `["a","abc"]`},
	{`{"type":"string","maxLength":64,"x-kubernetes-validations":[{"rule":"self.startsWith('a')"}]}`, "string", `["a","abc"]`},
	{`{"type":"string","maxLength":64,"x-kubernetes-validations":[{"rule":"self.size() < 4","messageExpression":"'too long: ' + self","reason":"FieldValueForbidden"}]}`, "string", `["a","abc"]`},
	{`{"type":"string","maxLength":64,"x-kubernetes-validations":[{"rule":"isIP(self) && ip(self).family() == 4","message":"must be IPv4"}]}`, "string", `["192.0.2.1","192.0.2.2"]`},
	{`{"type":"string","maxLength":64,"x-kubernetes-validations":[{"rule":"quantity(self).isLessThan(quantity('1Gi'))"}]}`, tables.Quantity, `["1Mi","100m"]`},
	{`{"type":"string","maxLength":64,"x-kubernetes-validations":[{"rule":"!format.dns1123Label().validate(self).hasValue()"}]}`, "string", `["a","web-1"]`},
	{`{"type":"integer"}`, "int64", `[0,7,-3]`},
	{`{"type":"integer","format":"int32"}`, "int64", `[0,7]`},
	{`{"type":"integer","minimum":1,"maximum":100}`, "int64", `[1,100]`},
	{`{"type":"integer","minimum":0,"exclusiveMinimum":true,"maximum":10,"exclusiveMaximum":true}`, "int64", `[1,9]`},
	{`{"type":"integer","multipleOf":5}`, "int64", `[5,100]`},
	{`{"type":"integer","enum":[1,2]}`, "int64", `[1,2]`},
	{`{"type":"integer","oneOf":[{"minimum":100},{"multipleOf":2}]}`, "int64", `[2,101]`},
	{`{"type":"integer","x-kubernetes-validations":[{"rule":"100 / self > 1"}]}`, "int64", `[1,10]`},
	{`{"type":"number"}`, "float64", `[1,0.5]`},
	{`{"type":"number","minimum":0.25,"maximum":1,"multipleOf":0.25}`, "float64", `[0.25,0.75]`},
	{`{"type":"boolean"}`, "bool", `[true,false]`},
	{`{"x-kubernetes-int-or-string":true}`, tables.IntOrString, `[1,"50%"]`},
	{`{"x-kubernetes-int-or-string":true,"anyOf":[{"type":"integer"},{"type":"string"}],"pattern":"^[0-9]+%$"}`, tables.IntOrString, `[1,"50%"]`},
	{`{"x-kubernetes-preserve-unknown-fields":true}`, "runtime.RawExtension", `[{"a":{"b":[1,null]}},"text",[1]]`},
	{`{"type":"object","x-kubernetes-preserve-unknown-fields":true}`, "runtime.RawExtension", `[{"a":{"b":1}},{"c":[{"d":true}]}]`},
	{`{"type":"object","x-kubernetes-preserve-unknown-fields":true,"x-kubernetes-embedded-resource":true}`, "core.v1.ConfigMap",
		`[{"apiVersion":"v1","kind":"ConfigMap","metadata":{"name":"a","labels":{"a":"b"}},"data":{"a":"b"}},{"apiVersion":"example.com/v1","kind":"Other"}]`},
	{`{"type":"array","items":{"type":"string"},"x-kubernetes-list-type":"set"}`, "[]string", `[["a","b"],["c"],["b","c","a"]]`},
	{`{"type":"array","items":{"type":"integer"},"maxItems":8,"x-kubernetes-validations":[{"rule":"self.all(n, n > 0) && self.isSorted()"}]}`, "[]int64", `[[1,2],[3]]`},
}

// designer generates the schemas of one CRD, and declares their structs in the tables.
type designer struct {
	tables *tables.Tables
	random *rand.Rand
	kind   string
	count  int
}

// shape returns a schema. Rules may refer to the old value only where `correlated` holds: not below a
// list without keys. Below any list or map, rules would quickly exceed the CEL cost limit.
func (d *designer) shape(depth int, correlated bool) shape {
	switch choice := d.random.IntN(12); {
	case depth == 0 || choice > 5:
		return d.leaf(correlated)
	case choice < 3:
		return d.object(depth-1, 2+d.random.IntN(3), correlated)
	case choice == 3:
		item := d.shape(min(depth-1, 1), false)
		schema := tree.Map{"type": "array", "items": item.schema, "maxItems": tree.Int(4), "minItems": tree.Int(d.random.Int64N(2))}
		return shape{schema, "[]" + item.typeName, func() any { return []any{item.value(), item.value()}[:1+d.random.IntN(2)] }}
	case choice == 4:
		return d.keyedList(depth-1, correlated)
	}
	value := d.shape(min(depth-1, 1), correlated)
	schema := tree.Map{"type": "object", "additionalProperties": value.schema, "maxProperties": tree.Int(3)}
	if d.random.IntN(3) == 0 {
		schema["x-kubernetes-map-type"], schema["minProperties"] = "atomic", tree.Int(1)
	}
	return shape{schema, "map[string]" + value.typeName, func() any { return tree.Map{"a": value.value(), pick(d.random, []string{"b", "c.d"}): value.value()} }}
}

func (d *designer) leaf(correlated bool) shape {
	leaf := pick(d.random, leaves)
	schema, values := tree.Literal(leaf[0]).(tree.Map), tree.Literal(leaf[2]).([]any)
	if correlated && schema["type"] == "integer" && d.random.IntN(2) == 0 {
		schema["x-kubernetes-validations"] = tree.Literal(pick(d.random, []string{
			`[{"rule":"self == oldSelf","message":"is immutable"}]`, `[{"rule":"self >= oldSelf"}]`, `[{"rule":"self >= oldSelf.orValue(-3)","optionalOldSelf":true}]`,
		}))
	}
	return shape{schema, leaf[1], func() any { return pick(d.random, values) }}
}

// object returns a struct with the given fields, and with `count` generated ones.
func (d *designer) object(depth, count int, correlated bool, given ...namedShape) shape {
	d.count++
	typeName := fmt.Sprintf("judge.v1.%s%d", d.kind, d.count)
	properties, required, optional := tree.Map{}, []any{}, []string{}
	all := given
	for i := range count {
		child, name := d.shape(depth, correlated), fmt.Sprint("f", i)
		switch choice := d.random.IntN(8); {
		case choice < 2:
			required = append(required, name)
		case choice < 4:
			child.schema["default"] = child.value()
		case choice == 4 && child.schema["type"] != nil:
			child.schema["nullable"] = true
		default:
			optional = append(optional, name)
		}
		all = append(all, namedShape{name, child})
	}
	var fields []tables.Field
	for _, f := range all {
		properties[f.name] = f.schema
		fields = append(fields, tables.Field{Owner: typeName, Name: f.name, Type: f.typeName})
	}
	d.tables.Declare(typeName, fields)
	schema := tree.Map{"type": "object", "properties": properties, "required": required}
	excluded := ""
	switch choice := d.random.IntN(10); {
	case choice == 0 && given == nil:
		schema["x-kubernetes-map-type"] = "atomic"
	case choice == 1:
		schema["x-kubernetes-preserve-unknown-fields"] = true
	case choice < 5 && len(optional) > 1:
		excluded = optional[1]
		schema["not"] = tree.Map{"required": []any{optional[0], excluded}}
	case choice < 8 && len(optional) > 0 && tree.Has(properties, optional[0], "type"):
		rule := tree.Map{"rule": "has(self." + optional[0] + ")", "fieldPath": "." + optional[0], "reason": "FieldValueRequired", "message": "must be set"}
		schema["x-kubernetes-validations"] = []any{rule}
	}
	return shape{schema, typeName, func() any {
		object := tree.Map{}
		for _, f := range all {
			if f.name != excluded && (f.schema["default"] == nil || d.random.IntN(2) == 0) {
				object[f.name] = f.value()
			}
		}
		return object
	}}
}

type namedShape struct {
	name string
	shape
}

func fixed(name, schema, typeName string, value any) namedShape {
	return namedShape{name, shape{tree.Literal(schema).(tree.Map), typeName, func() any { return value }}}
}

func (d *designer) keyedList(depth int, correlated bool) shape {
	keys := []any{"name", "port"}[:1+d.random.IntN(2)]
	item := d.object(min(depth, 1), 2, correlated, fixed("name", `{"type":"string"}`, "string", "a"), fixed("port", `{"type":"integer","default":80}`, "int64", tree.Int(81)))
	item.schema["required"] = append(item.schema["required"].([]any), "name")
	schema := tree.Map{"type": "array", "items": item.schema, "maxItems": tree.Int(4), "x-kubernetes-list-type": "map", "x-kubernetes-list-map-keys": keys}
	return shape{schema, "[]" + item.typeName, func() any {
		return []any{item.value(), tree.Edited(item.value(), set(pick(d.random, []string{"b", "c"}), "name"))}
	}}
}
