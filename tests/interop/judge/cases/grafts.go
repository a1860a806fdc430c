package cases

import (
	"fmt"
	"slices"

	"mainstay.dev/tests/interop/judge/tree"
)

// grafts returns further examples of a kind. Each contains a part taken from another example, often of
// another kind, and mistakes are introduced only in that part. The result need not be valid.
func (c *Corpus) grafts(examples []*example, selection Selection) (grafts []*example) {
	for _, e := range examples {
		free := slices.DeleteFunc(slices.Clone(e.sites), func(s *site) bool {
			return s.present || s.under("metadata") || s.under("status") || s.under("spec.ephemeralContainers") || c.donors[s.field] == nil || isScalar(c.donors[s.field][0])
		})
		if e.kind == CustomKind || e.subresource != "" || !e.resource.Has("get") {
			continue
		}
		for i := range min(len(free)/4, 4) {
			random := selection.random(e.kind, e.source, "graft", i)
			at, graft := pick(random, free), *e
			graft.source, graft.grafted = fmt.Sprint(e.source, "+", at.name), true
			graft.object = tree.Edited(e.object, set(pick(random, c.donors[at.field]), at.path...))
			graft.sites = slices.DeleteFunc(sites(c.tables, c.tables.Kinds[e.kind], graft.object), func(s *site) bool {
				return len(s.path) <= len(at.path) || !slices.Equal(s.path[:len(at.path)], at.path)
			})
			grafts = append(grafts, &graft)
		}
	}
	return grafts
}

// reversed returns the case that writes an example with the edits, and then changes it back. This tests
// updates from states that no example has. The result is nil if the edits cannot be stored.
func (p *phase) reversed(e *example, edits []tree.Edit) *Suite {
	first := p.request
	if p.name == "update" {
		first = e.harmless().create()
	}
	first.Edits = slices.Concat(first.Edits, edits)
	if p.request.From != e.path() || !storable(e, first) || slices.ContainsFunc(edits, func(edit tree.Edit) bool { return len(edit.Path) < 2 }) {
		return nil
	}
	back := Request{Method: "PUT", Path: p.request.Path, From: e.path(), Query: dryRun}
	for _, edit := range edits {
		// An edit may have moved the items of a list, so the whole list is restored.
		path := edit.Path
		if _, isIndex := path[len(path)-1].(int); isIndex {
			path = path[:len(path)-1]
		}
		back.Edits = append(back.Edits, tree.Edit{Path: path, Value: tree.At(e.object, path...), Remove: !tree.Has(e.object, path...)})
	}
	requests := []Request{first, back}
	if p.name != "update" {
		requests = slices.Concat(p.setup, requests)
	}
	return &Suite{Resource: e.shared(), Cases: []*Case{{Kind: e.kind, Phase: p.name, Source: e.source, Requests: requests}}}
}
