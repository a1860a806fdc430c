package twin

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"syscall"
	"time"

	"mainstay.dev/tests/interop/suite/syncs"
)

// lagDelay is the delay of a link with the fault lag.
const lagDelay = 400 * time.Millisecond

var syncDelays = map[string]time.Duration{"stall": syncs.Forever, "slow": 300 * time.Millisecond, "crawl": 1500 * time.Millisecond}

// clock counts the seconds of a schedule. They are negative before its start.
type clock struct{ zero time.Time }

func (c clock) now() float64 { return time.Since(c.zero).Seconds() }

func (c clock) sleepUntil(second float64) { time.Sleep(duration(second - c.now())) }

func duration(seconds float64) time.Duration { return time.Duration(seconds * float64(time.Second)) }

// inject plays the faults of a schedule, and returns when all have ended. The lag is the longest time by which
// a fault began or ended late, in seconds: on a busy disk, a killed process can take seconds to exit.
func (c *cluster) inject(s Schedule, byRole []*member, t clock) (lag float64, failure error) {
	var all sync.WaitGroup
	var mu sync.Mutex
	for _, f := range s.faults {
		var farEnds []int
		for _, r := range f.farEnds(s.size) {
			if r == clients {
				farEnds = append(farEnds, int(clients))
			} else {
				farEnds = append(farEnds, byRole[r].position)
			}
		}
		for n, r := range f.who {
			changeAt := func(second float64, by int) bool {
				t.sleepUntil(second)
				err := c.change(f.kind, byRole[r], farEnds, by)
				mu.Lock()
				defer mu.Unlock()
				// A change of members takes as long as the cluster needs.
				if f.kind != "replace" {
					lag = max(lag, t.now()-second)
				}
				if err != nil {
					failure = errors.Join(failure, fmt.Errorf("%s:%s: %w", f.kind, r, err))
				}
				return err == nil
			}
			all.Go(func() {
				if changeAt(float64(f.at), 1) {
					changeAt(f.end(n), -1)
				}
			})
		}
	}
	all.Wait()
	return lag, failure
}

// change begins a fault of one member if by is 1, and ends it if by is -1.
func (c *cluster) change(kind string, m *member, farEnds []int, by int) error {
	switch kind {
	case "stall", "slow", "crawl":
		m.disk.AddDelay(time.Duration(by) * syncDelays[kind])
	case "logstall":
		m.disk.AddLogDelay(time.Duration(by) * syncDelays["stall"])
	case "dbstall", "dbcrawl":
		m.disk.AddDatabaseDelay(time.Duration(by) * syncDelays[strings.TrimPrefix(kind, "db")])
	case "pause":
		return c.changeProcess(m, 0, by)
	case "kill":
		return c.changeProcess(m, by, 0)
	case "replace":
		if by > 0 {
			return c.remove(m)
		}
		return c.rejoin(m)
	default:
		for _, end := range farEnds {
			changeLinks(kind, &c.links[m.position][end], &c.links[end][m.position], int64(by))
		}
	}
	return nil
}

// changeProcess adds to the numbers of faults that keep a member down and paused, and makes its process match them.
func (c *cluster) changeProcess(m *member, kills, pauses int) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.kills, m.pauses = m.kills+kills, m.pauses+pauses
	if m.kills > 0 {
		m.kill()
		return nil
	}
	if kills < 0 {
		if err := c.start(m); err != nil {
			return err
		}
	}
	// A signal fails only if the member has exited, which is counted as a crash.
	if m.pauses > 0 {
		_ = m.process.Load().Signal(syscall.SIGSTOP)
	} else if pauses < 0 {
		_ = m.process.Load().Resume()
	}
	return nil
}

func changeLinks(kind string, out, in *link, by int64) {
	switch kind {
	case "cut":
		out.cuts.Add(by)
		in.cuts.Add(by)
	case "mute":
		out.cuts.Add(by)
	case "deaf":
		in.cuts.Add(by)
	case "reset":
		out.resets.Add(by)
		in.resets.Add(by)
	case "lag":
		out.lags.Add(by)
		in.lags.Add(by)
	}
}
