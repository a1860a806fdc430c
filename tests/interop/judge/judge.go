package main

import (
	"errors"
	"fmt"
	"regexp"
	"slices"

	"mainstay.dev/tests/interop/judge/cases"
	"mainstay.dev/tests/interop/judge/openapi"
	"mainstay.dev/tests/interop/judge/recording"
	"mainstay.dev/tests/interop/judge/servers"
	"mainstay.dev/tests/interop/judge/tables"
	"mainstay.dev/tests/interop/judge/tree"
	"mainstay.dev/tests/interop/judge/verdicts"
)

// judge runs suites on both servers.
type judge struct {
	theirs servers.Cached
	ours   *servers.Server
	report verdicts.Report
	// recording is nil unless the verdicts are to be recorded.
	recording *recording.Recording
	// only is the ID of the single case to run and print, if not empty.
	only string
	// twice compares the real server with itself instead of with ours.
	twice bool
}

func (j *judge) run(suite *cases.Suite) error {
	if j.only != "" {
		suite.Cases = slices.DeleteFunc(suite.Cases, func(one *cases.Case) bool { return verdicts.ID(suite, one) != j.only })
		if len(suite.Cases) == 0 {
			return nil
		}
	}
	replies, err := j.theirs.Run(suite)
	if err != nil {
		return fmt.Errorf("the real server: %w", err)
	}
	real := verdictsOf(suite, replies)
	ours, err := j.ask(suite)
	if err == nil && j.recording != nil {
		err = j.record(suite, real, ours)
	}
	if err != nil {
		return err
	}
	for i, one := range suite.Cases {
		if j.recording == nil || real[i] != nil {
			j.report.Add(suite, one, real[i], ours[i], nil)
		}
		if j.only != "" {
			fmt.Printf("setup: %s\n", tree.Text(suite.Setup))
			for step := range min(len(real[i]), len(ours[i])) {
				fmt.Printf("\nstep %d: %s\nreal: %s\nours: %s\n", step, tree.Text(one.Requests[step]), tree.Text(real[i][step]), tree.Text(ours[i][step]))
			}
		}
	}
	return nil
}

// compareDocuments compares the OpenAPI documents, and prints at most `shownMax` differences.
func (j *judge) compareDocuments(t *tables.Tables, shownMax int) error {
	real, errReal := openapi.Read(j.theirs.Server, t)
	ours, errOurs := openapi.Read(j.ours, t)
	if err := errors.Join(errReal, errOurs); err != nil {
		return err
	}
	if j.recording != nil {
		j.recording.OpenAPI = map[string]string{}
		for name, part := range real {
			j.recording.OpenAPI[name] = recording.Digest(part)
		}
	}
	differences := openapi.Differences(real, ours)
	for _, difference := range differences[:min(len(differences), shownMax)] {
		fmt.Println(difference)
	}
	fmt.Printf("OpenAPI: %d differences in %d schemas and paths\n", len(differences), len(real))
	if differences != nil {
		return errors.New("the OpenAPI documents differ")
	}
	return nil
}

func (j *judge) ask(suite *cases.Suite) ([][]verdicts.Verdict, error) {
	if j.twice {
		again := j.theirs
		again.Refresh = true
		replies, err := again.Run(suite)
		return verdictsOf(suite, replies), err
	}
	replies, err := j.ours.Run(suite.Setup, suite.Cases)
	if err != nil {
		return nil, fmt.Errorf("our server: %w", err)
	}
	return verdictsOf(suite, replies), nil
}

// record leaves out the cases that would make a replay flaky: it runs our server again, and clears the
// real verdicts of cases whose answers change.
func (j *judge) record(suite *cases.Suite, real, ours [][]verdicts.Verdict) error {
	again, err := j.ask(suite)
	if err != nil {
		return err
	}
	for i, one := range suite.Cases {
		if ours[i] == nil || tree.Text(ours[i]) != tree.Text(again[i]) {
			fmt.Printf("not recorded, because our verdict is missing or varies: %s %s %s\n", verdicts.ID(suite, one), one.Source, one.Phase)
			real[i] = nil
		} else if len(tree.Text(one)) > 100_000 || racesWithControllers(one) || racesWithClock(suite, one, real[i]) {
			real[i] = nil
		}
	}
	j.recording.Add(suite, real)
	return nil
}

// racesWithControllers reports whether a case makes a real write (not a dry run) to an object whose status
// the server itself then writes.
func racesWithControllers(one *cases.Case) bool {
	return one.Phase != "example" && servers.Controlled(one.Requests[0].Body) && slices.ContainsFunc(one.Requests[1:], cases.Request.Writes)
}

// racesWithClock reports whether an object is written again after a field was defaulted to the current
// time. The field then changes only if the two writes fall in different seconds.
func racesWithClock(suite *cases.Suite, one *cases.Case, real []verdicts.Verdict) bool {
	return len(suite.Setup)+len(one.Requests) > 1 && clockDefaults.MatchString(tree.Text(real))
}

var clockDefaults = regexp.MustCompile(`"(timeAdded|lastUpdateTime|lastTransitionTime)":"<now>"`)

func verdictsOf(suite *cases.Suite, replies [][]servers.Reply) [][]verdicts.Verdict {
	all := make([][]verdicts.Verdict, len(replies))
	for i := range replies {
		all[i] = verdicts.Of(suite.Setup, suite.Cases[i], replies[i])
	}
	return all
}
