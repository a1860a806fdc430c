package history

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"
)

const (
	// checkWait limits the search for a valid order of the calls on one key.
	checkWait = time.Minute
	// shownOps is the maximum number of calls that are printed for a faulty key.
	shownOps = 60
)

// Judge returns an error if no order of the calls explains the history.
func Judge(ops []Op) error {
	err := errors.Join(checkRevisions(ops), checkRefusals(ops))
	for _, f := range checkKeys(ops) {
		err = errors.Join(err, f.err)
	}
	return err
}

// check fails the test if the history is not linearizable. It writes visualisations of faulty keys
// to the test's artifacts (go test -artifacts).
func check(t testing.TB, ops []Op) {
	t.Helper()
	if err := errors.Join(checkRevisions(ops), checkRefusals(ops)); err != nil {
		t.Error(err)
	}
	for i, f := range checkKeys(ops) {
		path := filepath.Join(t.ArtifactDir(), fmt.Sprintf("history-%d.html", i))
		if err := porcupine.VisualizePath(f.model, f.info, path); err != nil {
			t.Error(err)
		}
		t.Errorf("%v; drawn in %s", f.err, path)
	}
}

// faulty is a key whose calls have no valid order.
type faulty struct {
	err   error
	model porcupine.Model
	info  porcupine.LinearizationInfo
}

// checkKeys checks each key separately.
func checkKeys(ops []Op) []faulty {
	var all []faulty
	keys := byKey(ops)
	for _, key := range sortedKeys(keys) {
		calls := keys[key]
		model := model(calls)
		result, info := porcupine.CheckOperationsVerbose(model, operations(calls), checkWait)
		if result == porcupine.Ok {
			continue
		}
		what := "the history of a key is not linearizable"
		if result == porcupine.Unknown {
			what = fmt.Sprintf("no order was found within %s for the history of a key", checkWait)
		}
		explained := longest(info)
		slices.SortFunc(calls, byStart)
		var lines []string
		for _, op := range calls {
			// Calls that ended long before the first unexplained one are omitted.
			if op.Return >= explained-time.Second {
				lines = append(lines, op.String())
			}
		}
		if len(lines) > shownOps {
			lines = append(lines[:shownOps], "...")
		}
		all = append(all, faulty{fmt.Errorf("%s, %s (%d calls)\n%s", what, key, len(calls), strings.Join(lines, "\n")), model, info})
	}
	return all
}

// longest finds the longest partial linearization, and returns the start time of its last answered
// call.
func longest(info porcupine.LinearizationInfo) time.Duration {
	var best []porcupine.Operation
	for _, partition := range info.PartialLinearizationsOperations() {
		for _, order := range partition {
			if len(order) > len(best) {
				best = order
			}
		}
	}
	var last time.Duration
	for _, op := range best {
		if op := op.Input.(Op); op.Known {
			last = max(last, op.Call)
		}
	}
	return last
}

// checkRevisions checks all keys together. The revision of a reply must not be lower than that of any
// earlier reply. The revision of a write must be higher, and no two writes may have the same revision.
func checkRevisions(ops []Op) error {
	var calls []Op
	for _, op := range ops {
		if op.Known {
			calls = append(calls, op)
		}
	}
	replies := slices.Clone(calls)
	slices.SortFunc(calls, byStart)
	slices.SortFunc(replies, func(a, b Op) int { return int(a.Return - b.Return) })
	var faults []error
	var newest Op
	writes := map[int64]Op{}
	for _, op := range calls {
		for len(replies) > 0 && replies[0].Return < op.Call {
			if replies[0].Revision > newest.Revision {
				newest = replies[0]
			}
			replies = replies[1:]
		}
		if op.Revision < newest.Revision || op.Wrote() && op.Revision == newest.Revision {
			faults = append(faults, fmt.Errorf("revisions step back:\n%s\n%s", newest, op))
		}
		if !op.Wrote() {
			continue
		}
		if other, twice := writes[op.Revision]; twice {
			faults = append(faults, fmt.Errorf("two writes have one revision:\n%s\n%s", other, op))
		}
		writes[op.Revision] = op
	}
	if len(faults) > 10 {
		faults = append(faults[:10], fmt.Errorf("and %d more", len(faults)-10))
	}
	return errors.Join(faults...)
}
