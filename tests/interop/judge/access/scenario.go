// Package access compares who may do what on kube-apiserver and on Mainstay: RBAC, impersonation, admission
// plugins, policies and webhooks, the audit log, encryption at rest, nodes, the ways to authenticate, and priority and fairness.
//
// A seed determines all requests. Each family of scenarios has a file with its generator.
package access

import (
	"fmt"
	"hash/fnv"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"time"
)

type (
	object = map[string]any
	list   = []any
)

// A step is one request. The verdict is derived from its response.
type step struct {
	Method, Path string
	// The user whose token is sent. Empty for the administrator.
	User   string      `json:",omitempty"`
	Header [][2]string `json:",omitempty"`
	Body   any         `json:",omitempty"`
	// The fields of a successful response that belong to the verdict.
	Keep []string `json:",omitempty"`
	// The real server orders the parts of this message randomly.
	Unordered bool `json:",omitempty"`
	// The object may exist already, because a controller creates it.
	MayExist bool `json:",omitempty"`
	// The request is repeated until its verdict contains this text.
	Until string `json:",omitempty"`
	// The verdict is the flow schema and the priority level in the response's headers.
	Classified bool `json:",omitempty"`
	// The name of the client certificate to present, from `certificates.go`.
	Certificate string `json:",omitempty"`
	// A token that is signed when the step is sent.
	Signed *signedToken `json:",omitempty"`
	// A broken connection is a verdict, with the code `servers.Aborted`.
	MayAbort bool `json:",omitempty"`
	// Replaces the client's timeout.
	timeout time.Duration
	// Derives the verdict from a response that need not be an object of the API.
	observe func(*http.Response) verdict
	// Replaces the verdict with one derived from the audit log or the store.
	inspect func(*server, *exchange) verdict
}

// A scenario has users and a namespace of its own, so that all scenarios of a family can run at once.
type scenario struct {
	name string
	// The writes of one phase are in effect before the next phase begins.
	phases [][]step
}

type family struct {
	name      string
	scenarios []scenario
	// Requests that complete once the writes of a phase are in effect.
	barrier func(phase int) []step
	// Removes what would affect later families.
	teardown []step
}

func post(path string, body any) step  { return step{Method: "POST", Path: path, Body: body} }
func put(path string, body any) step   { return step{Method: "PUT", Path: path, Body: body} }
func patch(path string, body any) step { return step{Method: "PATCH", Path: path, Body: body} }
func get(path string) step             { return step{Method: "GET", Path: path} }
func remove(path string) step          { return step{Method: "DELETE", Path: path} }

func (s step) by(user string) step        { s.User = user; return s }
func (s step) keep(fields ...string) step { s.Keep = fields; return s }
func (s step) unordered() step            { s.Unordered = true; return s }
func (s step) until(text string) step     { s.Until = text; return s }

// as impersonates a user.
func (s step) as(user string, groups ...string) step {
	s = s.with("Impersonate-User", user)
	for _, group := range groups {
		s = s.with("Impersonate-Group", group)
	}
	return s
}

func (s step) dry() step {
	if strings.Contains(s.Path, "?") {
		s.Path += "&dryRun=All"
	} else {
		s.Path += "?dryRun=All"
	}
	return s
}

func (s step) with(name, value string) step {
	s.Header = append(slices.Clone(s.Header), [2]string{name, value})
	return s
}

// dice is the random source of one scenario. It is independent of other scenarios.
type dice struct{ *rand.Rand }

func diceFor(seed uint64, name string) dice {
	hash := fnv.New64a()
	hash.Write([]byte(name))
	return dice{rand.New(rand.NewPCG(seed, hash.Sum64()))}
}

// oneIn is true with probability 1/n.
func (d dice) oneIn(n int) bool { return d.IntN(n) == 0 }

func (d dice) word(words ...string) string { return pick(d, words...) }

func pick[T any](d dice, choices ...T) T { return choices[d.IntN(len(choices))] }

// some returns between one and `countMax` different words.
func (d dice) some(countMax int, words ...string) []string {
	var chosen []string
	for range 1 + d.IntN(countMax) {
		if word := d.word(words...); !slices.Contains(chosen, word) {
			chosen = append(chosen, word)
		}
	}
	return chosen
}

// maybe sets a field to one of the values, with probability 1/n.
func (d dice) maybe(n int, holder object, field string, values ...any) {
	if d.oneIn(n) {
		holder[field] = pick(d, values...)
	}
}

func repeat(times int, make func(index int) any) list {
	made := list{}
	for index := range times {
		made = append(made, make(index))
	}
	return made
}

func steps(times int, make func(index int) step) []step {
	var made []step
	for index := range times {
		made = append(made, make(index))
	}
	return made
}

// scenarios makes the scenarios of a family. `make` gets a name that no other scenario has.
func scenarios(seed uint64, prefix string, count int, make func(d dice, name string) [][]step) []scenario {
	var made []scenario
	for index := range count {
		name := fmt.Sprintf("%s-%d", prefix, index)
		made = append(made, scenario{name, make(diceFor(seed, name), name)})
	}
	return made
}

func merged(parts ...object) object {
	all := object{}
	for _, part := range parts {
		maps.Copy(all, part)
	}
	return all
}

// within returns the object nested under `fields`, and creates any objects that are missing on the way.
func within(holder object, fields ...string) object {
	for _, field := range fields {
		if holder[field] == nil {
			holder[field] = object{}
		}
		holder = holder[field].(object)
	}
	return holder
}

func named(name string, fields ...object) object {
	return labelled(name, nil, fields...)
}

func labelled(name string, labels object, fields ...object) object {
	all := merged(fields...)
	all["metadata"] = merged(within(all, "metadata"), object{"name": name})
	if len(labels) > 0 {
		within(all, "metadata")["labels"] = labels
	}
	return all
}

func core(namespace, resource string) string {
	return "/api/v1/namespaces/" + namespace + "/" + resource
}

func grouped(version, namespace, resource string) string {
	return "/apis/" + version + "/namespaces/" + namespace + "/" + resource
}

// namespace creates a namespace in which pods can be created.
func namespace(name string, labels object) []step {
	account := post(core(name, "serviceaccounts"), named("default"))
	account.MayExist = true
	return []step{post("/api/v1/namespaces", labelled(name, labels)), account}
}

func container(name string) object { return object{"name": name, "image": "app:1"} }

func podSpec() object { return object{"containers": list{container("a")}} }

func deploymentSpec(template object) object {
	labels := object{"app": "a"}
	within(template, "metadata")["labels"] = labels
	return object{"selector": object{"matchLabels": labels}, "template": template}
}
