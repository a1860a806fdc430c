package mixin

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"mainstay.dev/tests/interop/suite/harness"
)

const (
	// limit is the maximum duration of the test.
	limit = 2 * time.Minute
	// pause is the real time between two scrapes. The monitor's clock advances by 30 seconds per
	// scrape.
	pause = 300 * time.Millisecond
	// timeout is the maximum time until the queries have the expected results, about six times what
	// they usually need.
	timeout = 40 * time.Second
	// callWait is the timeout of each call that the workload makes.
	callWait = 2 * time.Second
)

// TestMixin checks that every selector has series and every panel has values. While the cluster is
// healthy, no alert may fire. When members or the leader are lost, the corresponding alerts must fire.
func TestMixin(t *testing.T) {
	queries := table(t)
	harness.TargetAndReference(t, func(t *testing.T, bin harness.Binary) {
		t.Parallel()
		c := harness.StartCluster(t, []string{needsExtensive}, bin, bin, bin)
		ctx := harness.Context(t, limit)
		w := watched{newMonitor(t), nil}
		load := newLoad(t, ctx)
		for _, s := range c.Members {
			w.targets = append(w.targets, s.Addr)
			load.use(s)
		}
		w.until(func() []string { return w.complaints(queries, needsNothing, needsExtensive, needsUptime) })
		for _, q := range queries {
			if alarm := w.ask(q.text); q.firesAfter != "" && len(alarm) > 0 {
				t.Errorf("%s fires although nothing is wrong: %v", q.name, alarm)
			}
		}
		for at, event := range []string{memberLost, quorumLost} {
			c.Members[at].Kill()
			w.until(func() []string { return append(w.complaints(queries, event), w.silent(queries, event)...) })
		}
	})
}

// watched is a monitor with the addresses of the members that it scrapes.
type watched struct {
	*monitor
	targets []string
}

// until repeats scrapes until complaints returns nothing.
func (w watched) until(complaints func() []string) {
	w.t.Helper()
	tick := time.NewTicker(pause)
	defer tick.Stop()
	for end := time.Now().Add(timeout); ; <-tick.C {
		w.scrape(w.targets)
		left := complaints()
		if len(left) == 0 {
			return
		}
		if time.Now().After(end) {
			w.t.Fatalf("after %s, targets that do not answer: %v\n%s", timeout, w.down, strings.Join(left, "\n"))
		}
	}
}

// complaints returns the selectors without series and the panels without values. It only checks
// queries whose requirement is in needs.
func (w watched) complaints(queries []query, needs ...string) []string {
	w.t.Helper()
	var all []string
	for _, q := range queries {
		if !slices.Contains(needs, q.needs) {
			continue
		}
		for _, selector := range w.selectors(q.text) {
			if len(w.ask(selector)) == 0 {
				all = append(all, fmt.Sprintf("%s %s: no series for %s", q.kind, q.name, selector))
			}
		}
		if q.kind == "alert" {
			continue
		}
		values := w.ask(q.text)
		if len(values) == 0 {
			all = append(all, fmt.Sprintf("%s %s: no sample", q.kind, q.name))
		}
		for _, v := range values {
			if math.IsNaN(v.F) && q.needs != needsUptime {
				all = append(all, fmt.Sprintf("%s %s: no number for %s", q.kind, q.name, v.Metric))
			}
		}
	}
	return all
}

// silent returns the alerts that should fire after an event, but do not.
func (w watched) silent(queries []query, event string) []string {
	w.t.Helper()
	var all []string
	for _, q := range queries {
		if q.firesAfter == event && len(w.ask(q.text)) == 0 {
			all = append(all, fmt.Sprintf("%s does not fire after %s", q.name, event))
		}
	}
	return all
}

// load sends all kinds of requests to each member until the end of the test. Errors are ignored,
// because members are lost on purpose.
type load struct {
	t    *testing.T
	ctx  context.Context
	wait *sync.WaitGroup
}

func newLoad(t *testing.T, ctx context.Context) load {
	ctx, stop := context.WithCancel(ctx)
	l := load{t, ctx, &sync.WaitGroup{}}
	t.Cleanup(func() {
		stop()
		l.wait.Wait()
	})
	return l
}

func (l load) use(s *harness.Server) {
	l.t.Helper()
	c := s.Client(l.t)
	lease, err := c.Lease.LeaseGrant(l.ctx, &pb.LeaseGrantRequest{TTL: 600})
	if err != nil {
		l.t.Fatal(err)
	}
	alive, err := c.Lease.LeaseKeepAlive(l.ctx)
	if err == nil {
		err = alive.Send(&pb.LeaseKeepAliveRequest{ID: lease.ID})
	}
	if err != nil {
		l.t.Fatal(err)
	}
	events, err := c.Watch.Watch(l.ctx)
	if err == nil {
		all := &pb.WatchCreateRequest{Key: []byte{0}, RangeEnd: []byte{0}}
		err = events.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: all}})
	}
	if err != nil {
		l.t.Fatal(err)
	}
	l.wait.Go(func() {
		for {
			if _, err := events.Recv(); err != nil {
				return
			}
		}
	})
	l.wait.Go(func() { l.call(c, s.Addr) })
}

// call sends a request with the require-leader option, so that a member without a leader refuses the
// request immediately. Otherwise the request would time out, and timing would decide whether the
// server counts that as a failure or as a cancellation.
func (l load) call(c *harness.Client, name string) {
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for n := 0; ; n++ {
		select {
		case <-l.ctx.Done():
			return
		case <-tick.C:
		}
		ctx, cancel := context.WithTimeout(l.ctx, callWait)
		ctx = clientv3.WithRequireLeader(ctx)
		key := fmt.Appendf(nil, "%s/%d", name, n%100)
		_, _ = c.KV.Put(ctx, &pb.PutRequest{Key: key, Value: make([]byte, 512)})
		_, _ = c.KV.Range(ctx, &pb.RangeRequest{Key: key})
		cancel()
	}
}
