package verdicts

import (
	"slices"
	"testing"
	"time"

	"mainstay.dev/tests/interop/judge/cases"
	"mainstay.dev/tests/interop/judge/servers"
	"mainstay.dev/tests/interop/judge/tree"
)

func reply(code int, body string, warnings ...string) servers.Reply {
	return servers.Reply{Code: code, Body: tree.Literal(body), Warnings: warnings, Time: time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)}
}

func invalid(field, message string) servers.Reply {
	return reply(422, tree.Text(tree.Map{"reason": "Invalid", "details": tree.Map{"causes": []any{tree.Map{"field": field, "message": message}}}}))
}

func TestEachAspectCanDiffer(t *testing.T) {
	sent := tree.Literal(`{"spec":{"clusterIP":"10.0.0.9","ports":[{"nodePort":30009}]}}`)
	one := &cases.Case{Kind: "v1/Service", Requests: []cases.Request{{Method: "POST", Body: sent}}}
	owned := func(manager, field string) string {
		return `{"manager":"` + manager + `","fieldsV1":{"` + field + `":{}}}`
	}
	owners := func(entries string) servers.Reply { return reply(201, `{"metadata":{"managedFields":[`+entries+`]}}`) }
	version := reply(200, `{"metadata":{"resourceVersion":"7"}}`)
	unchanged := version
	unchanged.Unchanged = true
	for name, test := range map[string]struct {
		real, ours servers.Reply
		want       []string
	}{
		"let in":          {invalid("a", "Required value"), reply(201, `{}`), []string{Accepted}},
		"kept out":        {reply(201, `{}`), invalid("a", "Required value"), []string{Refused}},
		"we panic":        {reply(201, `{}`), reply(servers.Aborted, `{}`), []string{Refused}},
		"code":            {reply(200, `{}`), reply(201, `{}`), []string{Code}},
		"reason":          {reply(409, `{"reason":"Conflict"}`), reply(409, `{"reason":"AlreadyExists"}`), []string{Code}},
		"field":           {invalid("a", "Required value"), invalid("b", "Required value"), []string{Fields}},
		"text":            {invalid("a", "Required value"), invalid("a", "Forbidden"), []string{Text}},
		"warning":         {reply(201, `{}`, "old"), reply(201, `{}`), []string{Warnings}},
		"default":         {reply(201, `{"spec":{"type":"ClusterIP"}}`), reply(201, `{"spec":{}}`), []string{Object}},
		"null":            {reply(201, `{"spec":{"ports":null}}`), reply(201, `{"spec":{}}`), []string{Object}},
		"needless write":  {unchanged, version, []string{Object}},
		"given address":   {reply(201, `{"ip":"10.0.0.9"}`), reply(201, `{"ip":"10.0.0.8"}`), []string{Object}},
		"given port":      {reply(201, `{"nodePort":30009}`), reply(201, `{"nodePort":31000}`), []string{Object}},
		"given time":      {reply(201, `{"at":"2020-01-01T00:00:00Z"}`), reply(201, `{"at":"2030-01-01T00:00:00Z"}`), []string{Object}},
		"owner":           {owners(owned("a", "f:x")), owners(owned("a", "f:y")), []string{Owners}},
		"order of owners": {owners(owned("a", "f:x") + "," + owned("b", "f:y")), owners(owned("b", "f:y") + "," + owned("a", "f:x")), nil},
		"chosen by the server": {
			reply(201, `{"metadata":{"uid":"11111111-2222-3333-4444-555555555555","resourceVersion":"5"},"at":"2030-01-01T00:00:01Z","ip":"10.0.3.4","nodePort":31000}`),
			reply(201, `{"metadata":{"uid":"66666666-2222-3333-4444-555555555555","resourceVersion":"9"},"at":"2030-01-01T00:00:02Z","ip":"10.0.5.6","nodePort":32000}`), nil},
	} {
		var tally Tally
		var got []string
		for _, d := range tally.Compare(&cases.Suite{}, one, Of(nil, one, []servers.Reply{test.real}), Of(nil, one, []servers.Reply{test.ours})) {
			got = append(got, d.Aspect)
		}
		if !slices.Equal(got, test.want) {
			t.Errorf("%s: the aspects %v differ, not %v", name, got, test.want)
		}
		if grave := test.want != nil && !slices.Contains([]string{Code, Text, Warnings}, test.want[0]); tally.Passes() == grave {
			t.Errorf("%s: passing is %v", name, tally.Passes())
		}
	}
}
