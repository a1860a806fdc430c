package cases

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"mainstay.dev/tests/interop/judge/tables"
	"mainstay.dev/tests/interop/judge/tree"
)

// story makes the requests of one sequence.
type story struct {
	*Corpus
	random *rand.Rand
	e      *example
	others []*example
	// body is the example without the parts that subresources write.
	body any
}

// sequence returns a case with the life of one object: it is created, written in several ways by
// several managers, and deleted.
func (c *Corpus) sequence(random *rand.Rand, e *example, others []*example) *Suite {
	e = e.harmless()
	s := &story{c, random, e, others, e.create().Body}
	requests := []Request{e.create().with(s.manager())}
	if random.IntN(2) == 0 {
		requests[0] = s.patch(ApplyPatch, "", s.body)
	}
	steps := []func() Request{s.update, s.replace, s.apply, s.apply, s.applyPart, s.applyPart, s.mergePatch, s.strategicPatch, s.strategicPatch, s.jsonPatch, s.status, s.scale, s.finalizer}
	if e.twin() != "" {
		steps = append(steps, s.throughTwin, s.throughTwin, s.throughTwin)
	}
	for range 2 + random.IntN(4) {
		request := pick(random, steps)()
		if random.IntN(8) == 0 || !storable(e, request) {
			request = request.with(dryRun)
		}
		requests = append(requests, request)
	}
	requests = append(requests, e.readBack()...)
	if e.resource.Kind != "CustomResourceDefinition" {
		requests = append(requests, s.deletion(), get(e.path()))
		if random.IntN(2) == 0 {
			late := pick(random, []func() Request{s.finalizer, s.deletion, s.mergePatch})()
			if storable(e, late) {
				requests = append(requests, late, s.patch(MergePatch, "", tree.Literal(`{"metadata":{"finalizers":null}}`)), get(e.path()))
			}
		}
	}
	return &Suite{Resource: e.shared(), Cases: []*Case{{Kind: e.kind, Phase: "sequence", Source: e.source, Requests: requests}}}
}

func (s *story) manager() string {
	return "fieldManager=" + pick(s.random, []string{"first", "second", "third"})
}

func (s *story) patch(media, subresource string, body any) Request {
	request := Request{Method: "PATCH", Path: strings.TrimSuffix(s.e.path()+"/"+subresource, "/"), Media: media, Body: body}.with(s.manager())
	if media == ApplyPatch && s.random.IntN(3) == 0 {
		request = request.with("force=true")
	}
	return request
}

// site chooses a site that can be written through the main resource, without a subresource.
func (s *story) site(wanted func(*site) bool) *site {
	for range 200 {
		at := pick(s.random, s.e.sites)
		fixed := len(at.path) == 1 && at.name != "data" || at.under("metadata.name") || at.under("status") || at.under("spec.ephemeralContainers")
		if !fixed && wanted(at) {
			return at
		}
	}
	return &site{path: tree.Path{"metadata", "labels", "changed"}, field: "meta.v1.ObjectMeta.labels[]"}
}

// change returns an edit that is often valid.
func (s *story) change() tree.Edit {
	if s.random.IntN(4) == 0 {
		return set(pick(s.random, []string{"a", "b"}), "metadata", pick(s.random, []string{"labels", "annotations"}), pick(s.random, []string{"x", "y"}))
	}
	absentToo := s.random.IntN(4) == 0
	at := s.site(func(at *site) bool { return at.present || absentToo && s.donors[at.field] != nil })
	if items, ok := at.value.([]any); ok && s.donors[at.field+"[]"] != nil && s.random.IntN(2) == 0 {
		return set(pick(s.random, s.donors[at.field+"[]"]), at.path.With(len(items))...)
	}
	return s.plausible(s.random, at)[0]
}

func (s *story) update() Request { return put(s.e.path(), "", s.change()).with(s.manager()) }

// throughTwin writes the object in another version.
func (s *story) throughTwin() Request {
	label := set(pick(s.random, []string{"a", "b"}), "metadata", "labels", "x")
	if s.random.IntN(2) == 0 {
		return put(s.e.twin(), "", label).with(s.manager())
	}
	request := s.patch(MergePatch, "", tree.Edited(nil, label))
	request.Path = s.e.twin()
	return request
}

