// Command apiservers compares Mainstay's Kubernetes API server with kube-apiserver and etcd. -nodes measures a
// large cluster, and -mix the CPU time of usual requests.
//
//	go run ./cmd/apiservers -nodes N|-mix N MAINSTAY KUBE-APISERVER ETCD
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

func main() {
	flag.Usage = func() {
		fmt.Fprintln(os.Stderr, "usage: apiservers -nodes N|-mix N [flags] MAINSTAY [KUBE-APISERVER ETCD]")
		flag.PrintDefaults()
	}
	flag.Parse()
	if flag.NArg() != 1 && flag.NArg() != 3 || (*nodes > 0) == (*mix > 0) {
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
		{name: "mainstay as both programs", api: filepath.Join(dir, "kube-apiserver"), store: filepath.Join(dir, "etcd")},
	}
	if len(paths) == 3 {
		systems = append(systems, system{name: "kube-apiserver and etcd", api: paths[1], store: paths[2], isReal: true})
	}
	measure, rows, title := measureCluster, clusterRows, fmt.Sprintf("%d nodes", *nodes)
	if *mix > 0 {
		measure, rows, title = measureMix, mixRows(), fmt.Sprintf("%d requests of each kind", *mix)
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

// figures maps names to measured values.
type figures map[string]float64

func median(all []float64) float64 {
	if len(all) == 0 {
		return 0
	}
	slices.Sort(all)
	return all[len(all)/2]
}

// row is a measured value with its targets: a maximum for Mainstay, and the factor by which Mainstay must be
// better than kube-apiserver.
type row struct {
	name         string
	limit, ahead float64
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
	if r.limit > 0 {
		parts, reached = append(parts, "≤ "+short(r.limit)), all[0][r.name] <= r.limit
	}
	if r.ahead > 0 && lastIsReal {
		parts = append(parts, fmt.Sprintf("%v times better", r.ahead))
		reached = reached && all[0][r.name]*r.ahead <= all[1][r.name]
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
