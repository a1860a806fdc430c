package differential

import (
	"context"
	"slices"
)

// attemptsMax is the maximum number of runs in the search for a shorter sequence. Each run starts
// two servers.
const attemptsMax = 80

// replayable returns the steps that make sense in any order. Steps on open watch streams depend on
// each other, so differences in events are not minimised.
func replayable(steps []step) []step {
	return slices.DeleteFunc(slices.Clone(steps), func(s step) bool {
		switch s.(type) {
		case unary, rangeStream, keepAlive, sequence, firstWatchReply:
			return false
		}
		return true
	})
}

// differs repeats steps on two new sides, and reports whether any outcome differs.
func differs(ctx context.Context, a, b *side, steps []step, allowed allowances) bool {
	for index, st := range steps {
		var x, y outcome
		both(func() { x = st.run(ctx, a) }, func() { y = st.run(ctx, b) })
		if len(compareOutcomes(st, x, y)) > 0 && allowed.rule(steps[:index], st, x, y) == "" {
			return true
		}
	}
	return false
}

// minimise repeatedly removes parts of a sequence, in decreasing sizes, as long as the rest still
// shows the difference. It stops after attemptsMax attempts and returns the shortest sequence
// found.
func minimise(steps []step, shows func([]step) bool) []step {
	attempts := 0
	try := func(s []step) bool {
		attempts++
		return attempts <= attemptsMax && shows(s)
	}
	if !try(steps) {
		return nil
	}
	for part := (len(steps) + 1) / 2; part > 0; part /= 2 {
		for at := 0; at < len(steps); {
			rest := slices.Concat(steps[:at], steps[min(at+part, len(steps)):])
			if len(rest) > 0 && try(rest) {
				steps = rest
			} else {
				at += part
			}
		}
	}
	return steps
}