// replace writes the object without having read it.
func (s *story) replace() Request {
	return Request{Method: "PUT", Path: s.e.path(), Body: s.variant()}.with(s.manager())
}

// variant returns the example with up to two changes, or another example under the same name.
func (s *story) variant() any {
	if s.random.IntN(6) == 0 {
		return tree.Edited(pick(s.random, s.others).create().Body, set(s.e.name(), "metadata", "name"))
	}
	body := s.body
	for range s.random.IntN(3) {
		body = tree.Edited(body, s.change())
	}
	return body
}

func (s *story) apply() Request { return s.patch(ApplyPatch, "", s.variant()) }

// applyPart applies only a few fields, as a controller does.
func (s *story) applyPart() Request {
	edit := s.change()
	if edit.Remove {
		return s.patch(ApplyPatch, "", s.identified(tree.Map{}))
	}
	return s.patch(ApplyPatch, "", s.identified(s.sparse(tree.Edited(s.body, edit), edit.Path, edit.Value)))
}

func (s *story) identified(object any) any {
	return tree.Edited(object, set(tree.At(s.body, "apiVersion"), "apiVersion"), set(tree.At(s.body, "kind"), "kind"), set(s.e.name(), "metadata", "name"))
}

// sparse returns only the parts of an object along a path, with `leaf` at its end. Items of lists keep
// the fields that commonly are their keys.
func (s *story) sparse(object any, path tree.Path, leaf any) any {
	if len(path) == 0 {
		return leaf
	}
	child := tree.At(object, path[0])
	inner := s.sparse(child, path[1:], leaf)
	if key, ok := path[0].(string); ok {
		return tree.Map{key: inner}
	}
	if _, ok := inner.(tree.Map); ok {
		for _, key := range []string{"name", "type", "containerPort", "port", "protocol", "mountPath", "devicePath", "ip", "uid", "topologyKey", "whenUnsatisfiable"} {
			if tree.Has(child, key) && !tree.Has(inner, key) {
				inner = tree.Edited(inner, set(tree.At(child, key), key))
			}
		}
	}
	return []any{inner}
}

func (s *story) mergePatch() Request {
	edit := s.change()
	path := edit.Path
	if index := slices.IndexFunc(path, func(step any) bool { _, ok := step.(int); return ok }); index >= 0 {
		path = path[:index]
	}
	return s.patch(MergePatch, "", tree.Edited(nil, set(tree.At(tree.Edited(s.body, edit), path...), path...)))
}

func (s *story) strategicPatch() Request {
	if s.random.IntN(2) == 0 {
		edit := s.change()
		return s.patch(StrategicPatch, "", s.sparse(tree.Edited(s.body, edit), edit.Path, edit.Value))
	}
	at := s.site(func(at *site) bool { return len(tree.List(at.value)) > 0 })
	items, parent := tree.List(at.value), at.path[:len(at.path)-1]
	if items == nil {
		return s.patch(StrategicPatch, "", tree.Literal(`{"metadata":{"labels":{"$patch":"replace","only":"this"}}}`))
	}
	item, order := pick(s.random, items), []any{}
	for _, each := range slices.Backward(items) {
		order = append(order, s.mergeKey(at, each))
	}
	directives := []tree.Map{
		{"$setElementOrder/" + at.name: order},
		{"$setElementOrder/" + at.name: order, at.name: []any{item}},
		{at.name: []any{numbered(item, 2)}},
		{at.name: []any{item, tree.Map{"$patch": "replace"}}},
		{at.name: items, "$retainKeys": []any{at.name}},
		{at.name: items, "$patch": pick(s.random, []string{"replace", "delete", "merge", "bogus"})},
		{"$deleteFromPrimitiveList/" + at.name: []any{item}},
	}
	if _, ok := item.(tree.Map); ok {
		directives[len(directives)-1] = tree.Map{at.name: []any{tree.Edited(s.mergeKey(at, item), set("delete", "$patch"))}}
	}
	return s.patch(StrategicPatch, "", s.sparse(s.body, parent, pick(s.random, directives)))
}

