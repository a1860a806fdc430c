package encryption

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"mainstay.dev/tests/interop/starter"
	"mainstay.dev/tests/interop/suite/harness"
)

const (
	valueBytes = 256
	// listed is the number of keys in a list, and in a transaction that fills the store.
	listed = 100
)

func number(name string, usual int) int {
	if given, err := strconv.Atoi(os.Getenv(name)); err == nil {
		return given
	}
	return usual
}

func keyOf(n int) []byte { return fmt.Appendf(nil, "/registry/things/%08d", n) }

func putOf(n int) *pb.PutRequest {
	value := make([]byte, valueBytes)
	rand.Read(value)
	return &pb.PutRequest{Key: keyOf(n), Value: value}
}

// parallel makes a number of calls, of which several are in flight.
func parallel(t testing.TB, calls, inFlight int, call func(n int) error) {
	var next atomic.Int64
	var workers sync.WaitGroup
	for range inFlight {
		workers.Go(func() {
			for n := int(next.Add(1)); n <= calls; n = int(next.Add(1)) {
				if err := call(n - 1); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	workers.Wait()
}

func fill(t testing.TB, c *harness.Client, keys int) {
	parallel(t, keys/listed, 8, func(batch int) error {
		txn := &pb.TxnRequest{}
		for n := range listed {
			put := &pb.RequestOp_RequestPut{RequestPut: putOf(batch*listed + n)}
			txn.Success = append(txn.Success, &pb.RequestOp{Request: put})
		}
		_, err := c.KV.Txn(t.Context(), txn)
		return err
	})
}

// BenchmarkCost compares members with and without a key, in pairs of runs. ENCRYPTION_KEYS is the size
// of the store.
func BenchmarkCost(b *testing.B) {
	rounds, keys := number("ENCRYPTION_ROUNDS", 1), number("ENCRYPTION_KEYS", 300_000)
	flags := [2][]string{nil, {newKey(b).flag()}}
	var figures [2][]map[string]float64
	for round := range rounds {
		// Alternate the order, so that drift in the machine's speed favours neither variant.
		for _, side := range []int{round % 2, 1 - round%2} {
			figures[side] = append(figures[side], measure(b, keys, flags[side]))
		}
	}
	var names []string
	for name := range figures[0][0] {
		names = append(names, name)
	}
	slices.Sort(names)
	b.Logf("%-32s %10s %10s  %s", "median", "in clear", "encrypted", "difference of the pairs: median (least, most)")
	for _, name := range names {
		var plain, encrypted, more []float64
		for round := range rounds {
			one, other := figures[0][round][name], figures[1][round][name]
			plain, encrypted, more = append(plain, one), append(encrypted, other), append(more, 100*(other/one-1))
		}
		b.Logf("%-32s %10.2f %10.2f  %+.1f %% (%+.1f, %+.1f)", name,
			quantile(plain, 0.5), quantile(encrypted, 0.5), quantile(more, 0.5), slices.Min(more), slices.Max(more))
	}
}

func measure(t testing.TB, keys int, flags []string) map[string]float64 {
	work := t.TempDir()
	defer os.RemoveAll(work)
	s := harness.Start(t, ours(t, flags...), harness.Options{WorkDir: work})
	c, figures := s.Client(t), map[string]float64{}
	fill(t, c, keys)
	cpu := func() time.Duration {
		used, err := starter.CPUTime(s.Pid())
		must(t, err)
		return used
	}
	timed := func(name string, calls int, call func(n int) error) {
		used, begun := cpu(), time.Now()
		parallel(t, calls, 64, call)
		figures[name+", µs elapsed"] = float64(time.Since(begun).Microseconds()) / float64(calls)
		figures[name+", µs of the member's CPU"] = float64((cpu() - used).Microseconds()) / float64(calls)
	}
	// The multiplier is a prime, which spreads the calls over the store.
	spread := func(n int) int { return n * 7919 % (keys - listed) }
	timed("put", keys/8, func(n int) error {
		_, err := c.KV.Put(t.Context(), putOf(spread(n)))
		return err
	})
	timed("get", keys/8, func(n int) error {
		_, err := c.KV.Range(t.Context(), &pb.RangeRequest{Key: keyOf(spread(n + keys/8))})
		return err
	})
	timed("list", keys/80, func(n int) error {
		_, err := c.KV.Range(t.Context(), &pb.RangeRequest{Key: keyOf(spread(n)), RangeEnd: keyOf(spread(n) + listed)})
		return err
	})
	resident, err := starter.Resident(s.Pid())
	must(t, err)
	figures["memory, MiB"] = float64(resident) / (1 << 20)
	must(t, s.Stop())
	begun := time.Now()
	s = s.StartAgain(t)
	figures["restart, ms elapsed"] = float64(time.Since(begun).Milliseconds())
	figures["restart, ms of CPU"] = float64(cpu().Milliseconds())
	s.Kill()
	return figures
}

// BenchmarkRotationCost compares the p99 of 2,000 puts a second before and during rotations.
func BenchmarkRotationCost(b *testing.B) {
	rounds := number("ENCRYPTION_ROUNDS", 1)
	s := harness.Start(b, ours(b, newKey(b).flag()), harness.Options{})
	c := s.Client(b)
	fill(b, c, number("ENCRYPTION_ROTATED_KEYS", 1_000_000))
	// Warm up: in the first seconds, the server is still flushing data from the fill.
	steady(b, c, func() { time.Sleep(3 * time.Second) })
	for range rounds {
		usual := steady(b, c, func() { time.Sleep(5 * time.Second) })
		begun := time.Now()
		during := steady(b, c, func() {
			// A rotation takes longer than the usual command timeout.
			rotate := exec.CommandContext(b.Context(), harness.MustTarget(b).Path, "encryption", "rotate", "--wait", "--endpoints", s.Addr)
			must(b, rotate.Run())
		})
		one, other := quantile(usual, 0.99), quantile(during, 0.99)
		b.Logf("p99 of puts: usually %.2f ms, %.2f ms during a rotation of %.1f s: %.2f times; longest %.1f and %.1f ms",
			one, other, time.Since(begun).Seconds(), other/one, slices.Max(usual), slices.Max(during))
	}
}

// steady sends puts on a fixed schedule while a function runs. It returns the milliseconds from when
// each put was due until its reply.
func steady(t testing.TB, c *harness.Client, during func()) (took []float64) {
	const rate, workers = 2000, 50
	ctx, stop := context.WithCancel(t.Context())
	var mu sync.Mutex
	var group sync.WaitGroup
	defer group.Wait()
	defer stop()
	begun := time.Now()
	for worker := range workers {
		group.Go(func() {
			for n := worker; ctx.Err() == nil; n += workers {
				due := begun.Add(time.Duration(n) * time.Second / rate)
				time.Sleep(time.Until(due))
				if _, err := c.KV.Put(t.Context(), putOf(n)); err != nil {
					t.Error(err)
					return
				}
				mu.Lock()
				took = append(took, time.Since(due).Seconds()*1000)
				mu.Unlock()
			}
		})
	}
	during()
	return
}

func quantile(all []float64, share float64) float64 {
	return slices.Sorted(slices.Values(all))[int(float64(len(all))*share)]
}
