package twin

import (
	"errors"
	"fmt"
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

// inject plays the faults of a schedule, and returns when all have ended.
func (c *cluster) inject(s Schedule, byRole []*member, t clock) (failure error) {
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
			all.Go(func() {
				t.sleepUntil(float64(f.at))
				err := c.change(f.kind, byRole[r], farEnds, 1)
				if t.sleepUntil(f.end(n)); err == nil {
					err = c.change(f.kind, byRole[r], farEnds, -1)
				}
				if err != nil {
					mu.Lock()
					defer mu.Unlock()
					failure = errors.Join(failure, fmt.Errorf("%s:%s: %w", f.kind, r, err))
				}
			})
		}
	}
	all.Wait()
	return failure
}

// change begins a fault of one member if by is 1, and ends it if by is -1.
func (c *cluster) change(kind string, m *member, farEnds []int, by int) error {
	switch kind {
	case "stall", "slow", "crawl":
		m.disk.AddDelay(time.Duration(by) * syncDelays[kind])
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
