package conformance

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"
)

// spec is the result of a spec that the filters have chosen.
type spec struct {
	name, state, message string
	took                 time.Duration
}

// parseReport reads the JSON report of Ginkgo. A run that ended early is an error.
func parseReport(text []byte) ([]spec, error) {
	var reports []struct {
		PreRunStats struct{ SpecsThatWillRun int }
		SpecReports []struct {
			ContainerHierarchyTexts           []string
			LeafNodeType, LeafNodeText, State string
			NumAttempts                       int
			RunTime                           time.Duration
			Failure                           struct{ Message string }
		}
	}
	if err := json.Unmarshal(text, &reports); err != nil || len(reports) != 1 {
		return nil, fmt.Errorf("expected one report, found %d: %v", len(reports), err)
	}
	var specs []spec
	for _, one := range reports[0].SpecReports {
		if one.LeafNodeType == "It" && one.NumAttempts > 0 {
			name := strings.Join(append(one.ContainerHierarchyTexts, one.LeafNodeText), " ")
			specs = append(specs, spec{name, one.State, one.Failure.Message, one.RunTime})
		}
	}
	slices.SortFunc(specs, func(a, b spec) int { return strings.Compare(a.name, b.name) })
	if chosen := reports[0].PreRunStats.SpecsThatWillRun; chosen == 0 || chosen != len(specs) {
		return nil, fmt.Errorf("%d of %d specs have run:%s", len(specs), chosen, summary(specs))
	}
	return specs, nil
}

// parseExceptions returns name substrings of the specs that also fail with real etcd and kube-apiserver.
func parseExceptions(table string) ([]string, error) {
	var names []string
	for _, line := range strings.Split(strings.TrimSpace(table), "\n")[1:] {
		cells := strings.Split(line, "\t")
		if len(cells) != 2 || slices.Contains(cells, "") {
			return nil, fmt.Errorf("exceptions.tsv: expected a spec and a reason: %q", line)
		}
		names = append(names, cells[0])
	}
	return names, nil
}

// judge returns what is wrong with a run. A spec that skips itself has not passed.
func judge(specs []spec, exceptions, required []string) (faults []string) {
	for _, one := range specs {
		isException := slices.ContainsFunc(exceptions, one.matches)
		if one.state == "passed" && isException {
			faults = append(faults, "passes, but is in exceptions.tsv: "+one.name)
		} else if one.state != "passed" && !isException {
			faults = append(faults, fmt.Sprintf("%s: %s: %.500s", one.state, one.name, one.message))
		}
	}
	for _, name := range required {
		if !slices.ContainsFunc(specs, func(one spec) bool { return one.matches(name) }) {
			faults = append(faults, "has not run: "+name)
		}
	}
	return faults
}

func (s spec) matches(part string) bool { return strings.Contains(s.name, part) }

// summary has a line for each spec, and then the totals.
func summary(specs []spec) string {
	var text strings.Builder
	totals := map[string]int{}
	for _, one := range specs {
		fmt.Fprintf(&text, "\n%s\t%.0f s\t%s", one.state, one.took.Seconds(), one.name)
		if one.matches("[Conformance]") {
			totals["conformance specs "+one.state]++
		} else {
			totals["other specs "+one.state]++
		}
	}
	for _, kind := range slices.Sorted(maps.Keys(totals)) {
		fmt.Fprintf(&text, "\n%s: %d", kind, totals[kind])
	}
	return text.String()
}

func TestOnlyTheExpectedResultsPass(t *testing.T) {
	for _, c := range []struct {
		state                string
		exceptions, required []string
		faults               int
	}{
		{"passed", nil, []string{"a spec"}, 0},
		{"failed", []string{"spec"}, nil, 0},
		{"failed", []string{"another"}, nil, 1},
		{"skipped", nil, nil, 1},
		{"passed", []string{"spec"}, nil, 1},
		{"passed", nil, []string{"another"}, 1},
	} {
		if faults := judge([]spec{{name: "a spec", state: c.state}}, c.exceptions, c.required); len(faults) != c.faults {
			t.Errorf("%v: %q", c, faults)
		}
	}
}

func TestAnIncompleteRunIsAnError(t *testing.T) {
	const report = `[{"PreRunStats": {"SpecsThatWillRun": %d}, "SpecReports": [{"LeafNodeType": "It", "NumAttempts": %d}]}]`
	for counts, isComplete := range map[[2]int]bool{{1, 1}: true, {2, 1}: false, {1, 0}: false, {0, 0}: false} {
		if _, err := parseReport(fmt.Appendf(nil, report, counts[0], counts[1])); (err == nil) != isComplete {
			t.Errorf("%v: %v", counts, err)
		}
	}
}
