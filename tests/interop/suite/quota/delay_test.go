package quota

import (
	"bufio"
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"mainstay.dev/tests/interop/starter"
	"mainstay.dev/tests/interop/suite/harness"
)

var (
	measure = flag.Duration("measure", 0, "how long each delay is measured; these tests need a quiet machine and an optimised build")
	keys    = flag.Int("keys", 1_000_000, "number of keys for the delay that du causes")
)

// fill writes count keys, a hundred at a time.
func fill(t *testing.T, c *harness.Client, count, size int, key func(int) string) {
	for first := 0; first < count; first += 100 {
		var ops []*pb.RequestOp
		for n := first; n < min(count, first+100); n++ {
			put := &pb.PutRequest{Key: []byte(key(n)), Value: make([]byte, size)}
			ops = append(ops, &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: put}})
		}
		_, err := c.KV.Txn(t.Context(), &pb.TxnRequest{Success: ops})
		must(t, err)
	}
}

// delays repeats call at a calm pace until done, and returns its durations in ascending order.
func delays(t *testing.T, done <-chan struct{}, call func() error) (all []time.Duration) {
	ticker := time.NewTicker(2 * time.Millisecond)
	defer ticker.Stop()
	for {
		begun := time.Now()
		if err := call(); err != nil {
			t.Error(err)
		}
		all = append(all, time.Since(begun))
		select {
		case <-done:
			slices.Sort(all)
			return all
		case <-ticker.C:
		}
	}
}

func needsQuiet(t *testing.T) {
	if *measure == 0 {
		t.Skip("needs -measure")
	}
}

// TestDelayOfDu runs du in its most expensive case: each key is a child, and was written recently.
func TestDelayOfDu(t *testing.T) {
	needsQuiet(t)
	s := harness.Start(t, harness.MustTarget(t), harness.Options{})
	c := s.Client(t)
	fill(t, c, *keys, 10, func(n int) string { return fmt.Sprintf("flat/%08d", n) })
	resident, _ := s.Memory()
	done, result := make(chan struct{}), make(chan []time.Duration, 1)
	go func() {
		result <- delays(t, done, func() error {
			_, err := c.KV.Range(t.Context(), &pb.RangeRequest{Key: []byte("other")})
			return err
		})
	}()
	begun := time.Now()
	func() {
		defer close(done)
		toolAt(t, s).expect(0, "du flat/", fmt.Sprintf("(%d more)", *keys-20))
		toolAt(t, s).expect(0, "du", fmt.Sprint(*keys))
	}()
	all := <-result
	t.Logf("%d keys, resident %d: du twice took %v; the slowest of %d gets %v", *keys, resident, time.Since(begun), len(all), all[len(all)-1])
	if all[len(all)-1] > 50*time.Millisecond {
		t.Error("a get was delayed by more than 50 ms")
	}
}

// TestDelayOfFloods measures what the floods of one user do to the puts of another. Each flood comes
// from a process of its own, so that it does not delay the measuring client's goroutines.
func TestDelayOfFloods(t *testing.T) {
	needsQuiet(t)
	if kind, addr, isChild := strings.Cut(os.Getenv("QUOTA_FLOOD"), "@"); isChild {
		flood(t, dial(t, &harness.Server{Member: starter.Member{Addr: addr}}, "a"), kind)
		return
	}
	args := []string{"--quota-backend-bytes=8Gi", "--auto-compaction-retention=5s", "--bcrypt-cost=4"}
	s := harness.Start(t, harness.MustTarget(t), harness.Options{Args: args})
	toolAt(t, s).addTenants("a", "b")
	a, b := dial(t, s, "a"), dial(t, s, "b")
	fill(t, a, 5000, 1000, func(n int) string { return fmt.Sprint("/a/list/", n) })
	quantiles := func(c *harness.Client, key string) (p50, p99 time.Duration) {
		ctx, cancel := context.WithTimeout(t.Context(), *measure)
		defer cancel()
		all := delays(t, ctx.Done(), func() error { return put(t, c, key, 500) })
		return all[len(all)/2].Round(10 * time.Microsecond), all[len(all)*99/100].Round(10 * time.Microsecond)
	}
	p50, alone := quantiles(a, "/a/key")
	t.Logf("no flood: p50 %v, p99 %v", p50, alone)
	beside := func(who string, c *harness.Client, key string) {
		for _, kind := range []string{"puts", "lists", "watches"} {
			child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=TestDelayOfFloods", "-measure="+measure.String())
			child.Env = append(os.Environ(), "QUOTA_FLOOD="+kind+"@"+s.Addr)
			pipe, err := child.StdoutPipe()
			must(t, err)
			must(t, child.Start())
			output := bufio.NewReader(pipe)
			if line, _ := output.ReadString('\n'); line != "flooding\n" {
				t.Fatalf("the flood does not start: %s", line)
			}
			p50, p99 := quantiles(c, key)
			served, _ := output.ReadString('\n')
			must(t, child.Wait())
			t.Logf("%s, beside %s %s a second: p50 %v, p99 %v, %.1f times", who, strings.TrimSpace(served), kind, p50, p99, float64(p99)/float64(alone))
		}
	}
	// With one user there are no queues, so this shows what they gain.
	beside("the same user", a, "/a/key")
	beside("another user", b, "/b/key")
	root := toolAt(t, s, "--user", "root:secret")
	root.expect(0, "quota set /a/ --write-rate 100kB/s")
	root.expect(0, "quota set --for-user a --watches 100")
	beside("another user, with limits", b, "/b/key")
}

// flood keeps eight callers busy with puts of 1 MiB, lists of 5 MB, or 200 watches of a busy key. It
// ignores errors, as a runaway client does.
func flood(t *testing.T, a *harness.Client, kind string) {
	var served atomic.Int64
	count := func(_ any, err error) {
		if err == nil {
			served.Add(1)
		}
	}
	puts := func(ctx context.Context) {
		count(a.KV.Put(ctx, &pb.PutRequest{Key: []byte("/a/large"), Value: make([]byte, 1<<20)}))
	}
	lists := func(ctx context.Context) {
		count(a.KV.Range(ctx, &pb.RangeRequest{Key: []byte("/a/list/"), RangeEnd: []byte("/a/list0")}))
	}
	watches := func(ctx context.Context) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		stream, err := a.Watch.Watch(ctx)
		create := &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{Key: []byte("/a/watched")}}
		for n := 0; n < 200 && err == nil; n++ {
			if err = stream.Send(&pb.WatchRequest{RequestUnion: create}); err == nil {
				_, err = stream.Recv()
			}
		}
		go func() {
			for ctx.Err() == nil {
				_, _ = a.KV.Put(ctx, &pb.PutRequest{Key: []byte("/a/watched"), Value: make([]byte, 1000)})
			}
		}()
		for err == nil {
			_, err = stream.Recv()
			count(nil, err)
		}
	}
	call := map[string]func(context.Context){"puts": puts, "lists": lists, "watches": watches}[kind]
	ctx, cancel := context.WithTimeout(t.Context(), *measure)
	defer cancel()
	fmt.Println("flooding")
	var group sync.WaitGroup
	for range 8 {
		group.Go(func() {
			for ctx.Err() == nil {
				call(ctx)
			}
		})
	}
	group.Wait()
	fmt.Printf("%.0f\n", float64(served.Load())/measure.Seconds())
}
