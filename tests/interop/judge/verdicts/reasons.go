package verdicts

import (
	"fmt"
	"io"
	"path"
	"regexp"
	"slices"
	"strings"

	"mainstay.dev/tests/interop/judge/tables"
)

// Open is the name for differences that no reason covers: bugs that are not fixed yet.
const Open = "open"

// Reason says why some differences remain. They count in the figures like all others.
type Reason struct {
	Name, Text string
	aspects    []string
	pattern    *regexp.Regexp
}

// Reasons are tried in order.
type Reasons []Reason

// LoadReasons reads a table with the columns name, aspects, pattern and reason. The pattern is
// matched against `KIND PHASE real: ... ours: ...`.
func LoadReasons(file string) (reasons Reasons, err error) {
	rows, err := tables.Rows(file)
	for _, row := range rows {
		pattern, err := regexp.Compile("(?s)" + row["pattern"])
		if err != nil || row["reason"] == "" {
			return nil, fmt.Errorf("%s: %q needs a pattern and a reason (%v)", file, row["name"], err)
		}
		reasons = append(reasons, Reason{row["name"], row["reason"], strings.Split(row["aspects"], ","), pattern})
	}
	return reasons, err
}

// Of names the reason for a difference.
func (reasons Reasons) Of(d Difference) string {
	text := fmt.Sprint(path.Base(d.Case.Kind), " ", d.Case.Phase, " real: ", d.Real, " ours: ", d.Ours)
	for _, reason := range reasons {
		if slices.Contains(reason.aspects, d.Aspect) && reason.pattern.MatchString(text) {
			return reason.Name
		}
	}
	return Open
}

// Write writes how many differences each reason covers.
func (reasons Reasons) Write(out io.Writer, differences []Difference) {
	counts := map[string]int{}
	for _, d := range differences {
		counts[reasons.Of(d)]++
	}
	for _, reason := range append(slices.Clone(reasons), Reason{Name: Open, Text: "no reason is known; these are listed above"}) {
		if counts[reason.Name] > 0 {
			fmt.Fprintf(out, "%5d %s: %s\n", counts[reason.Name], reason.Name, reason.Text)
		}
	}
}
