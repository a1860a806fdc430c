package verdicts

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"mainstay.dev/tests/interop/judge/cases"
	"mainstay.dev/tests/interop/judge/servers"
	"mainstay.dev/tests/interop/judge/tree"
)

// Aspects in which two verdicts can differ, the most severe first.
const (
	Accepted = "accepted" // we accept what the real server refuses
	Refused  = "refused"  // we refuse what it accepts
	Code     = "code"     // or the reason
	Fields   = "fields"
	Object   = "object"
	Owners   = "owners"
	Warnings = "warnings"
	Text     = "text"
)

// Aspects lists them all.
var Aspects = []string{Accepted, Refused, Code, Fields, Object, Owners, Warnings, Text}

// Difference is one aspect in which the replies to one request differ.
type Difference struct {
	Aspect string
	Suite  *cases.Suite
	Case   *cases.Case
	// Step is the index of the request.
	Step int
	// Cause is the same for differences that probably have the same reason.
	Cause      string
	Real, Ours string
}

// Tally counts, for each aspect, how many requests were compared and how many of them differed.
type Tally struct {
	Cases, Requests int
	// Blocked counts cases that did not run, because a server refused their setup.
	Blocked             int
	Compared, Different map[string]int
}

// Compare compares a case's verdicts. It stops at the request after which the two servers hold
// different objects, and reports different field owners only once, since later differences would just
// be consequences.
func (t *Tally) Compare(suite *cases.Suite, one *cases.Case, real, ours []Verdict) (differences []Difference) {
	if t.Compared == nil {
		t.Compared, t.Different = map[string]int{}, map[string]int{}
	}
	if real == nil || ours == nil {
		t.Blocked++
		return nil
	}
	t.Cases++
	ownersDiffer := false
	for step, r := range real {
		o := ours[step]
		if r.Code == 0 && o.Code == 0 {
			continue
		}
		if r.Code == servers.Aborted && o.Code != servers.Aborted {
			// A panic of the real server is not a verdict.
			break
		}
		t.Requests++
		check := func(aspect string, same bool, describe func() (cause, real, ours string)) bool {
			t.Compared[aspect]++
			if !same {
				t.Different[aspect]++
				d := Difference{Aspect: aspect, Suite: suite, Case: one, Step: step}
				d.Cause, d.Real, d.Ours = describe()
				differences = append(differences, d)
			}
			return same
		}
		summaries := func(cause string) func() (string, string, string) {
			return func() (string, string, string) { return cause, r.summary(), o.summary() }
		}
		if ownersDiffer && one.Requests[step].Media == cases.ApplyPatch {
			break
		}
		if r.accepted() && !check(Refused, o.accepted(), summaries(general(o.Text))) || !r.accepted() && !check(Accepted, !o.accepted(), summaries(general(r.Text))) {
			break
		}
		sameCode := check(Code, r.Code == o.Code && r.Reason == o.Reason, summaries(fmt.Sprint(r.Code, " ", r.Reason, ", not ", o.Code, " ", o.Reason)))
		check(Warnings, slices.Equal(r.Warnings, o.Warnings), func() (string, string, string) { return lines(r.Warnings, o.Warnings) })
		if !r.accepted() {
			texts := func() (string, string, string) { return lines(r.Text, o.Text) }
			if check(Fields, slices.Equal(r.Fields, o.Fields), texts) && sameCode {
				check(Text, slices.Equal(r.Text, o.Text), texts)
			} else {
				// The text differs too, but is not worth a second report.
				t.Compared[Text]++
				t.Different[Text]++
			}
			continue
		}
		cause, realPart, ourPart := trees(r.Object, o.Object)
		if !check(Object, cause == "", func() (string, string, string) { return cause, realPart, ourPart }) {
			break
		}
		if !ownersDiffer {
			cause, realPart, ourPart = trees(r.Owners, o.Owners)
			ownersDiffer = !check(Owners, cause == "", func() (string, string, string) { return cause, realPart, ourPart })
		}
	}
	return differences
}

func (v Verdict) summary() string {
	return strings.TrimSpace(fmt.Sprint(v.Code, " ", v.Reason, " ", strings.Join(v.Text, " | ")))
}

// lines describes two lists by the lines that only one of them has.
func lines(real, ours []string) (cause, onlyReal, onlyOurs string) {
	without := func(a, b []string) []string {
		return slices.DeleteFunc(slices.Clone(a), func(line string) bool { return slices.Contains(b, line) })
	}
	missing, extra := without(real, ours), without(ours, real)
	if cause = general(missing); cause == "" {
		cause = "only ours: " + general(extra)
	}
	same := ""
	if shared := len(real) - len(missing); shared > 0 {
		same = fmt.Sprintf("(%d same) ", shared)
	}
	return cause, same + strings.Join(missing, " | "), same + strings.Join(extra, " | ")
}

// trees describes the first few places at which two trees differ; the cause is empty if none does.
func trees(real, ours any) (cause, realPart, ourPart string) {
	count := 0
	tree.Differences(nil, real, ours, func(path tree.Path, a, b any) {
		if count++; count == 1 {
			cause = "at " + tail(particulars.ReplaceAllString(path.String(), ""))
		}
		if count <= 3 {
			realPart += fmt.Sprintf("%s = %.200s; ", path, tree.Text(a))
			ourPart += fmt.Sprintf("%s = %.200s; ", path[max(len(path)-1, 0):], tree.Text(b))
		}
	})
	return cause, realPart, ourPart
}

var particulars = regexp.MustCompile(`\\?"(?:[^"\\]|\\[^"])*\\?"|\[[^\]]*\]|\{.*\}|\(.*\)|-?\b\d+\b`)

// general strips the specifics from the first line, so that similar refusals are grouped together.
func general(text []string) string {
	if len(text) == 0 {
		return ""
	}
	field, rest, _ := strings.Cut(particulars.ReplaceAllString(strings.Trim(text[0], `"`), ""), ": ")
	return fmt.Sprintf("%.60s: %.50s", tail(field), rest)
}

// tail returns the last two parts of a path, which are the same in all kinds that share a type.
func tail(path string) string {
	parts := strings.Split(path, ".")
	return strings.Join(parts[max(len(parts)-2, 0):], ".")
}
