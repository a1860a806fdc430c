package cases

import (
	"math/rand/v2"
	"strings"

	"mainstay.dev/tests/interop/judge/tree"
)

// awkward returns a case whose objects are valid, but whose request is unusual or wrong.
func (c *Corpus) awkward(random *rand.Rand, e *example, others []*example) *Suite {
	e = e.harmless()
	create, path := e.create(), e.path()
	body, text := create.Body, tree.Text(create.Body)
	patch := func(media string, body any) Request {
		return Request{Method: "PATCH", Path: path, Media: media, Body: body}
	}
	apply := func(body any) Request { return patch(ApplyPatch, body).with("fieldManager=first") }
	raw := func(request Request, media, text string) Request {
		request.Body, request.Media, request.Raw = nil, media, text
		return request
	}
	label := tree.Literal(`{"metadata":{"labels":{"x":"y"}}}`)
	validation := pick(random, []string{"", "fieldValidation=Strict", "fieldValidation=Warn", "fieldValidation=Ignore"})
	twice := strings.Replace(text, `"metadata":{`, `"metadata":{"name":"first",`, 1)
	unknown := tree.Edited(body, set("x", "unknownField"), set("x", "metadata", "unknownField"))
	other := tree.Edited(pick(random, others).harmless().create().Body, set(e.name(), "metadata", "name"))
	option := pick(random, []string{"dryRun=Some", "fieldValidation=strict", "fieldManager=" + letters(129), "fieldManager=a%00b", "force=true", "force=false", "fieldManager=", "pretty=true", "timeout=x"})
	subresource := pick(random, append([]string{"status", "unknown"}, writable(e)...))
	choices := map[string][]Request{
		"created twice":             {create, create},
		"update of nothing":         {{Method: "PUT", Path: path, Body: body}, get(path)},
		"update of nothing, by UID": {{Method: "PUT", Path: path, Body: tree.Edited(body, set("1", "metadata", pick(random, []string{"uid", "resourceVersion"})))}},
		"patch of nothing":          {patch(pick(random, []string{MergePatch, StrategicPatch}), label)},
		"deletion of nothing":       {{Method: "DELETE", Path: path}},
		"subresource of nothing":    {{Method: "PUT", Path: path + "/status", Body: body}, {Method: "PATCH", Path: path + "/status", Media: ApplyPatch, Query: "fieldManager=first", Body: body}},
		"unchanged":                 {create, put(path, ""), patch(MergePatch, tree.Map{}), patch(JSONPatch, []any{}), put(path, subresource)},
		"applied again":             {apply(body), apply(body), patch(ApplyPatch, body).with("fieldManager=second"), apply(body)},
		"another example":           {create, Request{Method: "PUT", Path: path, From: path, Edits: overwriting(other)}.with(dryRun), Request{Method: "PUT", Path: path, Body: other}.with(dryRun)},
		"another example applied":   {apply(body), apply(other).with(dryRun)},
		"option of a create":        {create.with(option)},
		"option of an update":       {create, put(path, "").with(option)},
		"option of a patch":         {create, patch(pick(random, []string{MergePatch, ApplyPatch}), body).with(option)},
		"stale patch":               {create, patch(pick(random, []string{MergePatch, StrategicPatch, ApplyPatch}), tree.Edited(body, set("1", "metadata", pick(random, []string{"uid", "resourceVersion"})))).with("fieldManager=first")},
		"apply without a part":      {apply(tree.Edited(body, remove(pick(random, []tree.Path{{"apiVersion"}, {"kind"}, {"metadata"}, {"metadata", "name"}})...))).with(dryRun)},
		"apply of what was read":    {create, {Method: "PATCH", Path: path, From: path, Media: ApplyPatch, Query: "fieldManager=first"}},
		"owners reset":              {create, patch(MergePatch, tree.Literal(`{"metadata":{"managedFields":[{}]}}`)), patch(MergePatch, label), apply(body)},
		"after a client-side apply": {{Method: "POST", Path: create.Path, Query: "fieldManager=kubectl-client-side-apply", Body: tree.Edited(body, set(text, "metadata", "annotations", "kubectl.kubernetes.io/last-applied-configuration"))},
			patch(ApplyPatch, other).with("fieldManager=kubectl").with(dryRun), patch(ApplyPatch, body).with("fieldManager=kubectl")},
		"YAML":                     {raw(create, "application/yaml", "# a comment\n"+text)},
		"key twice":                {pick(random, []Request{raw(create, "", twice), raw(create, "application/yaml", twice), raw(apply(nil), ApplyPatch, twice)}).with(validation)},
		"unknown field in patch":   {create, patch(pick(random, []string{MergePatch, StrategicPatch, ApplyPatch}), unknown).with("fieldManager=first").with(validation)},
		"not an object":            {raw(create, "", pick(random, []string{"[]", "null", " ", "{", `"text"`, "{}", text + "x"})).with(dryRun)},
		"not a patch":              {create, raw(apply(nil), pick(random, []string{JSONPatch, MergePatch, StrategicPatch, ApplyPatch}), pick(random, []string{"[]", "null", "{", "{}", "1", `[{"op":"bogus","path":"/a"}]`, `[{"op":"add"}]`})).with(dryRun)},
		"unknown content type":     {create, patch(pick(random, []string{"application/json", "text/plain"}), label), raw(create, "text/plain", text)},
		"annotations at the limit": {{Method: "POST", Path: create.Path, Query: dryRun, Body: tree.Edited(body, set(tree.Map{"a": letters(256*1024 - random.IntN(2))}, "metadata", "annotations"))}},
		"generated name":           {{Method: "POST", Path: create.Path, Query: dryRun, Body: tree.Edited(body, set(pick(random, []string{"made-", "made.", "Made-", letters(70), "-"}), "metadata", "generateName"), remove("metadata", "name"))}},
		"collection deleted":       {create, Request{Method: "DELETE", Path: create.Path, Query: "fieldSelector=metadata.name%3Dabsent"}, get(path)},
	}
	if e.resource.Kind == "CustomResourceDefinition" || len(text) > 20_000 {
		delete(choices, "after a client-side apply")
	}
	if tree.Has(body, "data") && e.resource.Group == "" {
		// 1 MiB is the limit, and the data of a secret are counted after decoding.
		data := tree.Map{"a": letters(pick(random, []int{1 << 20, 1<<20 + 4, 1398100, 1398104}))}
		choices["data at the limit"] = []Request{{Method: "POST", Path: create.Path, Query: dryRun, Body: tree.Edited(body, set(data, "data"))}}
	}
	name := pick(random, tree.Keys(choices))
	return &Suite{Resource: e.shared(), Cases: []*Case{{Kind: e.kind, Phase: "request", Mistake: name, Source: e.source, Requests: choices[name]}}}
}

// writable returns the subresources that take the whole object.
func writable(e *example) (names []string) {
	for _, name := range []string{"approval", "finalize", "resize", "ephemeralcontainers"} {
		if e.resource.Has(name) {
			names = append(names, name)
		}
	}
	return names
}

// overwriting returns the edits that give an object the content of another.
func overwriting(other any) (edits []tree.Edit) {
	for _, key := range tree.Keys(other.(tree.Map)) {
		if key != "metadata" {
			edits = append(edits, set(tree.At(other, key), key))
		}
	}
	return edits
}
