package twin

import (
	"slices"
	"strings"
)

// Figure is a measure of what clients have suffered in a run. Lower is better.
type Figure struct {
	Name string
	// margin is the largest difference that is ignored: about one second's worth.
	margin float64
	// isNoisy marks figures that depend on chance, such as the member at which a stream happens to be.
	isNoisy bool
	of      func(*Run) float64
}

// class selects the calls of a figure.
type class struct{ isWrite, isPinned bool }

var (
	writesOfAll, pinnedWrites = class{true, false}, class{true, true}
	readsOfAll, pinnedReads   = class{false, false}, class{false, true}
)

// Figures are all that is compared.
var Figures = []Figure{
	{"failed writes, all endpoints", 2, false, writesOfAll.failures},
	{"failed writes, pinned", 2, false, pinnedWrites.failures},
	{"failed reads, all endpoints", 1, false, readsOfAll.failures},
	{"failed reads, pinned", 1, false, pinnedReads.failures},
	{"longest wait of writes, all endpoints", 1, false, writesOfAll.longestWait},
	{"longest wait of writes, pinned", 1, false, pinnedWrites.longestWait},
	{"longest wait of reads, all endpoints", 1, false, readsOfAll.longestWait},
	{"longest wait of reads, pinned", 1, false, pinnedReads.longestWait},
	{"lost leases, all endpoints", 0, true, ended("keepalive", false)},
	{"lost leases, pinned", 0, false, ended("keepalive", true)},
	{"expired leases, all endpoints", 0, true, ended("renewed", false)},
	{"expired leases, pinned", 0, false, ended("renewed", true)},
	{"ended watches, all endpoints", 0, true, ended("watch", false)},
	{"ended watches, pinned", 0, false, ended("watch", true)},
	{"failed writes stored after a later one", 0, true, (*Run).overtaken},
	{"writes proposed after their client left", 0, false, func(r *Run) float64 { return count(r.Calls, func(c *Call) bool { return c.IsProposedLate }) }},
	{"elections", 1, false, func(r *Run) float64 { return float64(r.Elections) }},
	{"crashes", 0, false, func(r *Run) float64 { return float64(r.Crashes) }},
	{"seconds until all members serve", 1, false, func(r *Run) float64 { return r.Recovery }},
}

func count[T any](all []T, is func(T) bool) (n float64) {
	for _, one := range all {
		if is(one) {
			n++
		}
	}
	return n
}

// contains leaves out hasty puts, which are meant to fail.
func (k class) contains(c *Call) bool {
	return c.Kind != "hasty" && k == class{c.isWrite(), c.isPinned()}
}

func (k class) failures(r *Run) float64 {
	return count(r.Calls, func(c *Call) bool { return k.contains(c) && c.hasFailed() })
}

// longestWait is the longest time from the start of a call until it, or a later one of its client, succeeded.
func (k class) longestWait(r *Run) (longest float64) {
	// firstSuccess contains, for each client, the earliest end of a success among the calls that were visited.
	firstSuccess := map[string]float64{}
	for _, c := range slices.Backward(r.Calls) {
		if !k.contains(c) {
			continue
		}
		if _, isKnown := firstSuccess[c.Client]; !isKnown {
			firstSuccess[c.Client] = c.Start + callTimeout.Seconds()
		}
		if !c.hasFailed() {
			firstSuccess[c.Client] = min(firstSuccess[c.Client], c.End)
		}
		longest = max(longest, firstSuccess[c.Client]-c.Start)
	}
	return longest
}

func ended(kind string, isPinned bool) func(*Run) float64 {
	return func(r *Run) float64 {
		return count(r.Ended, func(name string) bool {
			parts := strings.Split(name, "/")
			return parts[0] == kind && (parts[1] != allEndpoints) == isPinned
		})
	}
}

// overtaken counts the failed writes that were stored after a successful one which began when they had failed.
func (r *Run) overtaken() float64 {
	return count(r.Calls, func(c *Call) bool {
		return c.hasFailed() && slices.ContainsFunc(r.Calls, func(later *Call) bool {
			return !later.hasFailed() && later.Start > c.End && 0 < later.Stored && later.Stored < c.Stored
		})
	})
}

func (f Figure) values(runs []*Run) (values []float64) {
	for _, r := range runs {
		values = append(values, f.of(r))
	}
	return values
}

// isWorse reports whether each of these runs is beyond each of the others by more than the margin.
func (f Figure) isWorse(these, others []*Run) bool {
	return slices.Min(f.values(these)) > slices.Max(f.values(others))+f.margin
}
