package cases

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"mainstay.dev/tests/interop/judge/tables"
	"mainstay.dev/tests/interop/judge/tree"
)

// mistake is a type of change at a site, in one or more variants.
type mistake struct {
	name string
	// weight is how often the type is chosen, relative to the others.
	weight   float64
	variants int
	edits    func(variant int) []tree.Edit
}

// mistakes lists what can be done at a site.
func (c *Corpus) mistakes(s *site) []mistake {
	var list []mistake
	add := func(weight float64, p pool) {
		if len(p.values) > 0 {
			list = append(list, mistake{p.mistake, weight, len(p.values), func(i int) []tree.Edit { return []tree.Edit{set(p.values[i], s.path...)} }})
		}
	}
	one := func(weight float64, name string, values ...any) { add(weight, pool{name, values}) }
	if p, found := metadata[s.name]; found && strings.HasPrefix(s.field, "meta.v1.ObjectMeta.") && !strings.HasSuffix(s.field, "]") {
		add(0.6, p)
		if !s.present {
			return list
		}
	}
	if s.typeName == "string" {
		one(1.5, "enum", c.tables.Enums[strings.TrimSuffix(s.field, "[]")]...)
		if c.vocabularies[s.field] == nil {
			words := vocabulary(s.field)
			c.vocabularies[s.field] = &words
		}
		add(min(float64(len(c.vocabularies[s.field].values))/3, 3), *c.vocabularies[s.field])
	}
	if !s.present {
		one(1.5, "added", c.donors[s.field]...)
		one(0.4, "added empty", c.zero(s.typeName))
		if c.donors[s.field] == nil {
			one(1.5, "added from the type", c.filled(s.typeName, 2), c.filled(s.typeName, 1))
		}
		for _, p := range scalarPools[s.typeName] {
			add(0.3, p)
		}
		if s.typeName == "string" {
			add(0.3, names)
		}
		return list
	}
	list = append(list, mistake{"removed", 2, 1, func(int) []tree.Edit { return []tree.Edit{remove(s.path...)} }})
	one(0.25, "null", nil)
	one(0.1, "wrong type", wrongTypes(s.value)...)
	one(1.5, "from another example", c.donors[s.field]...)
	pools := scalarPools[s.typeName]
	switch value := s.value.(type) {
	case string:
		if pools != nil {
			break
		}
		one(1.2, "empty", "")
		one(0.7, "wrong case", otherCases(value)...)
		one(0.5, "altered", value+"x", value+" ", " "+value, value+"-", value+".", value+"/", value[:len(value)/2]+"_")
		add(2, names)
		add(0.8, lengths)
		for _, shape := range shapes {
			if shape.name.MatchString(s.name) || shape.value != nil && shape.value.MatchString(value) {
				add(2, shape.pool)
			}
		}
	case json.Number:
		if number, err := value.Int64(); err == nil {
			one(1, "off by one", tree.Int(number+1), tree.Int(number-1))
		}
		if pools == nil {
			pools = []pool{integers, fractions}
		}
	case bool:
		one(1.5, "flipped", !value)
		pools = nil
	case []any:
		one(1, "empty", []any{})
		list = append(list, c.listMistakes(s, value)...)
	case tree.Map:
		one(1, "empty", tree.Map{})
		list = append(list, c.mapMistakes(s, value)...)
	}
	for _, p := range pools {
		add(4/float64(len(pools)), p)
	}
	return list
}

// sizes are just past the limits that lists and maps commonly have.
var sizes = []int{3, 5, 9, 17, 21, 33, 65, 101, 129, 257}

func (c *Corpus) listMistakes(s *site, items []any) []mistake {
	appended := func(item any) []tree.Edit { return []tree.Edit{set(item, s.path.With(len(items))...)} }
	donors := c.donors[s.field+"[]"]
	list := []mistake{
		{"empty item", 0.5, 1, func(int) []tree.Edit { return appended(c.zero(tables.Element(s.typeName))) }},
		{"item from another example", 1.5, len(donors), func(i int) []tree.Edit { return appended(donors[i]) }},
		{"duplicate", 1.5, len(items), func(i int) []tree.Edit { return appended(items[i]) }},
		{"duplicate but for the name", 0.7, len(items), func(i int) []tree.Edit { return appended(numbered(items[i], 2)) }},
	}
	if len(items) > 1 {
		list = append(list, mistake{"reordered", 0.4, 1, func(int) []tree.Edit {
			return []tree.Edit{set(items[1], s.path.With(0)...), set(items[0], s.path.With(1)...)}
		}})
	}
	if len(items) > 0 && len(tree.Text(items[0])) < 400 {
		list = append(list, mistake{"many items", 0.4, len(sizes), func(i int) []tree.Edit {
			many := make([]any, sizes[i])
			for n := range many {
				many[n] = numbered(items[0], n)
			}
			return []tree.Edit{set(many, s.path...)}
		}})
	}
	return list
}

