// Command scaling measures whether the work of Mainstay's Kubernetes API server stays proportional to
// the request: with many stored objects, with many watches, and while other requests are heavy.
//
//	go run ./cmd/scaling MAINSTAY
//
// It starts its own servers on the loopback address, and fails if one misses a target.
package main

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

var (
	few      = flag.Int("few", 1000, "the small number of objects")
	many     = flag.Int("many", 100_000, "the large number of objects")
	watchers = flag.Int("watchers", 5000, "the large number of watches; the small one is 10")
	repeats  = flag.Int("repeats", 300, "how often each request is measured")
	percent  = flag.Int("percent", 100, "the size of heavy requests and large objects, in percent")
	only     = flag.String("only", "objects,roles,memory,livez,flood", "the parts that are run")
	parent   = flag.String("dir", "", "where the data directories are made")
)

const (
	factorMax = 2
	livezMax  = 100 * time.Millisecond
)

// missed is set by the first row that misses its target.
var missed bool

func main() {
	flag.Usage = func() {
		fmt.Fprintln(os.Stderr, "usage: scaling [flags] MAINSTAY")
		flag.PrintDefaults()
	}
	flag.Parse()
	if flag.NArg() != 1 {
		flag.Usage()
		os.Exit(2)
	}
	if err := run(flag.Arg(0)); err != nil {
		fmt.Fprintln(os.Stderr, "scaling:", err)
		os.Exit(1)
	}
	if missed {
		os.Exit(1)
	}
}

func run(program string) error {
	program, err := filepath.Abs(program)
	if err != nil {
		return err
	}
	parts := map[string]func(*server) error{"objects": objects, "roles": roles, "memory": memory, "livez": livez, "flood": flood}
	fmt.Print("| | measured | target |\n|---|---|---|\n")
	for name := range strings.SplitSeq(*only, ",") {
		part, ok := parts[name]
		if !ok {
			return fmt.Errorf("there is no part %q", name)
		}
		begun := time.Now()
		s, err := start(program)
		if err != nil {
			return err
		}
		err = part(s)
		s.remove()
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		fmt.Fprintf(os.Stderr, "%s took %.0f s\n", name, time.Since(begun).Seconds())
	}
	return nil
}

func row(name, measured, target string, reached bool) {
	if !reached {
		missed = true
		target += ": missed"
	}
	fmt.Printf("| %s | %s | %s |\n", name, measured, target)
}

// cost describes one request: its median duration, and the mean CPU time of the server, which includes
// what the request causes in the background.
type cost struct{ duration, processor time.Duration }

// measure calls work with the numbers from 0 to repeats, one after the other. The first call may
// build an index, and is not counted.
func (s *server) measure(work func(n int) error) (cost, error) {
	if err := work(0); err != nil {
		return cost{}, err
	}
	s.settle()
	before := s.processor()
	var durations []time.Duration
	for n := range *repeats {
		begun := time.Now()
		if err := work(n + 1); err != nil {
			return cost{}, err
		}
		durations = append(durations, time.Since(begun))
	}
	s.settle()
	slices.Sort(durations)
	return cost{durations[len(durations)/2], (s.processor() - before) / time.Duration(*repeats)}, nil
}

func compare(name string, small, large cost) {
	measured := fmt.Sprintf("%d → %d µs; processor %d → %d µs", small.duration.Microseconds(), large.duration.Microseconds(),
		small.processor.Microseconds(), large.processor.Microseconds())
	reached := large.duration <= factorMax*small.duration && large.processor <= factorMax*small.processor
	row(name, measured, fmt.Sprintf("≤ %d times", factorMax), reached)
}

func scaled(count int) int { return max(1, count**percent/100) }

// repeat joins count texts with commas.
func repeat(count int, text func(n int) string) string {
	parts := make([]string, count)
	for n := range parts {
		parts[n] = text(n)
	}
	return strings.Join(parts, ",")
}
