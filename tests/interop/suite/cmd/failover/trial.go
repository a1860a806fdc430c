package main

import (
	"fmt"
	"os"
	"slices"
	"sync"
	"time"
)

const (
	// sideBySide is the maximum number of clusters of one row.
	sideBySide = 8
	// stuck is the wait beyond which a result depends on the server's timers rather than on the machine.
	stuck = 400 * time.Millisecond
)

// trial is one fault in a cluster under load.
type trial struct {
	*cluster
	*load
	view
	// begun is the moment just before the fault.
	begun time.Time
	// yield lets the next trial begin.
	yield func()
}

// repeat runs a number of trials. They take turns, so that they do not disturb each other, but the next
// trial begins as soon as the current trial's clients are stuck. A cluster is reused if there are more
// trials than clusters, so the fault must then end with a restart of the members.
func repeat(s server, with equipment, count int, fault func(*trial) (figures, error)) ([]figures, error) {
	all := make([]*cluster, count)
	if with == (equipment{}) {
		all = all[:min(count, sideBySide)]
	}
	defer func() {
		for _, c := range all {
			if c != nil {
				c.close()
			}
		}
	}()
	err := parallel(len(all), func(i int) (err error) {
		c, err := startCluster(s, with)
		if err == nil {
			all[i] = c
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	var permit sync.Mutex
	measured := make([]figures, count)
	return measured, parallel(len(all), func(i int) (err error) {
		for run := i; run < count && err == nil; run += len(all) {
			permit.Lock()
			measured[run], err = runTrial(all[i], sync.OnceFunc(permit.Unlock), fault)
		}
		return err
	})
}

func runTrial(c *cluster, yield func(), fault func(*trial) (figures, error)) (_ figures, err error) {
	defer yield()
	t := &trial{cluster: c, yield: yield}
	if err := c.revive(); err != nil {
		return nil, err
	}
	if t.load, err = startLoad(c, pause); err != nil {
		return nil, err
	}
	defer t.stop()
	if t.view, err = c.agree(); err != nil {
		return nil, err
	}
	// A member that has just started may not have all its connections to the others yet.
	time.Sleep(200 * time.Millisecond)
	t.begun = time.Now()
	measured, err := fault(t)
	if *verbose {
		fmt.Fprintf(os.Stderr, "  cluster %d, leader %d, at %s: %s\n", c.number, t.leader, t.begun.Format("15:04:05.000"), measured)
	}
	return measured, err
}

// yieldWhenStuck lets the next trial begin as soon as one of these callers is stuck.
func (t *trial) yieldWhenStuck(callers []*caller) {
	go func() {
		for t.ctx.Err() == nil {
			time.Sleep(stuck / 4)
			recent := time.Now().Add(-stuck)
			if slices.ContainsFunc(callers, func(c *caller) bool { return len(c.since(recent)) == 0 }) {
				t.yield()
				return
			}
		}
	}()
}

// summarize reduces each figure of several runs to one value.
func summarize(runs []figures, reduce func([]float64) float64) figures {
	summary := figures{}
	for name := range runs[0] {
		var values []float64
		for _, run := range runs {
			values = append(values, run[name])
		}
		summary[name] = reduce(values)
	}
	return summary
}

// medians measures a row as the medians of its runs.
func medians(with equipment, fault func(*trial) (figures, error)) func(server) (result, error) {
	return func(s server) (result, error) {
		all, err := repeat(s, with, *runs, fault)
		if err != nil {
			return result{}, err
		}
		return result{Figures: summarize(all, median), Extent: fmt.Sprintf("median of %d", *runs)}, nil
	}
}
