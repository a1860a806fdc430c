package backup

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"mainstay.dev/tests/interop/starter"
	"mainstay.dev/tests/interop/suite/harness"
)

// BenchmarkCost measures a member's CPU time for each put at a fixed rate, with and without a backup.
// BACKUP_ARGS has more flags for the run with a backup, such as --backup-compress. The results are shown in
// docs/benchmarks-features.md.
func BenchmarkCost(b *testing.B) {
	rounds := number("BACKUP_ROUNDS", 1)
	seconds := number("BACKUP_SECONDS", 30)
	var with, without []float64
	for round := range rounds {
		args := append(strings.Fields(os.Getenv("BACKUP_ARGS")), "--backup-to", b.TempDir())
		var kept, bare float64
		// Alternate the order, so that drift in the machine's speed favours neither variant.
		if round%2 == 0 {
			kept, _ = steady(b, seconds, args, nil)
			bare, _ = steady(b, seconds, nil, nil)
		} else {
			bare, _ = steady(b, seconds, nil, nil)
			kept, _ = steady(b, seconds, args, nil)
		}
		with, without = append(with, kept), append(without, bare)
		b.Logf("round %d: %.2f µs of CPU for a put with a backup, %.2f without: %+.1f %%", round, kept, bare, 100*(kept/bare-1))
	}
	b.Logf("median: %.2f and %.2f µs", median(with), median(without))
}

// BenchmarkWorst measures the longest put while a full backup is made, and while etcdctl saves a
// snapshot.
func BenchmarkWorst(b *testing.B) {
	for range number("BACKUP_ROUNDS", 1) {
		_, full := steady(b, 10, nil, func(server *harness.Server) *exec.Cmd {
			return exec.Command(harness.MustTarget(b).Path, "backup", "now", "--to", b.TempDir(), "--endpoints", server.Addr)
		})
		_, save := steady(b, 10, nil, func(server *harness.Server) *exec.Cmd {
			file := filepath.Join(b.TempDir(), "snapshot")
			return exec.Command(harness.MustCtl(b, "etcdctl", "3.7"), "snapshot", "save", file, "--endpoints", server.Addr)
		})
		b.Logf("worst put: %v beside a full backup, %v beside etcdctl snapshot save", full, save)
	}
}

func median(all []float64) float64 {
	slices.Sort(all)
	return all[len(all)/2]
}

// steady writes 5,000 pairs of 256 bytes a second, at fixed times. It returns the member's CPU time
// for each put in microseconds, and the duration of the longest put. If beside is set, the store
// first gets 300 MB of other keys, and the command runs in the middle of the measurement.
func steady(t testing.TB, seconds int, args []string, beside func(*harness.Server) *exec.Cmd) (float64, time.Duration) {
	t.Helper()
	const rate, workers = 5000, 50
	server := harness.Start(t, harness.MustTarget(t), harness.Options{Args: args})
	defer server.Kill()
	c := server.Client(t)
	if beside != nil {
		fill(t, c, 300_000)
	} else if last := runtime.NumCPU() - 1; last > 0 {
		// The cost of a put varies by half depending on whether the server and the client share a CPU.
		pin(t, server.Pid(), "0")
		pin(t, os.Getpid(), strconv.Itoa(last))
		defer pin(t, os.Getpid(), fmt.Sprintf("0-%d", last))
	}
	// The first full backup is not part of the measurement.
	time.Sleep(3 * time.Second)
	// Hexadecimal digits compress to about half, as most values do.
	random := make([]byte, 1<<19)
	_, _ = rand.Read(random)
	values := hex.AppendEncode(nil, random)
	worst := make([]time.Duration, workers)
	begun, before := time.Now(), cpu(t, server)
	var work sync.WaitGroup
	for w := range workers {
		work.Go(func() {
			for n := w; n < rate*seconds; n += workers {
				due := begun.Add(time.Duration(n) * time.Second / rate)
				time.Sleep(time.Until(due))
				put := &pb.PutRequest{Key: fmt.Appendf(nil, "steady-%05d", n%10000), Value: values[n*256%len(values):][:256]}
				if _, err := c.KV.Put(context.Background(), put); err != nil {
					t.Error(err)
					return
				}
				worst[w] = max(worst[w], time.Since(due))
			}
		})
	}
	if beside != nil {
		time.Sleep(2 * time.Second)
		if out, err := beside(server).CombinedOutput(); err != nil {
			t.Errorf("%v: %s", err, out)
		}
	}
	work.Wait()
	used := cpu(t, server) - before
	return float64(used.Microseconds()) / float64(rate*seconds), slices.Max(worst)
}

// pin restricts all threads of a process to these CPUs.
func pin(t testing.TB, pid int, processors string) {
	t.Helper()
	if out, err := exec.Command("taskset", "-a", "-c", "-p", processors, strconv.Itoa(pid)).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
}

// fill writes keys with values of 1 KiB.
func fill(t testing.TB, c *harness.Client, keys int) {
	t.Helper()
	value := make([]byte, 1024)
	var work sync.WaitGroup
	for w := range 8 {
		work.Go(func() {
			for at := w * 100; at < keys; at += 800 {
				txn := &pb.TxnRequest{}
				for n := at; n < min(at+100, keys); n++ {
					put := &pb.PutRequest{Key: fmt.Appendf(nil, "fill-%08d", n), Value: value}
					txn.Success = append(txn.Success, &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: put}})
				}
				if _, err := c.KV.Txn(context.Background(), txn); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	work.Wait()
}

// cpu returns the CPU time of a server, including that of the kernel on its behalf.
func cpu(t testing.TB, server *harness.Server) time.Duration {
	t.Helper()
	used, err := starter.CPUTime(server.Pid())
	if err != nil {
		t.Fatal(err)
	}
	return used
}

// TestLarge measures the backup and the restoration of many keys, for docs/benchmarks-features.md. It runs only
// if BACKUP_KEYS is set, for example to 1000000.
func TestLarge(t *testing.T) {
	keys := number("BACKUP_KEYS", 0)
	if keys == 0 {
		t.Skip("BACKUP_KEYS is not set; .ci/long backups runs this")
	}
	server := harness.Start(t, harness.MustTarget(t), harness.Options{Args: []string{"--quota-backend-bytes", "8589934592"}})
	fill(t, server.Client(t), keys)
	target := t.TempDir()
	begun := time.Now()
	t.Log(mainstay(t, "backup", "now", "--to", target, "--endpoints", server.Addr), time.Since(begun))
	t.Log(mainstay(t, "backup", "drill", "--to", target, "--scratch-dir", filepath.Join(t.TempDir(), "drill")))
	// `status` reads the notes that a member keeps about its own backup.
	text := mainstay(t, "backup", "list", "--to", target)
	if !strings.Contains(text, "equal to the cluster") {
		t.Errorf("the full was not compared: %s", text)
	}
}