func (c *Corpus) mapMistakes(s *site, object tree.Map) []mistake {
	if c.tables.Fields(s.typeName) != nil {
		names := tree.Keys(object)
		return []mistake{
			{"unknown field", 0.1, 1, func(int) []tree.Edit { return []tree.Edit{set("x", s.path.With("unknownField")...)} }},
			{"field in the wrong case", 0.1, len(names), func(i int) []tree.Edit {
				return []tree.Edit{remove(s.path.With(names[i])...), set(object[names[i]], s.path.With(strings.ToUpper(names[i]))...)}
			}},
		}
	}
	if len(object) == 0 {
		return nil
	}
	value := object[tree.Keys(object)[0]]
	keyed := func(p pool) mistake {
		return mistake{p.mistake, 2.5, len(p.values), func(i int) []tree.Edit { return []tree.Edit{set(value, s.path.With(p.values[i])...)} }}
	}
	list := []mistake{keyed(keys), {"many keys", 0.2, len(sizes), func(i int) []tree.Edit {
		many := tree.Map{}
		for n := range sizes[i] {
			many[fmt.Sprint("k", n)] = value
		}
		return []tree.Edit{set(many, s.path...)}
	}}}
	if tables.Element(s.typeName) == tables.Quantity {
		list = append(list, keyed(resourceNames))
	}
	if strings.HasSuffix(s.field, "ObjectMeta.annotations") || strings.HasSuffix(s.field, "ObjectMeta.labels") {
		list[0].weight = 1
	}
	return list
}

// numbered returns a copy of a list item, with the number appended to its name.
func numbered(item any, number int) any {
	if text, ok := item.(string); ok {
		return fmt.Sprint(text, number)
	}
	for _, key := range []string{"name", "type", "key"} {
		if name := tree.String(item, key); name != "" {
			return tree.Edited(item, set(fmt.Sprint(name, number), key))
		}
	}
	return item
}

func otherCases(text string) (others []any) {
	for _, other := range []string{strings.ToLower(text), strings.ToUpper(text)} {
		if other != text {
			others = append(others, other)
		}
	}
	return others
}

func wrongTypes(value any) []any {
	switch value.(type) {
	case string:
		return []any{tree.Int(1), true, []any{value}}
	case json.Number:
		return []any{"1", json.Number("1.5"), true}
	case []any:
		return []any{"text", tree.Map{}}
	}
	return []any{"true", []any{}}
}

// zero returns the empty value of a type.
func (c *Corpus) zero(typeName string) any {
	switch {
	case strings.HasPrefix(typeName, "[]"):
		return []any{}
	case tables.Element(typeName) != "" || c.tables.Fields(typeName) != nil:
		return tree.Map{}
	case typeName == "bool":
		return false
	case strings.HasPrefix(typeName, "int") || typeName == "float64" || typeName == tables.Quantity || typeName == tables.IntOrString:
		return tree.Int(0)
	case typeName == tables.Time || typeName == tables.MicroTime:
		return nil
	}
	return ""
}

// filled returns a value of a type, with structs filled to the given depth.
func (c *Corpus) filled(typeName string, depth int) any {
	if element := tables.Element(typeName); strings.HasPrefix(typeName, "[]") {
		return []any{c.filled(element, depth)}
	} else if element != "" {
		return tree.Map{"key": c.filled(element, depth)}
	}
	if fields := c.tables.Fields(typeName); fields != nil {
		object := tree.Map{}
		for _, f := range fields {
			if donors := c.donors[f.Owner+"."+f.Name]; depth > 1 && donors != nil {
				object[f.Name] = donors[0]
			} else if depth > 1 || depth == 1 && !f.Pointer && tables.Element(f.Type) == "" {
				object[f.Name] = c.filled(f.Type, depth-1)
			}
		}
		return object
	}
	switch typeName {
	case "bool":
		return true
	case "string":
		return "value"
	case "bytes":
		return "YQ=="
	case tables.Time, tables.MicroTime:
		return "2020-01-01T00:00:00.000000Z"
	case "runtime.RawExtension":
		return tree.Map{"a": "b"}
	}
	return tree.Int(1)
}

// relatedMistakes lists the mistakes at a site that involve other parts of the example.
func (c *Corpus) relatedMistakes(e *example, s *site) (list []mistake) {
	if s.typeName == "meta.v1.ObjectMeta" {
		list = append(list, wellKnownMistake(e.resource.Kind, s))
	}
	if len(s.path) < 2 {
		return list
	}
	parent := s.path[:len(s.path)-1]
	if siblings, ok := tree.At(e.object, parent...).(tree.Map); ok && !s.present {
		// Another branch of a union takes the place of a field.
		donors, names := c.donors[s.field], tree.Keys(siblings)
		return append(list, mistake{"added in place of another", 0.6, min(len(donors), 3) * len(names), func(i int) []tree.Edit {
			return []tree.Edit{remove(parent.With(names[i%len(names)])...), set(donors[i/len(names)], s.path...)}
		}})
	}
	switch s.value.(type) {
	case string, json.Number:
	default:
		return list
	}
	var nearby []any
	var equal []tree.Path
	for _, other := range e.sites {
		if other.typeName != s.typeName || !other.present || other == s || !isScalar(other.value) {
			continue
		}
		if other.value == s.value && other.general != "metadata.name" {
			equal = append(equal, other.path)
		} else if other.general == s.general || len(other.path) == len(s.path) && slices.Equal(other.path[:len(parent)], parent) {
			nearby = append(nearby, other.value)
		}
	}
	list = append(list, mistake{"same as a neighbour", 1, len(nearby), func(i int) []tree.Edit { return []tree.Edit{set(nearby[i], s.path...)} }})
	if s.typeName == "string" && equal != nil {
		// Change a name and all references to it together, so that they still match.
		list = append(list, mistake{"name, everywhere", 0.7, len(names.values), func(i int) []tree.Edit {
			var edits []tree.Edit
			for _, path := range equal {
				edits = append(edits, set(names.values[i], path...))
			}
			return append(edits, set(names.values[i], s.path...))
		}})
	}
	return list
}

func isScalar(value any) bool {
	switch value.(type) {
	case tree.Map, []any:
		return false
	}
	return true
}
