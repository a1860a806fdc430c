package servers

import (
	"testing"

	"mainstay.dev/tests/interop/judge/cases"
	"mainstay.dev/tests/interop/judge/tree"
)

func TestOnlyStoredObjectsAreRemoved(t *testing.T) {
	for _, c := range []struct {
		method, path string
		code         int
		kind, want   string
	}{
		{"POST", "/nodes", 201, "Node", "/nodes/a"},
		{"PATCH", "/nodes/a", 201, "Node", "/nodes/a"},
		{"PUT", "/services/a/status", 201, "Service", "/services/a"},
		{"PUT", "/nodes/a", 200, "Node", ""},
		{"POST", "/tokenreviews", 201, "TokenReview", ""},
		{"POST", "/serviceaccounts/a/token", 201, "TokenRequest", ""},
		{"POST", "/pods/a/binding", 201, "Status", ""},
	} {
		reply := Reply{Code: c.code, Body: tree.Map{"kind": c.kind, "metadata": tree.Map{"name": "a", "resourceVersion": "1"}}}
		if got := createdBy(cases.Request{Method: c.method, Path: c.path}, reply); got != c.want {
			t.Errorf("%s %s: got %q, want %q", c.method, c.path, got, c.want)
		}
	}
}
