// Package cases generates what the judge sends: valid objects, objects with one mistake, and
// sequences of writes. It knows nothing about servers or validation rules.
package cases

import (
	"crypto/sha256"
	"encoding/hex"
	"strings"

	"mainstay.dev/tests/interop/judge/tree"
)

// Suite is a group of cases that start from the same state. A case leaves that state as it was:
// its requests are dry runs, or concern objects that it creates itself.
type Suite struct {
	// Resource names what the suite writes. Suites of one resource share names, and must not run
	// at the same time.
	Resource string    `json:"resource"`
	Setup    []Request `json:"setup,omitempty"`
	Cases    []*Case   `json:"cases"`
}

// Case is a few requests, whose replies are all compared.
type Case struct {
	// Kind is `apiVersion/kind`.
	Kind string `json:"kind"`
	// Phase is `example`, `create`, `update`, the name of a subresource, `request` or `sequence`.
	Phase string `json:"phase"`
	// Field is where the mistake is, without indexes.
	Field   string `json:"field,omitempty"`
	Mistake string `json:"mistake,omitempty"`
	// Source names the example.
	Source   string    `json:"source,omitempty"`
	Requests []Request `json:"requests"`
}

// Request is one HTTP request.
type Request struct {
	Method string `json:"method"`
	Path   string `json:"path"`
	Query  string `json:"query,omitempty"`
	// Media is the body's content type; JSON if empty. A protobuf request also asks for a protobuf reply.
	Media string `json:"media,omitempty"`
	// The body is Body, or the object that the server has at the path From, after Edits.
	Body  any         `json:"body,omitempty"`
	From  string      `json:"from,omitempty"`
	Edits []tree.Edit `json:"edits,omitempty"`
	// Raw is sent verbatim, instead of Body, From and Edits.
	Raw string `json:"raw,omitempty"`
}

// Content types.
const (
	Protobuf       = "application/vnd.kubernetes.protobuf"
	JSONPatch      = "application/json-patch+json"
	MergePatch     = "application/merge-patch+json"
	StrategicPatch = "application/strategic-merge-patch+json"
	ApplyPatch     = "application/apply-patch+yaml"
)

const dryRun = "dryRun=All"

// Writes reports whether the request may change what is stored.
func (r Request) Writes() bool { return r.Method != "GET" && !strings.Contains(r.Query, dryRun) }

// with returns the request with one more query parameter.
func (r Request) with(parameter string) Request {
	r.Query = strings.Trim(r.Query+"&"+parameter, "&")
	return r
}

// Digest identifies a value by its content.
func Digest(value any) string {
	sum := sha256.Sum256([]byte(tree.Text(value)))
	return hex.EncodeToString(sum[:12])
}

func set(value any, path ...any) tree.Edit { return tree.Edit{Path: path, Value: value} }
func remove(path ...any) tree.Edit         { return tree.Edit{Path: path, Remove: true} }
func get(path string) Request              { return Request{Method: "GET", Path: path} }

// put reads an object, edits it and writes it back, directly or through a subresource.
func put(path, subresource string, edits ...tree.Edit) Request {
	return Request{Method: "PUT", Path: strings.TrimSuffix(path+"/"+subresource, "/"), From: path, Edits: edits}
}
