// Command apiservers compares Mainstay's Kubernetes API server with kube-apiserver and etcd. It
// measures start time, memory, creations, lists and watches in one run. Instead, -nodes measures a
// large cluster, -mix the CPU time of usual requests, and -crds the cost of CRDs.
//
//	go run ./cmd/apiservers MAINSTAY KUBE-APISERVER ETCD
//
// Without the last two arguments, it measures Mainstay alone. It fails if Mainstay misses a target.
package main

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

var (
	starts   = flag.Int("starts", 5, "how often each is started")
	pods     = flag.Int("pods", 10_000, "how many pods are created and listed")
	lists    = flag.Int("lists", 10, "how often they are listed in each format")
	watchers = flag.Int("watchers", 1000, "how many watches follow them")
	changes  = flag.Int("changes", 100, "how many events each watch gets")
)

func main() {
	flag.Usage = func() {
		fmt.Fprintln(os.Stderr, "usage: apiservers [flags] MAINSTAY [KUBE-APISERVER ETCD]")
		flag.PrintDefaults()
	}
	flag.Parse()
	if flag.NArg() != 1 && flag.NArg() != 3 {
		flag.Usage()
		os.Exit(2)
	}
	missed, err := compare(flag.Args())
	if err != nil {
		fmt.Fprintln(os.Stderr, "apiservers:", err)
	}
	if err != nil || missed {
		os.Exit(1)
	}
}

func compare(paths []string) (missed bool, err error) {
	dir, err := os.MkdirTemp("", "apiservers")
	if err != nil {
		return false, err
	}
	defer os.RemoveAll(dir)
	for i, path := range paths {
		if paths[i], err = filepath.Abs(path); err != nil {
			return false, err
		}
	}
	for _, name := range []string{"etcd", "kube-apiserver"} {
		if err := os.Symlink(paths[0], filepath.Join(dir, name)); err != nil {
			return false, err
		}
	}
	systems := []system{
		{name: "`mainstay apiserver`", alone: paths[0]},
		{name: "mainstay as both programs", api: filepath.Join(dir, "kube-apiserver"), store: filepath.Join(dir, "etcd")},
	}
	if len(paths) == 3 {
		systems = append(systems, system{name: "kube-apiserver and etcd", api: paths[1], store: paths[2], isReal: true})
	}
	measure, rows, title := measure, rows, fmt.Sprintf("%d pods, %d watches", *pods, *watchers)
	switch {
	case *nodes > 0:
		systems, measure, rows, title = systems[1:], measureCluster, clusterRows, fmt.Sprintf("%d nodes", *nodes)
	case *mix > 0:
		systems, measure, rows, title = systems[1:], measureMix, mixRows(), fmt.Sprintf("%d requests of each kind", *mix)
	case *definitions != "":
		measure, rows, title = measureDefinitions, definitionRows, "CRDs"
	}
	measureOne := func(system system) (figures, error) {
		fmt.Fprintln(os.Stderr, "measuring", system.name)
		took, err := measure(system, dir)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", system.name, err)
		}
		return took, nil
	}
	if *rounds > 0 {
		return false, printRounds(systems, rows, measureOne)
	}
	var all []figures
	for _, system := range systems {
		took, err := measureOne(system)
		if err != nil {
			return false, err
		}
		all = append(all, took)
	}
	return show(title, rows, systems, all), nil
}

// measure starts the programs several times. The last start is used for the load.
func measure(system system, dir string) (figures, error) {
	took := figures{}
	system.access = usualAccess
	var ready, processor []float64
	for round := range *starts + 1 {
		// The first starts use the settings of envtest. The load needs a store that syncs its
		// files, as in a real cluster.
		forLoad := round == *starts
		running, err := system.start(dir, !forLoad)
		if err != nil {
			return nil, err
		}
		if forLoad {
			err = running.load(took)
		} else {
			ready = append(ready, float64(running.ready.Microseconds())/1000)
			processor = append(processor, milliseconds(running.processor()))
		}
		running.stop()
		if err != nil {
			return nil, err
		}
	}
	took["start to ready, ms"] = median(ready)
	took["processor time until ready, ms"] = median(processor)
	return took, nil
}

// figures maps names to measured values.
type figures map[string]float64

func median(all []float64) float64 {
	if len(all) == 0 {
		return 0
	}
	slices.Sort(all)
	return all[len(all)/2]
}

// row is a measured value with its targets: a maximum for each of the two Mainstay columns, and the
// factor by which Mainstay must be better than kube-apiserver.
type row struct {
	name         string
	limits       [2]float64
	ahead        float64
	moreIsBetter bool
}

var rows = []row{
	{name: "start to ready, ms", limits: [2]float64{150, 300}, ahead: 10},
	{name: "processor time until ready, ms"},
	{name: "memory after the start, MB", limits: [2]float64{60, 0}, ahead: 1},
	{name: "creations a second", ahead: 1, moreIsBetter: true},
	{name: "processor time of a creation, µs"},
	{name: "list of all pods in protobuf, ms", ahead: 1},
	{name: "processor time of that, ms"},
	{name: "list of all pods in JSON, ms", ahead: 1},
	{name: "processor time of it, ms"},
	{name: "memory with all pods, MB", ahead: 1},
	{name: "delay of an event, p50, ms", ahead: 1},
	{name: "delay of an event, p99, ms", ahead: 1},
	{name: "processor time of an event, µs"},
	{name: "memory with all watches, MB", ahead: 1},
}

// show prints the table, and reports whether a target was missed.
func show(title string, rows []row, systems []system, all []figures) (missed bool) {
	fmt.Printf("%s\n\n| |", title)
	for _, system := range systems {
		fmt.Printf(" %s |", system.name)
	}
	fmt.Printf(" target |\n|%s\n", strings.Repeat("---|", len(systems)+2))
	for _, row := range rows {
		fmt.Printf("| %s |", row.name)
		for _, took := range all {
			fmt.Printf(" %s |", short(took[row.name]))
		}
		target, reached := row.judge(all, systems[len(systems)-1].isReal)
		if !reached {
			missed = true
			target += ": missed"
		}
		fmt.Printf(" %s |\n", target)
	}
	return missed
}

func (r row) judge(all []figures, lastIsReal bool) (target string, reached bool) {
	reached = true
	var parts []string
	for i, limit := range r.limits {
		if limit > 0 {
			parts = append(parts, "≤ "+short(limit))
			reached = reached && all[i][r.name] <= limit
		}
	}
	if r.ahead > 0 && lastIsReal {
		word := "better"
		if r.ahead > 1 {
			word = fmt.Sprintf("%v times better", r.ahead)
		}
		parts = append(parts, word)
		for _, took := range all[:len(all)-1] {
			ours, theirs := took[r.name], all[len(all)-1][r.name]
			if r.moreIsBetter {
				ours, theirs = theirs, ours
			}
			reached = reached && ours*r.ahead <= theirs
		}
	}
	return strings.Join(parts, ", "), reached
}

// short formats a number with three significant digits.
func short(number float64) string {
	switch {
	case number >= 100:
		return fmt.Sprintf("%.0f", number)
	case number >= 10:
		return fmt.Sprintf("%.1f", number)
	default:
		return fmt.Sprintf("%.2f", number)
	}
}
