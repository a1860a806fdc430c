package cluster

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"

	"mainstay.dev/tests/interop/suite/harness"
)

const (
	// loadWriters is the number of simultaneous puts.
	loadWriters = 8
	// loadPrefix is the prefix of keys that are written once.
	loadPrefix = "load/"
	// spinPrefix is the prefix of keys that are put and deleted repeatedly, so that compactions
	// have data to remove.
	spinPrefix = "spin/"
	// loadPause limits the load during comparisons of hashes, so that etcd's compactions can keep
	// up.
	loadPause = 10 * time.Millisecond
	// putWait is the timeout of one put. The outcome of a put that exceeds it is unknown, and is
	// not checked.
	putWait = time.Second
	// probeEvery is the resolution of [firstAck].
	probeEvery = 5 * time.Millisecond
	// probeWait is the timeout of [firstAck].
	probeWait = 30 * time.Second
)

// load writes each key only once, so that every acknowledged key can later be found at its
// revision. A put that fails is sent to the next member.
type load struct {
	stop context.CancelFunc
	wait sync.WaitGroup
	// pause is the time between two puts of a writer.
	pause time.Duration

	mu sync.Mutex
	// addrs contains the addresses of the members.
	addrs []string
	// acked maps each acknowledged key to its revision.
	acked map[string]int64
	// grown is closed and replaced after every acknowledged put.
	grown chan struct{}
}

// load starts to write to all members as fast as possible.
func (g *group) load() *load {
	g.Helper()
	return g.pacedLoad(0)
}

// pacedLoad is [group.load] with a pause after each put. A member of etcd reads its whole file for
// each compaction, so it falls behind if the file grows and compactions are frequent.
func (g *group) pacedLoad(pause time.Duration) *load {
	g.Helper()
	ctx, stop := context.WithCancel(g.ctx)
	l := &load{stop: stop, pause: pause, acked: map[string]int64{}, grown: make(chan struct{})}
	for _, s := range g.Members {
		l.addrs = append(l.addrs, s.Addr)
	}
	for id := range loadWriters {
		l.wait.Go(func() { l.write(ctx, g.T, id, g.admin) })
	}
	g.Cleanup(l.end)
	return l
}

// use sets the members to which the load is sent.
func (l *load) use(addrs []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.addrs = addrs
}

// end stops the writers and waits for them.
func (l *load) end() {
	l.stop()
	l.wait.Wait()
}

// write runs one writer.
func (l *load) write(ctx context.Context, t testing.TB, id int, login harness.Login) {
	clients := map[string]*harness.Client{}
	defer func() {
		for _, c := range clients {
			_ = c.Close()
		}
	}()
	value := make([]byte, 256)
	rng := rand.New(rand.NewPCG(seed, uint64(id)))
	for n, target := 0, id; ctx.Err() == nil; n++ {
		l.mu.Lock()
		addr := l.addrs[target%len(l.addrs)]
		l.mu.Unlock()
		c := clients[addr]
		if c == nil {
			var err error
			if c, err = dialQuick(addr, login.Dial()); err != nil {
				t.Error(err)
				return
			}
			clients[addr] = c
		}
		for i := range value {
			value[i] = byte(rng.Uint32())
		}
		key := fmt.Sprintf("%s%d/%d", loadPrefix, id, n)
		within, cancel := context.WithTimeout(ctx, putWait)
		r, err := c.KV.Put(within, &pb.PutRequest{Key: []byte(key), Value: value})
		cancel()
		if err != nil {
			target++
			// Members that are down refuse connections immediately, so this pause prevents
			// thousands of attempts a second.
			select {
			case <-ctx.Done():
			case <-time.After(5 * time.Millisecond):
			}
			continue
		}
		l.mu.Lock()
		l.acked[key] = r.Header.Revision
		close(l.grown)
		l.grown = make(chan struct{})
		l.mu.Unlock()
		spin(ctx, c, id, n)
		if l.pause > 0 {
			select {
			case <-ctx.Done():
			case <-time.After(l.pause):
			}
		}
	}
}

