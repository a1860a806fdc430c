package cases

import (
	"strings"

	"mainstay.dev/tests/interop/judge/tables"
	"mainstay.dev/tests/interop/judge/tree"
)

// site is a place for a mistake: a value of an object, or a field that the object could have.
type site struct {
	path tree.Path
	// general is the path without list indexes and map keys.
	general string
	// field is `type.field`, with `[]` after it for an item of a list or a value of a map.
	field string
	// name is the last field's name.
	name, typeName string
	value          any
	present        bool
}

// sites lists the sites of an object of the given type.
func sites(t *tables.Tables, typeName string, object any) []*site {
	var found []*site
	var visit func(s *site)
	visit = func(s *site) {
		if len(s.path) > 0 {
			found = append(found, s)
		}
		item := func(step, value any, typeName string) {
			visit(&site{s.path.With(step), s.general + "[]", s.field + "[]", s.name, typeName, value, true})
		}
		switch value := s.value.(type) {
		case []any:
			for i := range value {
				item(i, value[i], tables.Element(s.typeName))
			}
		case tree.Map:
			fields := t.Fields(s.typeName)
			for _, f := range fields {
				child, present := value[f.Name]
				general := strings.TrimPrefix(s.general+"."+f.Name, ".")
				visit(&site{s.path.With(f.Name), general, f.Owner + "." + f.Name, f.Name, f.Type, child, present})
			}
			if fields == nil {
				for _, key := range tree.Keys(value) {
					item(key, value[key], tables.Element(s.typeName))
				}
			}
		}
	}
	visit(&site{typeName: typeName, value: object, present: true})
	return found
}

// under reports whether the site is at or below a general path.
func (s *site) under(general string) bool {
	rest, found := strings.CutPrefix(s.general, general)
	return found && (rest == "" || rest[0] == '.' || rest[0] == '[')
}
