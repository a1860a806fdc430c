// Package verdicts compares the replies of two servers, and reports how they differ.
package verdicts

import (
	"cmp"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"mainstay.dev/tests/interop/judge/cases"
	"mainstay.dev/tests/interop/judge/servers"
	"mainstay.dev/tests/interop/judge/tree"
)

// Verdict is a reply without the values that necessarily differ between two servers. Lists whose order
// comes from Go's maps or from the clock are sorted.
type Verdict struct {
	Code   int    `json:"code"`
	Reason string `json:"reason,omitempty"`
	// Fields are the fields that a refusal names.
	Fields []string `json:"fields,omitempty"`
	// Text has a line for each cause of a refusal, or the refusal's message if it lists no causes.
	Text     []string `json:"text,omitempty"`
	Warnings []string `json:"warnings,omitempty"`
	Object   any      `json:"object,omitempty"`
	// Owners has the entries of managedFields by manager, operation, version and subresource.
	Owners any `json:"owners,omitempty"`
}

func (v Verdict) accepted() bool { return v.Code/100 == 2 }

// Of returns the verdicts in a case's replies.
func Of(setup []cases.Request, one *cases.Case, replies []servers.Reply) (verdicts []Verdict) {
	sent := sync.OnceValue(func() string { return tree.Text(setup) + tree.Text(one.Requests) })
	for _, reply := range replies {
		m := mask{sent: sent, now: reply.Time, service: one.Kind == "v1/Service"}
		verdicts = append(verdicts, m.verdict(reply))
	}
	return verdicts
}

// mask hides values that a server has chosen. A value that the case has sent is never hidden.
type mask struct {
	sent    func() string
	now     time.Time
	service bool
	// generated is the object's name if the server has made it.
	generated string
}

func (m mask) verdict(reply servers.Reply) Verdict {
	v := Verdict{Code: reply.Code}
	name := cmp.Or(tree.String(reply.Body, "metadata", "name"), tree.String(reply.Body, "details", "name"))
	if len(name) > 5 && strings.Contains(m.sent(), "generateName") && !strings.Contains(m.sent(), tree.Text(name)) {
		m.generated = name
	}
	for _, warning := range reply.Warnings {
		v.Warnings = append(v.Warnings, m.text(strings.TrimPrefix(warning, "299 - ")))
	}
	slices.Sort(v.Warnings)
	if !reply.Accepted() {
		v.Reason = tree.String(reply.Body, "reason")
		for _, cause := range tree.List(reply.Body, "details", "causes") {
			field := m.text(tree.String(cause, "field"))
			v.Fields = append(v.Fields, field)
			v.Text = append(v.Text, field+": "+m.message(tree.String(cause, "message")))
		}
		if v.Text == nil {
			v.Text = []string{m.message(tree.String(reply.Body, "message"))}
		}
		slices.Sort(v.Fields)
		slices.Sort(v.Text)
		v.Fields, v.Text = slices.Compact(v.Fields), slices.Compact(v.Text)
		return v
	}
	object := m.value(reply.Body)
	if metadata, ok := tree.At(object, "metadata").(tree.Map); ok {
		if entries, found := metadata["managedFields"]; found {
			v.Owners = owners(tree.List(entries))
			delete(metadata, "managedFields")
		}
		if version := tree.String(metadata, "resourceVersion"); version != "" {
			metadata["resourceVersion"] = "<new>"
			if reply.Unchanged && !servers.Controlled(object) {
				metadata["resourceVersion"] = "<unchanged>"
			}
		}
	}
	if status, ok := tree.At(object, "status").(tree.Map); ok && tree.String(object, "kind") == "TokenRequest" {
		for _, key := range []string{"token", "expirationTimestamp"} {
			if tree.String(status, key) != "" {
				status[key] = "<issued>"
			}
		}
	}
	if tree.String(object, "kind") == "SelfSubjectRulesReview" {
		// The order of the rules comes from iterating over a map of bindings, so it is random.
		for _, key := range []string{"resourceRules", "nonResourceRules"} {
			slices.SortFunc(tree.List(object, "status", key), func(a, b any) int { return strings.Compare(tree.Text(a), tree.Text(b)) })
		}
	}
	v.Object = object
	return v
}

func owners(entries []any) tree.Map {
	byManager := tree.Map{}
	for _, entry := range entries {
		key := fmt.Sprintf("(%s %s %s %s)", tree.String(entry, "manager"), tree.String(entry, "operation"), tree.String(entry, "apiVersion"), tree.String(entry, "subresource"))
		for byManager[key] != nil {
			key += "'"
		}
		byManager[key] = entry
	}
	return byManager
}

// value returns a masked copy.
func (m mask) value(value any) any {
	switch value := value.(type) {
	case tree.Map:
		object := make(tree.Map, len(value))
		for key, child := range value {
			if number, ok := child.(json.Number); ok && m.service && (key == "nodePort" || key == "healthCheckNodePort") {
				object[key] = nodePorts.ReplaceAllStringFunc(string(number), m.unlessSent("<port>"))
			} else {
				object[key] = m.value(child)
			}
		}
		return object
	case []any:
		list := make([]any, len(value))
		for i, child := range value {
			list[i] = m.value(child)
		}
		return list
	case string:
		return m.text(value)
	}
	return value
}

var (
	uids       = regexp.MustCompile(`[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}`)
	times      = regexp.MustCompile(`\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?Z`)
	clusterIPs = regexp.MustCompile(`\b10\.0\.\d+\.\d+\b`)
	nodePorts  = regexp.MustCompile(`\b3[0-2]\d{3}\b`)
	revisions  = regexp.MustCompile(`((?i:resourceVersion)(?: in \w+(?: meta)?)?[\\":( ]+)\d{2,}`)
	// The server's own writes have the name of its program file as their manager.
	programs = regexp.MustCompile(`kube-apiserver-\d+(\.\d+)*`)
	pointers = regexp.MustCompile(`0x[\da-f]{8,}|selfType\d+`)
)

func (m mask) text(text string) string {
	if m.generated != "" {
		text = strings.ReplaceAll(text, m.generated, m.generated[:len(m.generated)-5]+"<random>")
	}
	if m.service {
		text = clusterIPs.ReplaceAllStringFunc(text, m.unlessSent("<address>"))
	}
	if strings.Contains(text, "kube-apiserver-") {
		text = programs.ReplaceAllString(text, "kube-apiserver")
	}
	if len(text) < 20 || strings.Count(text, "-") < 2 {
		return text
	}
	text = uids.ReplaceAllStringFunc(text, m.unlessSent("<uid>"))
	return times.ReplaceAllStringFunc(text, func(found string) string {
		if moment, err := time.Parse(time.RFC3339, found); err == nil && moment.Sub(m.now).Abs() < 24*time.Hour {
			return "<now>"
		}
		return found
	})
}

func (m mask) message(text string) string {
	if m.service {
		text = nodePorts.ReplaceAllStringFunc(text, m.unlessSent("<port>"))
	}
	return pointers.ReplaceAllString(revisions.ReplaceAllString(m.text(text), "$1<revision>"), "<pointer>")
}

func (m mask) unlessSent(placeholder string) func(string) string {
	return func(found string) string {
		for _, end := range []string{`"`, ",", "}", "]"} {
			if strings.Contains(m.sent(), found+end) {
				return found
			}
		}
		return placeholder
	}
}