// spin puts or deletes one of a few keys under spinPrefix. The outcome is not checked.
func spin(ctx context.Context, c *harness.Client, id, n int) {
	ctx, cancel := context.WithTimeout(ctx, putWait)
	defer cancel()
	key := fmt.Appendf(nil, "%s%d/%d", spinPrefix, id, n%7)
	if n%3 == 2 {
		_, _ = c.KV.DeleteRange(ctx, &pb.DeleteRangeRequest{Key: key})
		return
	}
	_, _ = c.KV.Put(ctx, &pb.PutRequest{Key: key, Value: key})
}

// dialQuick connects to a member. It reconnects quickly after the member was down.
func dialQuick(addr string, extra ...grpc.DialOption) (*harness.Client, error) {
	return harness.Dial(addr, append(extra, grpc.WithConnectParams(grpc.ConnectParams{
		Backoff: backoff.Config{BaseDelay: 20 * time.Millisecond, Multiplier: 1.5, MaxDelay: 200 * time.Millisecond},
	}))...)
}

// await waits until n more puts are acknowledged.
func (l *load) await(g *group, n int) {
	g.Helper()
	l.mu.Lock()
	enough := len(l.acked) + n
	l.mu.Unlock()
	for {
		l.mu.Lock()
		has, grown := len(l.acked), l.grown
		l.mu.Unlock()
		if has >= enough {
			return
		}
		select {
		case <-grown:
		case <-g.ctx.Done():
			g.Fatalf("%d of %d puts are acknowledged: %v", has, enough, g.ctx.Err())
		}
	}
}

// check stops the load, and checks that every running member has each acknowledged key at its
// revision.
func (l *load) check(g *group) {
	g.Helper()
	l.end()
	for _, i := range g.Running() {
		s := g.Members[i]
		found := map[string]int64{}
		c := s.Client(g.T)
		g.insist(func() error {
			r, err := c.KV.Range(g.ctx, &pb.RangeRequest{Key: []byte(loadPrefix), RangeEnd: []byte(loadPrefix + "~"), KeysOnly: true})
			for _, kv := range r.GetKvs() {
				found[string(kv.Key)] = kv.ModRevision
			}
			return err
		})
		lost := 0
		for key, revision := range l.acked {
			if found[key] != revision {
				if lost++; lost < 10 {
					g.Errorf("%s at %s: %s was acknowledged at revision %d, and is at %d", s.Bin.Label, s.Addr, key, revision, found[key])
				}
			}
		}
		if lost > 0 {
			g.Fatalf("%s at %s: %d of %d acknowledged puts are lost", s.Bin.Label, s.Addr, lost, len(l.acked))
		}
	}
	g.Logf("%d acknowledged puts, all there", len(l.acked))
}

// firstAck sends puts to the members continuously. It returns the time from since until the first
// acknowledgement of a put that was sent after that time.
func firstAck(ctx context.Context, since time.Time, clients []*harness.Client) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, probeWait)
	var wait sync.WaitGroup
	defer wait.Wait()
	defer cancel()
	acked := make(chan time.Duration, 1)
	tick := time.NewTicker(probeEvery)
	defer tick.Stop()
	for {
		for _, c := range clients {
			wait.Go(func() {
				if _, err := c.KV.Put(ctx, &pb.PutRequest{Key: []byte("probe")}); err == nil {
					select {
					case acked <- time.Since(since):
					default:
					}
				}
			})
		}
		select {
		case took := <-acked:
			return took, nil
		case <-ctx.Done():
			return 0, errors.New("no put is acknowledged")
		case <-tick.C:
		}
	}
}

// quantile returns a quantile of times, which it sorts.
func quantile(times []time.Duration, q float64) time.Duration {
	slices.Sort(times)
	return times[min(len(times)-1, int(q*float64(len(times))))].Round(time.Millisecond)
}
