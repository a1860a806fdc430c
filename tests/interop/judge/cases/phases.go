package cases

import (
	"slices"
	"strings"

	"mainstay.dev/tests/interop/judge/tree"
)

// phase is a way to send an example with a mistake.
type phase struct {
	name  string
	setup []Request
	// request is valid until a mistake's edits are added.
	request Request
	sites   []*site
	// weight says how often a site is chosen in this phase.
	weight func(s *site) float64
}

// phases lists the ways to send an example.
func (c *Corpus) phases(e *example) []*phase {
	always := func(*site) float64 { return 1 }
	if e.subresource != "" {
		return []*phase{{e.subresource, []Request{e.parent()}, e.create(), e.sites, always}}
	}
	if e.grafted {
		return []*phase{{"create", nil, e.create(), e.sites, func(*site) float64 { return 0.15 }}}
	}
	if !e.resource.Has("get") {
		return []*phase{{"create", nil, e.create(), e.sites, always}}
	}
	// weights gives one weight to the sites below a path, and another to the rest.
	weights := func(general string, inside, outside float64) func(*site) float64 {
		return func(s *site) float64 {
			if s.under(general) {
				return inside
			} else if s.under("spec.ephemeralContainers") && len(s.path) > 2 {
				return 0
			}
			return outside
		}
	}
	path, stored := e.path(), e.harmless()
	created := []Request{stored.create()}
	complete := append(created[:1:1], stored.parts()...)
	phases := []*phase{
		{"create", nil, e.create(), e.sites, weights("status", 0, 1)},
		{"update", created, put(path, ""), e.sites, weights("status", 0, 0.35)},
		{"update", complete, put(path, ""), e.sites, weights("status", 0.02, 0.2)},
	}
	for _, part := range e.parts() {
		subresource := part.Path[len(path)+1:]
		general := part.Edits[0].Path.String()
		phases = append(phases,
			&phase{subresource, created, part, e.sites, weights(general, 0.8, 0.01)},
			&phase{subresource, complete, put(path, subresource), e.sites, weights(general, 0.6, 0.02)})
	}
	if status := tree.At(e.object, "status"); status != nil {
		whole := e.create()
		whole.Edits = []tree.Edit{set(status, "status")}
		phases = append(phases, &phase{"create", nil, whole, e.sites, weights("status", 0.1, 0)})
	} else if e.resource.Has("status") {
		phases = append(phases, &phase{"status", created, put(path, "status"), e.sites, weights("status", 0.5, 0.01)})
	}
	if e.resource.Has("finalize") {
		phases = append(phases, &phase{"finalize", created, put(path, "finalize"), e.sites, weights("spec", 1, 0.1)})
	}
	if e.resource.Has("resize") {
		phases = append(phases, &phase{"resize", complete, put(path, "resize"), e.sites, func(s *site) float64 {
			if s.under("spec") && (strings.Contains(s.general, ".resources") || strings.Contains(s.general, ".resizePolicy")) {
				return 1
			}
			return 0.01
		}})
	}
	if e.resource.Has("scale") {
		scale := tree.Literal(`{"metadata":{"name":"x"},"spec":{"replicas":2},"status":{"replicas":0}}`)
		scaleSites := sites(c.tables, c.tables.Kinds["autoscaling/v1/Scale"], scale)
		phases = append(phases, &phase{"scale", created, put(path+"/scale", ""), scaleSites, weights("spec", 1, 0.1)})
	}
	return phases
}

// asPatch returns the phase with a patch in place of its request. A create becomes an apply; an update
// becomes a merge patch with the whole object, unless the edit is a removal, which such a patch cannot
// express.
func (p *phase) asPatch(e *example, edits []tree.Edit) *phase {
	patched := *p
	switch {
	case p.request.Method == "POST":
		patched.request.Method, patched.request.Path, patched.request.Media = "PATCH", e.path(), ApplyPatch
		patched.request = patched.request.with("fieldManager=first")
	case !edits[0].Remove:
		patched.request.Method, patched.request.Media = "PATCH", MergePatch
	}
	return &patched
}

// suite returns the case that sends the edits. Most cases are dry runs after a shared setup; the others make
// their own objects, write, and read back.
func (p *phase) suite(e *example, edits []tree.Edit, stored bool, media, query string) *Suite {
	request := p.request.with(query)
	request.Media = media
	request.Edits = append(request.Edits[:len(request.Edits):len(request.Edits)], edits...)
	one := &Case{Kind: e.kind, Phase: p.name, Source: e.source}
	suite := &Suite{Resource: e.shared(), Cases: []*Case{one}}
	switch {
	case !e.resource.Has("get"):
		one.Requests = []Request{request}
	case stored && storable(e, request):
		readBack := e.readBack()
		if media == Protobuf {
			readBack[0].Media = media
		}
		one.Requests = slices.Concat(p.setup, []Request{request}, readBack)
	default:
		suite.Setup, one.Requests = p.setup, []Request{request.with(dryRun)}
	}
	return suite
}

// storable reports whether a request can really be run without an effect on other cases. The real
// server's own controllers act on the kinds named here, at unpredictable times.
func storable(e *example, request Request) bool {
	switch e.resource.Kind {
	case "CustomResourceDefinition", "APIService", "ServiceCIDR", "IPAddress":
		return false
	}
	for _, edit := range request.Edits {
		if actsOnOthers(tree.Edited(nil, edit)) {
			return false
		}
	}
	return !actsOnOthers(request.Body)
}
