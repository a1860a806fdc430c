package history

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"

	"mainstay.dev/tests/interop/suite/harness"
)

const (
	// callWait is the timeout of a call. A few calls use [longCallWait], so that a member that was
	// paused or disconnected still has requests to answer when it returns.
	callWait     = time.Second
	longCallWait = 15 * time.Second
	// probeWait is the timeout of each attempt of [Recorder.Write].
	probeWait = 300 * time.Millisecond
	// firstProbe is the id of the first additional caller. It is higher than all client ids.
	firstProbe = 1000
	// keysAtOnce is the number of keys that the clients share.
	keysAtOnce = 3
	// refusedPause is the pause after an error. Without it, clients would call a member that is
	// down thousands of times a second.
	refusedPause = 20 * time.Millisecond
)

// Load defines the calls of a [Recorder]'s clients.
type Load struct {
	// Clients is the number of clients at each member.
	Clients int
	// Pause is the maximum pause between two calls of a client. The actual pauses are random.
	Pause time.Duration
	// Seed is the seed of the random calls.
	Seed uint64
	// Serializable makes reads serializable, so that the history is not linearizable. This verifies
	// that the checker detects stale reads.
	Serializable bool
	// Padding is the number of spaces after each value, which make requests and replies large.
	Padding int
	// Holders is the number of clients that renew leases at random members.
	Holders int
}

// Recorder has clients that call members, and records their calls.
type Recorder struct {
	stop  context.CancelFunc
	wait  sync.WaitGroup
	began time.Time
	addrs []string
	// serializable is true if reads are serializable.
	serializable bool
	padding      string

	mu  sync.Mutex
	ops []Op
	// round is the number of the current set of keys.
	round int
	// probes is the number of additional callers.
	probes int
	// acked is the number of answered calls. The channel grown is closed and replaced after each one.
	acked int
	grown chan struct{}
	// leasesEnded is the number of leases whose end was seen. earlyLeases describes those that ended too soon.
	leasesEnded int
	earlyLeases []error
}

// Record starts clients at the members of a cluster. They run until the end of the test, or until
// [Recorder.End].
func Record(t testing.TB, c *harness.Cluster, load Load) *Recorder {
	t.Helper()
	ctx, stop := context.WithCancel(t.Context())
	r := &Recorder{stop: stop, began: time.Now(), grown: make(chan struct{})}
	for _, s := range c.Members {
		r.addrs = append(r.addrs, s.Addr)
	}
	t.Cleanup(r.End)
	r.serializable = load.Serializable
	r.padding = strings.Repeat(" ", load.Padding)
	for id := range load.Holders {
		if err := r.holdLeases(ctx, id); err != nil {
			t.Fatal(err)
		}
	}
	for id := range load.Clients * len(r.addrs) {
		w, err := r.dial(id%len(r.addrs), id, load.Seed)
		if err != nil {
			t.Fatal(err)
		}
		r.wait.Go(func() {
			defer w.api.Close()
			for ctx.Err() == nil {
				w.call(ctx)
				select {
				case <-ctx.Done():
				case <-time.After(rand.N(load.Pause + 1)):
				}
			}
		})
	}
	return r
}

// dial creates a client of a member. It reconnects quickly after the member was down.
func (r *Recorder) dial(member, id int, seed uint64) (*caller, error) {
	api, err := harness.Dial(r.addrs[member], grpc.WithConnectParams(grpc.ConnectParams{
		Backoff:           backoff.Config{BaseDelay: 20 * time.Millisecond, Multiplier: 1.5, MaxDelay: 200 * time.Millisecond},
		MinConnectTimeout: callWait,
	}))
	return &caller{r: r, api: api, member: member, id: id, rng: rand.New(rand.NewPCG(seed, uint64(id)))}, err
}

// Now returns the time since the start of the recording.
func (r *Recorder) Now() time.Duration { return time.Since(r.began) }

// NextRound makes the clients use new keys. This limits the number of calls on each key, and thus the time
// that the check takes.
func (r *Recorder) NextRound() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.round++
}

// key returns a random key of the current set.
func (r *Recorder) key(rng *rand.Rand) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return keyName(r.round, rng.IntN(keysAtOnce))
}

func keyName(round, n int) string { return fmt.Sprintf("history/%d/%d", round, n) }

// add records a call.
func (r *Recorder) add(op Op) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.ops = append(r.ops, op)
	if !op.Known {
		return
	}
	r.acked++
	close(r.grown)
	r.grown = make(chan struct{})
}

// Calls returns the number of calls that have ended, with or without a reply.
func (r *Recorder) Calls() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.ops)
}

