// Command caches compares local copies of many keys: `mainstay-cache`, and the informers of
// Kubernetes' Go library. Each runs in its own process, with the same keys, changes and local
// watchers. The operating system reports its memory and CPU time.
//
//	mainstay server --data-dir DIR &
//	cargo build --profile dist -p bench
//	go run ./cmd/caches 127.0.0.1:2379 ../../../target/dist/bench
package main

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"mainstay.dev/tests/interop/starter"
)

const (
	prefix   = "caches/"
	keys     = 100_000
	size     = 1024
	rate     = 1000
	watchers = 100
	period   = 30 * time.Second
	rounds   = 3
)

func main() {
	log.SetFlags(0)
	if len(os.Args) == 6 && os.Args[1] == "informer" {
		if err := informer(os.Args[2:]); err != nil {
			log.Fatal(err)
		}
		return
	}
	if len(os.Args) != 3 {
		log.Fatal("usage: caches ADDRESS BENCH")
	}
	if err := compare(os.Args[1], os.Args[2]); err != nil {
		log.Fatal(err)
	}
}

func compare(address, bench string) error {
	client, err := clientv3.New(clientv3.Config{Endpoints: []string{address}})
	if err != nil {
		return err
	}
	defer client.Close()
	if err := load(client); err != nil {
		return err
	}
	own, err := os.Executable()
	if err != nil {
		return err
	}
	count := strconv.Itoa(watchers)
	readers := []reader{
		{"one plain watch", []string{own, "informer", address, prefix, "0"}, nil},
		{"mainstay-cache", []string{bench, "followers", address, prefix, count}, nil},
		{"client-go", []string{own, "informer", address, prefix, count}, nil},
	}
	fmt.Println("reader            memory beyond the data   processor   delay p50         p99      events")
	for range rounds {
		for i := range readers {
			r := &readers[i]
			took, err := measure(client, append(r.command, strconv.Itoa(int(period.Seconds()))))
			if err != nil {
				return fmt.Errorf("%s: %w", r.name, err)
			}
			r.took = append(r.took, took)
			fmt.Printf("%-16s %s\n", r.name, took)
		}
	}
	plain, ours, theirs := readers[0], readers[1], readers[2]
	fmt.Printf("\n%-16s %s\n%-16s %s\n", ours.name, ours.median(), theirs.name, theirs.median())
	// beyond returns the delay that a reader adds to that of a plain watch. The result is at least
	// 0.1 ms, because the store's own delays vary by more than that between runs.
	beyond := func(of reader, delay func(figures) float64) float64 {
		return max(100, delay(of.median())-delay(plain.median()))
	}
	fmt.Println("\nmainstay-cache takes, of what client-go takes:")
	for _, part := range []struct {
		name string
		of   func(reader) float64
	}{
		{"memory beyond the data", func(r reader) float64 { return r.median().memory }},
		// On a busy machine, fewer changes are written than planned.
		{"processor time for each event", func(r reader) float64 { return r.median().processor / r.median().events }},
		{"delay beyond a plain watch, p50", func(r reader) float64 { return beyond(r, figures.half) }},
		{"delay beyond a plain watch, p99", func(r reader) float64 { return beyond(r, figures.tail) }},
	} {
		fmt.Printf("%5.2f  %s\n", part.of(ours)/part.of(theirs), part.name)
	}
	return nil
}

// reader is a program with a local copy, and its results in each round.
type reader struct {
	name    string
	command []string
	took    []figures
}

// figures are the results of one round: memory in MiB, CPU use in percent of one CPU, delays in
// microseconds, and the number of events.
type figures struct{ memory, processor, p50, p99, events float64 }

func (f figures) half() float64 { return f.p50 }
func (f figures) tail() float64 { return f.p99 }

func (f figures) String() string {
	return fmt.Sprintf("%15.0f MiB %15.1f %% %8.0f us %8.0f us %10.0f", f.memory, f.processor, f.p50, f.p99, f.events)
}

// median returns the median of each figure.
func (r reader) median() figures {
	middle := func(of func(figures) float64) float64 {
		var all []float64
		for _, took := range r.took {
			all = append(all, of(took))
		}
		slices.Sort(all)
		return all[len(all)/2]
	}
	return figures{
		middle(func(f figures) float64 { return f.memory }),
		middle(func(f figures) float64 { return f.processor }),
		middle(figures.half), middle(figures.tail),
		middle(func(f figures) float64 { return f.events }),
	}
}

func value() string {
	return fmt.Sprintf("%-*d", size, time.Now().UnixNano())
}

func key(n int) string { return fmt.Sprintf("%s%06d", prefix, n%keys) }

// load writes all keys, several in each transaction.
func load(client *clientv3.Client) error {
	const together = 100
	for first := 0; first < keys; first += together {
		var puts []clientv3.Op
		for n := first; n < first+together; n++ {
			puts = append(puts, clientv3.OpPut(key(n), value()))
		}
		if _, err := client.Txn(context.Background()).Then(puts...).Commit(); err != nil {
			return err
		}
	}
	return nil
}

// measure starts a reader, changes keys while it runs, and returns its results.
func measure(client *clientv3.Client, command []string) (figures, error) {
	var took figures
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Stderr = os.Stderr
	in, err := cmd.StdinPipe()
	if err != nil {
		return took, err
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		return took, err
	}
	if err := cmd.Start(); err != nil {
		return took, err
	}
	defer func() { in.Close(); cmd.Wait() }()
	lines := bufio.NewScanner(out)
	if !lines.Scan() || !strings.HasPrefix(lines.Text(), "ready") {
		return took, fmt.Errorf("it is not ready: %q", lines.Text())
	}
	before, _ := starter.CPUTime(cmd.Process.Pid)
	ctx, stop := context.WithCancel(context.Background())
	written := make(chan error, 1)
	go func() { written <- write(ctx, client) }()
	hasLine := lines.Scan()
	after, _ := starter.CPUTime(cmd.Process.Pid)
	memory, _ := starter.Resident(cmd.Process.Pid)
	stop()
	if err := <-written; err != nil {
		return took, err
	}
	if _, err := fmt.Sscan(lines.Text(), &took.events, &took.p50, &took.p99); !hasLine || err != nil {
		return took, fmt.Errorf("it says %q", lines.Text())
	}
	took.memory = float64(memory>>20 - keys*size>>20)
	took.processor = 100 * (after - before).Seconds() / period.Seconds()
	return took, nil
}

// write changes keys at a constant rate. Several writes may be in progress at the same time.
func write(ctx context.Context, client *clientv3.Client) error {
	const writers = 20
	failed := make(chan error, writers)
	for writer := range writers {
		go func() {
			pace := time.NewTicker(writers * time.Second / rate)
			defer pace.Stop()
			for n := writer; ; n += writers {
				select {
				case <-ctx.Done():
					failed <- nil
					return
				case <-pace.C:
				}
				if _, err := client.Put(context.Background(), key(n*7919), value()); err != nil {
					failed <- err
					return
				}
			}
		}()
	}
	var first error
	for range writers {
		if err := <-failed; first == nil {
			first = err
		}
	}
	return first
}
