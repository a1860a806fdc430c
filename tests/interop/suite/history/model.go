package history

import (
	"fmt"
	"slices"

	"github.com/anishathalye/porcupine"
)

// state is the state of one key.
type state struct {
	// value is empty if the key does not exist.
	value string
	// revision is the revision of the key's last change. If exact is false, it is only a lower
	// bound, because the last change was a write without a reply. Later calls show whether such a
	// write was executed, and at which revision.
	revision int64
	exact    bool
}

// search is a state of the search for an order.
//
// Unanswered deletes differ only in their start times. So if any order explains the history, an
// order with these deletes sorted by start time does too. Trying only that order avoids a search
// through all their subsets: a cluster without a leader refuses dozens of deletes a second.
type search struct {
	state
	// deletes is the number of such deletes so far.
	deletes int
	// witnesses is the number of answered calls so far that have seen the current value.
	witnesses int
}

// model returns the model of the key of these calls for porcupine.
//
// No value is written twice, so a value can be replaced only after all calls that have seen it. Without
// this rule, the search notices a call that it has passed over only at that call's reply. After a long
// outage, it would try every subset of the waiting calls until then.
func model(calls []Op) porcupine.Model {
	witnesses := map[string]int{}
	for _, op := range calls {
		if op.Known {
			witnesses[op.Before.Value]++
		}
	}
	return porcupine.Model{
		Init: func() any { return search{} },
		Step: func(from, input, output any) (possible bool, next any) {
			s := from.(search)
			if position, ordered := output.(int); ordered {
				if position != s.deletes {
					return false, s
				}
				s.deletes++
			}
			op, before := input.(Op), s.value
			possible, s.state = step(s.state, op)
			if op.Known && before != "" {
				s.witnesses++
			}
			if s.value != before && before != "" {
				possible, s.witnesses = possible && s.witnesses == witnesses[before], 0
			}
			return possible, s
		},
		DescribeOperation: func(input, _ any) string { return input.(Op).String() },
		DescribeState:     func(s any) string { return fmt.Sprintf("%+v", s) },
	}
}

// step reports whether a call is possible in a state, and returns the next state.
func step(s state, op Op) (bool, state) {
	if !op.Known {
		return true, stepUnknown(s, op)
	}
	if !s.shows(op.Before) {
		return false, s
	}
	if op.Before.Mod != 0 {
		s.revision, s.exact = op.Before.Mod, true
	}
	if op.Kind == Swap && op.Swapped != (op.Before.Value == op.Expect) {
		return false, s
	}
	if !op.Wrote() {
		return op.Revision >= s.revision, s
	}
	if op.Revision <= s.revision {
		return false, s
	}
	s.revision, s.exact = op.Revision, true
	switch op.Kind {
	case Put, Swap:
		s.value = op.Value
	case Delete:
		s.value = ""
	}
	return true, s
}

// stepUnknown returns the state after a write without a reply was executed. This also covers a write
// that was never executed, because the checker can order it after all other calls.
func stepUnknown(s state, op Op) state {
	switch {
	case op.Kind == Delete && s.value == "", op.Kind == Swap && s.value != op.Expect:
		return s
	case op.Kind == Delete:
		return state{revision: s.revision + 1}
	}
	return state{value: op.Value, revision: s.revision + 1}
}

// shows reports whether a call in this state can have seen this content.
func (s state) shows(seen Seen) bool {
	if (seen.Mod == 0) != (s.value == "") || seen.Value != s.value {
		return false
	}
	if seen.Mod == 0 {
		return true
	}
	return seen.Mod == s.revision || !s.exact && seen.Mod >= s.revision
}

// byKey groups the relevant calls by key.
//
// Refused calls have no effect, and reads without a reply are irrelevant.
// A put or swap without a reply is omitted if its value was
// never seen. Every answered call reports the previous content of the key, so such a write can only
// have been followed by another write without a reply, and the history has the same explanations
// without it. This is important, because each unanswered call can double the time of the check.
func byKey(ops []Op) map[string][]Op {
	found := map[string]bool{}
	for _, op := range ops {
		if op.Known {
			found[op.Before.Value] = true
		}
	}
	keys := map[string][]Op{}
	for _, op := range ops {
		if op.Refused() {
			continue
		}
		if op.Known || op.Kind == Delete || op.Kind != Get && found[op.Value] {
			keys[op.Key] = append(keys[op.Key], op)
		}
	}
	return keys
}

// operations converts the calls for porcupine. Calls without a reply are treated as never returning.
// The output of an unanswered delete is its position among the unanswered deletes; see [search].
func operations(ops []Op) []porcupine.Operation {
	var end int64
	for _, op := range ops {
		end = max(end, int64(op.Return)+1)
	}
	var all []porcupine.Operation
	deletes := 0
	for _, op := range slices.SortedFunc(slices.Values(ops), byStart) {
		back := int64(op.Return)
		if !op.Known {
			back = end
		}
		var position any
		if !op.Known && op.Kind == Delete {
			position = deletes
			deletes++
		}
		all = append(all, porcupine.Operation{ClientId: op.Client, Input: op, Output: position, Call: int64(op.Call), Return: back})
	}
	return all
}

// sortedKeys returns the keys of a map in order.
func sortedKeys(keys map[string][]Op) []string {
	var names []string
	for key := range keys {
		names = append(names, key)
	}
	slices.Sort(names)
	return names
}
