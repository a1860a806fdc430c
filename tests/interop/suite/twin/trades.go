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

// situations limit trades to the outcomes in which their cause can have occurred.
var situations = map[string]func(Outcome) bool{
	"the leader reaches no quorum": func(o Outcome) bool {
		s := o.Schedule
		// Once a fault has hit the first leader, any member may lead.
		mayChange := s.has(func(f fault) bool { return slices.Contains(f.who, leader) })
		return s.lasts(step, func(r role, second float64) bool {
			return (r == leader || mayChange) && s.connects(r, r, second) && !s.reachesQuorum(r, second)
		})
	},
	"a member is out of reach for 3 s, and etcd has an election": func(o Outcome) bool {
		s := o.Schedule
		isOut := s.lasts(3, func(r role, second float64) bool {
			return !s.reachesQuorum(r, second) || !s.connects(r, clients, second)
		})
		return isOut && o.referenceElects()
	},
	"a member reaches no quorum while its disk hangs": func(o Outcome) bool {
		return o.Schedule.lasts(1, o.Schedule.hangsAlone)
	},
	"the leader is cut off while its disk and a quorum of disks hang, etcd has no election, and at most a second is lost": func(o Outcome) bool {
		s := o.Schedule
		isCutOff := s.lasts(1, func(r role, second float64) bool {
			return r == leader && s.hangsAlone(r, second) && s.isQuorum(func(other role) bool { return s.hangs(other, second) })
		})
		// Each member has a pinned client, which writes twice a second.
		beyondSecond := Figure{margin: float64(2 * s.size), of: pinnedWrites.failures}
		return isCutOff && !o.referenceElects() && !beyondSecond.isWorse(o.Runs[candidate], o.Runs[reference])
	},
}

// referenceElects reports whether any run of the reference has an election.
func (o Outcome) referenceElects() bool {
	return slices.ContainsFunc(o.Runs[reference], func(r *Run) bool { return r.Elections > 0 })
}

// hangs reports whether the disk of a member hangs.
func (s Schedule) hangs(r role, second float64) bool {
	return s.has(func(f fault) bool {
		n := slices.Index(f.who, r)
		return strings.HasSuffix(f.kind, "stall") && n >= 0 && float64(f.at) <= second && second <= f.end(n)
	})
}

// hangsAlone reports whether a member runs with a hung disk, and reaches no quorum.
func (s Schedule) hangsAlone(r role, second float64) bool {
	return s.hangs(r, second) && s.connects(r, r, second) && !s.reachesQuorum(r, second)
}

// step is the time in which no fault begins or ends, in seconds.
const step = 0.5

// lasts reports whether a condition holds for one member for this many seconds in a row.
func (s Schedule) lasts(seconds float64, holds func(r role, second float64) bool) bool {
	for r := range role(s.size) {
		for second, held := step/2, 0.0; second < s.end(); second += step {
			if held += step; !holds(r, second) {
				held = 0
			} else if held >= seconds {
				return true
			}
		}
	}
	return false
}

func (s Schedule) reachesQuorum(r role, second float64) bool {
	return s.isQuorum(func(other role) bool { return s.connects(r, other, second) })
}

// isQuorum reports whether a condition holds for more than half of the members.
func (s Schedule) isQuorum(holds func(role) bool) bool {
	count := 0
	for r := range role(s.size) {
		if holds(r) {
			count++
		}
	}
	return count > s.size/2
}

// connects reports whether two ends of a link run and hear each other.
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
func tradeFor(o Outcome, figure string) string {
	for _, t := range trades {
		if slices.Contains(t.figures, figure) && situations[t.situation](o) {
			return t.title
		}
	}
	return ""
}
