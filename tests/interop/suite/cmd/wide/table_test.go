package main

import (
	"fmt"
	"path/filepath"
	"testing"
)

func TestGoal(t *testing.T) {
	// In each case, nine rows are at 0.5, and the peer needs 100 ms for every row.
	for name, c := range map[string]struct {
		ours []row
		met  bool
	}{
		"one in ten at 1":      {[]row{{Work: "a", CPU: 100}}, true},
		"two above a half":     {[]row{{Work: "a", CPU: 51}, {Work: "b", CPU: 51}}, false},
		"one above 1":          {[]row{{Work: "a", CPU: 100.01}}, false},
		"a large one above 1":  {[]row{{Work: "a", CPU: 101, Large: true}}, false},
		"an exempt one":        {[]row{{Work: "first login", CPU: 200}}, true},
		"a failure":            {[]row{{Work: "a", CPU: 1, Error: "refused"}}, false},
		"a later row replaces": {[]row{{Work: "a", Error: "refused"}, {Work: "a", CPU: 1}}, true},
	} {
		*out = filepath.Join(t.TempDir(), "rows")
		for i := range 9 {
			c.ours = append(c.ours, row{Work: fmt.Sprint(i), CPU: 50})
		}
		for _, line := range c.ours {
			(&run{ours: true, large: line.Large}).record(line)
			(&run{large: line.Large}).record(row{Work: line.Work, CPU: 100})
		}
		if readResults(*out).meetGoal() != c.met {
			t.Errorf("%s: the goal must be met: %v", name, c.met)
		}
	}
}
