package main

import (
	"context"
	"fmt"
	"sync"
	"time"
)

const (
	// cutInterval is the time between two calls of one kind during a cut. They do not wait for each other, so
	// that a server which refuses quickly gets as many as one which lets them wait.
	cutInterval = 100 * time.Millisecond

	ownPuts = "failed puts of its own client"
	ownGets = "failed gets of that client"
	allPuts = "failed puts of a client with all endpoints"
	allGets = "failed gets of the client with all endpoints"
)

var ofCut = []string{ownPuts, ownGets, allPuts, allGets}

// cutOff cuts the leader off if offset is 0, otherwise a follower, and counts how many of the calls fail that
// begin during the cut.
func cutOff(offset int, length time.Duration, fromAll bool) func(server) (result, error) {
	measure := medians(withNetwork, func(t *trial) (figures, error) {
		member := (t.leader + offset) % size
		own, err := t.client(member)
		if err != nil {
			return nil, err
		}
		defer own.Close()
		all, err := t.client(0, 1, 2)
		if err != nil {
			return nil, err
		}
		defer all.Close()
		// Only these calls are counted, and they leave the machine to the next trial.
		t.cancel()
		t.running.Wait()
		t.yield()
		t.network.set(faults{cut: func(a, b int) bool { return a == member && (fromAll || b == t.leader) }})
		time.AfterFunc(length, func() { t.network.set(faults{}) })
		return countFailures(int(length/cutInterval), map[string]func(context.Context) error{
			ownPuts: put(own, "own"), ownGets: get(own, "own"), allPuts: put(all, "all"), allGets: get(all, "all"),
		}), nil
	})
	return func(s server) (result, error) {
		r, err := measure(s)
		r.Extent = fmt.Sprintf("of %d each, %s", length/cutInterval, r.Extent)
		return r, err
	}
}

// countFailures makes each request this many times, and waits for all replies.
func countFailures(times int, requests map[string]func(context.Context) error) figures {
	failed := figures{}
	var mu sync.Mutex
	var open sync.WaitGroup
	for name := range requests {
		failed[name] = 0
	}
	for begun, n := time.Now(), 0; n < times; n++ {
		time.Sleep(time.Until(begun.Add(time.Duration(n) * cutInterval)))
		for name, request := range requests {
			open.Go(func() {
				ctx, cancel := context.WithTimeout(context.Background(), callTimeout)
				defer cancel()
				if request(ctx) != nil {
					mu.Lock()
					defer mu.Unlock()
					failed[name]++
				}
			})
		}
	}
	open.Wait()
	return failed
}
