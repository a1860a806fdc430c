package twin

import (
	_ "embed"
	"slices"
	"strings"
)

//go:embed trades.tsv
var tradesText string

// trade is a loss that was accepted for a gain elsewhere. docs/replacing-etcd.md states each under its title.
type trade struct {
	title string
	// situation is a key of [situations].
	situation string
	figures   []string
}

var trades = func() (all []trade) {
	for _, row := range rows(tradesText) {
		all = append(all, trade{row[0], row[1], strings.Split(row[2], "; ")})
	}
	return all
}()

// rows returns the rows of a table with tabs, without its heading.
func rows(table string) (all [][]string) {
	for _, line := range strings.Split(strings.TrimSpace(table), "\n")[1:] {
		all = append(all, strings.Split(line, "\t"))
	}
	return all
}

// situations limit trades to the schedules in which their cause can occur.
var situations = map[string]func(Schedule) bool{
	"a running member reaches no quorum": Schedule.isolatesMember,
}

// isolatesMember reports whether at some time a running member has working links to less than a quorum.
func (s Schedule) isolatesMember() bool {
	for second := 0.25; second < s.end(); second += 0.5 {
		for r := range role(s.size) {
			reached := 0
			for other := range role(s.size) {
				if s.connects(r, other, second) {
					reached++
				}
			}
			if 0 < reached && reached <= s.size/2 {
				return true
			}
		}
	}
	return false
}

// connects reports whether two members run and hear each other.
func (s Schedule) connects(a, b role, second float64) bool {
	return !s.has(func(f fault) bool {
		for n, r := range f.who {
			if second < float64(f.at) || second > f.end(n) || r != a && r != b {
				continue
			}
			switch f.kind {
			case "pause", "kill", "replace":
				return true
			case "cut", "mute", "deaf", "reset":
				if slices.Contains(f.farEnds(s.size), a+b-r) {
					return true
				}
			}
		}
		return false
	})
}

// tradeFor returns the title of the trade that accepts a loss, or "".
func tradeFor(s Schedule, figure string) string {
	for _, t := range trades {
		if slices.Contains(t.figures, figure) && situations[t.situation](s) {
			return t.title
		}
	}
	return ""
}
