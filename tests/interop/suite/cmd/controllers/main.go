// Command controllers runs the unmodified tests of controller-runtime with Mainstay as both etcd
// and kube-apiserver.
//
// Run it in the suite module: go run ./cmd/controllers [PACKAGE ...]. A package is for example
// client. The default is all packages that start an API server. It fails if a test fails that is
// not listed in controllers-exceptions.tsv, or if a listed test passes.
//
// The first run downloads and builds the tests, which takes 15 minutes on two cores. -focus selects
// specs by a regular expression.
package main

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"mainstay.dev/tests/interop/suite/harness"
)

var (
	dir     = flag.String("dir", filepath.Join(os.TempDir(), "mainstay-controllers"), "where the suites are built and run")
	focus   = flag.String("focus", "", "regular expression that chooses specs")
	limit   = flag.Duration("limit", 10*time.Minute, "longest time for a package")
	servers = flag.String("servers", "", "directory with other programs etcd and kube-apiserver, to judge the tests")
	compile = flag.Bool("compile", false, "build the suites, and run none")
)

// packages are the packages whose tests need a server.
var packages = []string{
	"client", "cache", "manager", "handler", "internal/controller", "builder",
	"controller/controllerutil", "controller", "envtest", "source", "cluster",
	"reconcile", "webhook", "internal/recorder", "metrics/filters",
	"manager/internal/integration", "internal/testing/controlplane",
}

// exceptionsFile lists the tests that are expected to fail, with reasons.
const exceptionsFile = "../controllers-exceptions.tsv"

// atTimes is the prefix of the reason for a test that fails only sometimes.
const atTimes = "at times"

func main() {
	flag.Parse()
	unexpected, err := run(flag.Args())
	if err != nil {
		fmt.Fprintln(os.Stderr, "controllers:", err)
	}
	if err != nil || unexpected > 0 {
		os.Exit(1)
	}
}

func run(wanted []string) (unexpected int, err error) {
	for _, name := range wanted {
		if !slices.Contains(packages, name) {
			return 0, fmt.Errorf("no package %q; there are %s", name, strings.Join(packages, ", "))
		}
	}
	exceptions, err := readExceptions()
	if err != nil {
		return 0, err
	}
	source, err := unpack(*dir)
	if err != nil {
		return 0, err
	}
	programs := ""
	if !*compile {
		if programs, err = assets(*dir); err != nil {
			return 0, err
		}
	}
	passed, all := 0, 0
	for _, name := range packages {
		if len(wanted) > 0 && !slices.Contains(wanted, name) {
			continue
		}
		s, err := build(source, name)
		if err != nil {
			return unexpected, err
		}
		if *compile {
			continue
		}
		results, took, err := s.run(programs)
		if err != nil {
			return unexpected, err
		}
		good := 0
		for _, r := range results {
			reason := exceptions[name+": "+r.name]
			if r.passed {
				good++
			}
			if note, expected := judge(r.passed, reason); !expected {
				unexpected++
				fmt.Printf("  %s: %s\n    %s\n", note, r.name, strings.ReplaceAll(r.why, "\n", "\n    "))
			}
		}
		fmt.Printf("%-32s %4d of %4d  %6.1fs\n", name, good, len(results), took.Seconds())
		passed, all = passed+good, all+len(results)
	}
	fmt.Printf("%-32s %4d of %4d\n", "together", passed, all)
	if all == 0 && !*compile {
		return unexpected, fmt.Errorf("no test matches %q", *focus)
	}
	return unexpected, nil
}

// judge decides whether a result is expected, and returns a note about it. reason is the entry for
// the test in exceptionsFile, or empty.
func judge(passed bool, reason string) (note string, expected bool) {
	switch {
	case *servers != "":
		return "failed", passed
	case !passed && reason == "":
		return "FAILED", false
	case passed && reason != "" && !strings.HasPrefix(reason, atTimes):
		return "passes, remove its row from " + exceptionsFile, false
	}
	return reason, true
}

func readExceptions() (map[string]string, error) {
	text, err := os.ReadFile(exceptionsFile)
	if err != nil {
		return nil, fmt.Errorf("run this from tests/interop/suite: %w", err)
	}
	reasons := map[string]string{}
	for _, line := range strings.Split(strings.TrimSpace(string(text)), "\n")[1:] {
		cells := strings.Split(line, "\t")
		if len(cells) != 3 || cells[2] == "" {
			return nil, fmt.Errorf("%s: a row is package, test, reason: %q", exceptionsFile, line)
		}
		reasons[cells[0]+": "+cells[1]] = cells[2]
	}
	return reasons, nil
}

// assets creates the directory in which the tests look for their programs. kubectl is missing,
// because no test runs it.
func assets(dir string) (string, error) {
	assets := filepath.Join(dir, "assets")
	if err := os.MkdirAll(assets, 0o755); err != nil {
		return "", err
	}
	for _, name := range []string{"etcd", "kube-apiserver"} {
		to := filepath.Join(*servers, name)
		if *servers == "" {
			target, err := harness.Target()
			if err != nil {
				return "", err
			}
			to = target.Path
		}
		if _, err := os.Stat(to); err != nil {
			return "", err
		}
		link := filepath.Join(assets, name)
		if err := os.RemoveAll(link); err != nil {
			return "", err
		}
		if err := os.Symlink(to, link); err != nil {
			return "", err
		}
	}
	return assets, nil
}