// Await waits until n more calls are answered.
func (r *Recorder) Await(ctx context.Context, n int) error {
	r.mu.Lock()
	enough := r.acked + n
	r.mu.Unlock()
	for {
		r.mu.Lock()
		has, grown := r.acked, r.grown
		r.mu.Unlock()
		if has >= enough {
			return nil
		}
		select {
		case <-grown:
		case <-ctx.Done():
			return fmt.Errorf("%d of %d calls are answered: %w", has, enough, context.Cause(ctx))
		}
	}
}

// Write sends puts to all these members repeatedly until one is acknowledged, and returns how long
// that took. The puts are part of the history.
func (r *Recorder) Write(ctx context.Context, members ...int) (time.Duration, error) {
	since := time.Now()
	ctx, stop := context.WithCancel(ctx)
	var wait sync.WaitGroup
	defer wait.Wait()
	defer stop()
	errs := make(chan error, len(members))
	for _, member := range members {
		w, err := r.probe(member)
		if err != nil {
			return 0, err
		}
		wait.Go(func() {
			defer w.api.Close()
			errs <- w.insist(ctx, Put, r.key(w.rng), probeWait)
		})
	}
	var last error
	for range members {
		if last = <-errs; last == nil {
			return time.Since(since), nil
		}
	}
	return time.Since(since), fmt.Errorf("no put is acknowledged by any of the members %v: %w", members, last)
}

// Try makes one call of each kind at each of these members, and returns the answered ones. The
// calls are part of the history.
func (r *Recorder) Try(ctx context.Context, members ...int) ([]Op, error) {
	var wait sync.WaitGroup
	var mu sync.Mutex
	var answered []Op
	for _, member := range members {
		for _, kind := range []Kind{Get, Put, Delete, Swap} {
			w, err := r.probe(member)
			if err != nil {
				return nil, err
			}
			wait.Go(func() {
				defer w.api.Close()
				if op := w.once(ctx, kind, r.key(w.rng), callWait); op.Known {
					mu.Lock()
					defer mu.Unlock()
					answered = append(answered, op)
				}
			})
		}
	}
	wait.Wait()
	return answered, nil
}

// Read reads all keys that were ever used from one member. The reads are part of the history.
func (r *Recorder) Read(ctx context.Context, member int) error {
	w, err := r.probe(member)
	if err != nil {
		return err
	}
	defer w.api.Close()
	r.mu.Lock()
	rounds := r.round + 1
	r.mu.Unlock()
	for round := range rounds {
		for n := range keysAtOnce {
			if err := w.insist(ctx, Get, keyName(round, n), longCallWait); err != nil {
				return err
			}
		}
	}
	return nil
}

// probe creates an additional caller.
func (r *Recorder) probe(member int) (*caller, error) {
	r.mu.Lock()
	r.probes++
	id := firstProbe + r.probes
	r.mu.Unlock()
	return r.dial(member, id, uint64(id))
}

// End stops the clients and waits for them.
func (r *Recorder) End() {
	r.stop()
	r.wait.Wait()
}

// Answered returns the answered calls at these members that lie within the interval [from, to).
func (r *Recorder) Answered(from, to time.Duration, members ...int) []Op {
	r.mu.Lock()
	defer r.mu.Unlock()
	var all []Op
	for _, op := range r.ops {
		if op.Known && op.Call >= from && op.Return < to && slices.Contains(members, op.Member) {
			all = append(all, op)
		}
	}
	return all
}

// Ops stops the clients and returns the history.
func (r *Recorder) Ops() []Op {
	r.End()
	return r.ops
}

// Check stops the clients, reads every key from every member, and checks the history.
func (r *Recorder) Check(ctx context.Context, t testing.TB) {
	t.Helper()
	r.End()
	for member := range r.addrs {
		if err := r.Read(ctx, member); err != nil {
			t.Errorf("member %d does not answer: %v", member, err)
		}
	}
	unknown, refused, wrote := 0, 0, 0
	for _, op := range r.ops {
		if op.Refused() && op.Kind != Get {
			refused++
		} else if !op.Known && op.Kind != Get {
			unknown++
		}
		if op.Wrote() {
			wrote++
		}
	}
	t.Logf("%d calls on %d keys: %d answered, among them %d writes; %d writes are refused, and of %d the outcome is unknown; %d leases have expired",
		len(r.ops), keysAtOnce*(r.round+1), r.acked, wrote, refused, unknown, r.leasesEnded)
	for _, err := range r.earlyLeases {
		t.Error(err)
	}
	check(t, r.ops)
}