// mergeKey reduces an item of the list at a site to its key, if the list has one.
func (s *story) mergeKey(list *site, item any) any {
	fields := s.tables.Fields(strings.TrimSuffix(list.field, "."+list.name))
	index := slices.IndexFunc(fields, func(f tables.Field) bool { return f.Name == list.name && f.MergeKey != "" })
	if index < 0 {
		return item
	}
	return tree.Map{fields[index].MergeKey: tree.At(item, fields[index].MergeKey)}
}

func (s *story) jsonPatch() Request {
	var operations []any
	for range 1 + s.random.IntN(2) {
		edit := s.change()
		operation := tree.Map{"op": pick(s.random, []string{"add", "add", "replace", "replace", "test"}), "path": edit.Path.Pointer(), "value": edit.Value}
		if edit.Remove {
			operation = tree.Map{"op": "remove", "path": edit.Path.Pointer()}
		} else if s.random.IntN(8) == 0 {
			operation = tree.Map{"op": pick(s.random, []string{"copy", "move"}), "from": s.change().Path.Pointer(), "path": edit.Path.Pointer()}
		}
		operations = append(operations, operation)
	}
	request := s.patch(JSONPatch, "", operations)
	if text := tree.Text(operations); strings.Contains(text, "globalDefault") || strings.Contains(text, "is-default-class") {
		return request.with(dryRun)
	}
	return request
}

func (s *story) status() Request {
	status := tree.At(pick(s.random, []*example{s.e, s.e, pick(s.random, s.others)}).object, "status")
	if status == nil || !s.e.resource.Has("status") {
		return s.update()
	}
	if media := pick(s.random, []string{"", MergePatch, StrategicPatch, ApplyPatch, ApplyPatch}); media != "" {
		body := s.identified(tree.Map{"status": status})
		if s.random.IntN(4) == 0 {
			body = tree.Edited(s.variant(), set(status, "status"))
		}
		return s.patch(media, "status", body)
	}
	return put(s.e.path(), "status", set(status, "status"), s.change()).with(s.manager())
}

func (s *story) scale() Request {
	if !s.e.resource.Has("scale") {
		return s.applyPart()
	}
	replicas := set(tree.Int(s.random.Int64N(5)), "spec", "replicas")
	if media := pick(s.random, []string{"", MergePatch, StrategicPatch, ApplyPatch}); media != "" {
		return s.patch(media, "scale", tree.Edited(named("autoscaling/v1", "Scale", s.e.name()), replicas))
	}
	return put(s.e.path()+"/scale", "", replicas).with(s.manager())
}

func (s *story) finalizer() Request {
	body := tree.Map{"metadata": tree.Map{"finalizers": []any{fmt.Sprint("example.com/hold-", s.random.IntN(2))}}}
	return s.patch(pick(s.random, []string{MergePatch, StrategicPatch, ApplyPatch}), "", s.identified(body))
}

var deleteOptions = tree.Literal(`[null,null,null,{"propagationPolicy":"Orphan"},{"propagationPolicy":"Background"},{"propagationPolicy":"Foreground"},
	{"propagationPolicy":"Foreground","gracePeriodSeconds":0},{"propagationPolicy":"orphan"},{"orphanDependents":true},{"orphanDependents":false},
	{"orphanDependents":true,"propagationPolicy":"Orphan"},{"gracePeriodSeconds":0},{"gracePeriodSeconds":5},{"gracePeriodSeconds":-1},
	{"preconditions":{"uid":"other"}},{"preconditions":{"resourceVersion":"1"}},{"dryRun":["All"]},{"dryRun":["Some"]}]`).([]any)

func (s *story) deletion() Request {
	request := Request{Method: "DELETE", Path: s.e.path(), Body: pick(s.random, deleteOptions)}
	if request.Body == nil {
		return request.with(pick(s.random, []string{"", "", "propagationPolicy=Foreground", "propagationPolicy=Orphan", "gracePeriodSeconds=1", dryRun}))
	}
	return request
}
