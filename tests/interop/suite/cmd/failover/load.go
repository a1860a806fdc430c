package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	// pause is the time between two calls of a caller.
	pause = 5 * time.Millisecond
	// callTimeout is longer than the servers' own timeouts, so that errors come from the servers.
	callTimeout = 30 * time.Second
)

// call is one finished request.
type call struct {
	begun, ended time.Time
	err          error
}

// caller sends one request at a time, and records each.
type caller struct {
	mu    sync.Mutex
	calls []call
}

// load is a set of running callers.
type load struct {
	// writers and readers are indexed by member, if they are connected to members.
	writers, readers []*caller
	ctx              context.Context
	cancel           context.CancelFunc
	running          sync.WaitGroup
	clients          []*clientv3.Client
}

func newLoad() *load {
	l := &load{}
	l.ctx, l.cancel = context.WithCancel(context.Background())
	return l
}

// startLoad connects a writer and a linearizable reader to each member, and waits until all are served.
func startLoad(c *cluster, pause time.Duration) (*load, error) {
	l := newLoad()
	for i := range size {
		client, err := c.client(i)
		if err != nil {
			l.stop()
			return nil, err
		}
		key := fmt.Sprint("load/", i)
		l.clients = append(l.clients, client)
		l.writers = append(l.writers, l.add(pause, put(client, key)))
		l.readers = append(l.readers, l.add(pause, get(client, key)))
	}
	if err := served(l.all(), time.Now()); err != nil {
		l.stop()
		return nil, err
	}
	return l, nil
}

func put(client *clientv3.Client, key string) func(context.Context) error {
	value := strings.Repeat("v", 256)
	return func(ctx context.Context) error {
		_, err := client.Put(ctx, key, value)
		return err
	}
}

func get(client *clientv3.Client, key string) func(context.Context) error {
	return func(ctx context.Context) error {
		_, err := client.Get(ctx, key)
		return err
	}
}

func (l *load) add(pause time.Duration, request func(context.Context) error) *caller {
	c := &caller{}
	l.running.Go(func() {
		for {
			ctx, cancel := context.WithTimeout(l.ctx, callTimeout)
			begun := time.Now()
			err := request(ctx)
			ended := time.Now()
			cancel()
			if l.ctx.Err() != nil {
				return
			}
			c.mu.Lock()
			c.calls = append(c.calls, call{begun, ended, err})
			c.mu.Unlock()
			time.Sleep(pause)
		}
	})
	return c
}

func (l *load) all() []*caller { return slices.Concat(l.writers, l.readers) }

func (l *load) stop() {
	l.cancel()
	l.running.Wait()
	for _, client := range l.clients {
		_ = client.Close()
	}
}

// pick returns the callers of some members.
func pick(callers []*caller, members ...int) (picked []*caller) {
	for _, member := range members {
		picked = append(picked, callers[member])
	}
	return picked
}

// since returns the calls that have ended after a moment.
func (c *caller) since(moment time.Time) []call {
	c.mu.Lock()
	defer c.mu.Unlock()
	first, _ := slices.BinarySearchFunc(c.calls, moment, func(c call, t time.Time) int { return c.ended.Compare(t) })
	return c.calls[first:len(c.calls):len(c.calls)]
}

// served waits until each caller has had three successful calls that began after the given time.
func served(callers []*caller, after time.Time) error {
	return until(func() error {
		for _, c := range callers {
			successes, last := 0, errors.New("no reply")
			for _, call := range c.since(after) {
				if call.err != nil {
					last = call.err
				} else if call.begun.After(after) {
					successes++
				}
			}
			if successes < 3 {
				return fmt.Errorf("a client is not served: %w", last)
			}
		}
		return nil
	})
}

// waits returns one call for each success, lasting from the first attempt until that success.
func (c *caller) waits(since time.Time) (waits []call) {
	var first time.Time
	for _, attempt := range c.since(since) {
		if first.IsZero() {
			first = attempt.begun
		}
		if attempt.err == nil {
			waits, first = append(waits, call{begun: first, ended: attempt.ended}), time.Time{}
		}
	}
	return waits
}

func (c call) milliseconds() float64 { return milliseconds(c.ended.Sub(c.begun)) }

func milliseconds(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }

// waitsOf returns the waits of several callers in milliseconds.
func waitsOf(callers []*caller, since time.Time) (all []float64) {
	for _, c := range callers {
		for _, wait := range c.waits(since) {
			all = append(all, wait.milliseconds())
		}
	}
	return all
}

// longestWait returns the longest wait in milliseconds. The callers must have been [served] since the given time.
func longestWait(callers []*caller, since time.Time) float64 {
	return slices.Max(waitsOf(callers, since))
}

// failures counts the calls that have failed.
func failures(callers []*caller, since time.Time) (count float64) {
	texts := map[string]int{}
	for _, c := range callers {
		for _, call := range c.since(since) {
			if call.err != nil {
				count++
				texts[call.err.Error()]++
			}
		}
	}
	if *verbose {
		for text, times := range texts {
			fmt.Fprintf(os.Stderr, "    %d times: %s\n", times, text)
		}
	}
	return count
}

func median(values []float64) float64 {
	sorted := slices.Sorted(slices.Values(values))
	return (sorted[(len(sorted)-1)/2] + sorted[len(sorted)/2]) / 2
}
