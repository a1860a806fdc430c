package twin

import (
	"math/rand/v2"
	"slices"
)

// Draw returns different random schedules, which depend only on the seed.
func Draw(seed uint64, count int) (schedules []Schedule) {
	random, seen := rand.New(rand.NewPCG(seed, 0)), map[string]bool{}
	for len(schedules) < count {
		s := Schedule{size: pick(random, 1, 3, 3, 3, 3, 3, 3, 3, 5, 5), hasTLS: random.IntN(5) == 0}
		for n := range pick(random, 1, 1, 2, 2, 3) {
			f := drawFault(random, s.size)
			f.at, f.seconds = min(n, 1)*random.IntN(8), 1+random.IntN(pick(random, 12, 12, 12, 20))
			s.faults = append(s.faults, f)
		}
		if s.validate() == nil && !seen[s.String()] {
			schedules, seen[s.String()] = append(schedules, s), true
		}
	}
	return schedules
}

func drawFault(random *rand.Rand, size int) fault {
	var roles []role
	for _, r := range random.Perm(size) {
		roles = append(roles, role(r))
	}
	linkKind := pick(random, "cut", "cut", "mute", "deaf", "reset", "lag")
	switch n := random.IntN(17); {
	case n == 0:
		return fault{kind: "replace", who: roles[:1]}
	case n == 1:
		return fault{kind: linkKind, who: roles[:1+random.IntN(size)], against: []role{clients}}
	case n == 2:
		// The whole machine has the fault.
		return fault{kind: linkKind, who: roles[:1], against: slices.Concat(roles[1:], []role{clients})}
	case n < 9 && size > 1:
		f := fault{kind: linkKind, who: roles[:1+random.IntN(size/2)]}
		if random.IntN(3) == 0 {
			f.against = roles[size-1:]
		}
		return f
	}
	kind := pick(random, "stall", "stall", "slow", "crawl", "logstall", "dbstall", "dbcrawl", "pause", "pause", "kill", "kill")
	return fault{kind: kind, who: roles[:1+random.IntN(size)]}
}

func pick[T any](random *rand.Rand, choices ...T) T { return choices[random.IntN(len(choices))] }

// smaller returns the next simpler schedules, with the largest steps first.
func (s Schedule) smaller() (all []Schedule) {
	// with puts other faults, or none, in the place of fault i.
	with := func(i int, others ...fault) {
		next := Schedule{s.size, s.hasTLS, slices.Concat(s.faults[:i], others, s.faults[i+1:])}
		if len(next.faults) == 0 {
			return
		}
		earliest := slices.MinFunc(next.faults, func(a, b fault) int { return a.at - b.at }).at
		for n := range next.faults {
			next.faults[n].at -= earliest
		}
		all = append(all, next)
	}
	for i := range s.faults {
		with(i)
	}
	if s.size > 3 {
		all = append(all, Schedule{3, s.hasTLS, s.faults})
	}
	if s.hasTLS {
		all = append(all, Schedule{s.size, false, s.faults})
	}
	for i, f := range s.faults {
		for n := range f.who {
			if len(f.who) > 1 {
				with(i, fault{f.kind, slices.Concat(f.who[:n], f.who[n+1:]), f.against, f.at, f.seconds})
			}
		}
		if f.seconds > 1 {
			with(i, fault{f.kind, f.who, f.against, f.at, f.seconds * 2 / 3})
		}
	}
	return slices.DeleteFunc(all, func(s Schedule) bool { return s.validate() != nil })
}
