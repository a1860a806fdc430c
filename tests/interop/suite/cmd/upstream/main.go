// Command upstream runs etcd's own unmodified tests with Mainstay.
//
// Run it in the suite module: go run ./cmd/upstream [-etcd] [TEST ...]. It uses tests/common and
// tests/e2e of the release in go.mod. Without names, it runs the tests that upstream-exceptions.tsv
// expects to fail. "all" runs every test, which takes an hour. It fails if a test fails that is not
// listed there, or if a listed test passes.
//
// With -proxies, Mainstay's grpc-proxy runs in front of each member, as in upstream's tests of its
// own proxy. With -servers etcd, the proxies run in front of etcd's servers.
//
// With -robustness N, it runs N rounds of tests/robustness instead.
//
// The tests use fixed ports, so each runs in a network namespace. This needs root or user
// namespaces.
package main

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

var (
	dir      = flag.String("dir", filepath.Join(os.TempDir(), "mainstay-upstream"), "where the suites are built and run")
	realEtcd = flag.Bool("etcd", false, "run them against etcd itself, to judge the tests")
	proxies  = flag.Bool("proxies", false, "put a grpc-proxy before each member (tests/e2e alone)")
	servers  = flag.String("servers", "mainstay", `whose servers stand behind our proxies and etcdctl: "mainstay" or "etcd"`)
	limit    = flag.Duration("limit", 5*time.Minute, "longest time for a test")
	jobs     = flag.Int("jobs", 1, "tests at once")
	rounds   = flag.Int("robustness", 0, "run this many rounds of tests/robustness instead")
	resume   = flag.String("resume", "", "file of tests that had the expected result: they are left out, and new ones are added")
)

// exceptionsFile lists the tests that are expected to fail, with reasons.
const exceptionsFile = "../upstream-exceptions.tsv"

// atTimes is the prefix of the reason for a test that fails only sometimes.
const atTimes = "at times"

func main() {
	flag.Parse()
	unexpected, err := run(flag.Args())
	if err != nil {
		fmt.Fprintln(os.Stderr, "upstream:", err)
	}
	if err != nil || unexpected > 0 {
		os.Exit(1)
	}
}

func run(wanted []string) (unexpected int, err error) {
	if *rounds > 0 {
		return runRobustness(*rounds)
	}
	exceptions, err := readExceptions()
	if err != nil {
		return 0, err
	}
	bin, err := binaries()
	if err != nil {
		return 0, err
	}
	suites, err := buildSuites(*dir, *proxies)
	if err != nil {
		return 0, err
	}
	all := slices.Contains(wanted, "all")
	if err := checkNames(suites, wanted, exceptions); err != nil {
		return 0, err
	}
	record, err := os.OpenFile(cmp.Or(*resume, os.DevNull), os.O_RDWR|os.O_CREATE|os.O_APPEND, 0o644)
	if err != nil {
		return 0, err
	}
	defer record.Close()
	text, err := io.ReadAll(record)
	if err != nil {
		return 0, err
	}
	done := strings.Split(string(text), "\n")
	var running sync.WaitGroup
	var surprises atomic.Int64
	free := make(chan struct{}, *jobs)
	for _, s := range suites {
		for _, name := range s.tests {
			reason, listed := exceptions[prefix()+name]
			if *proxies && !listed {
				reason = excuse(exceptions[name])
			}
			if !all && !slices.Contains(wanted, name) && (len(wanted) > 0 || !listed) {
				continue
			}
			id := prefix() + s.name + "/" + name
			if slices.Contains(done, id) {
				continue
			}
			free <- struct{}{}
			running.Go(func() {
				defer func() { <-free }()
				result, took := s.run(name, bin)
				note, expected := judge(result, reason)
				if !expected {
					surprises.Add(1)
					note += ": " + s.log(name)
				} else if _, err := fmt.Fprintln(record, id); err != nil {
					note += ", not recorded: " + err.Error()
				}
				fmt.Printf("%-5s %-7s %-60s %6.1fs  %s\n", result, s.name, name, took.Seconds(), note)
			})
		}
	}
	running.Wait()
	return int(surprises.Load()), nil
}

// checkNames fails if a wanted test or a row of exceptionsFile names no test of the suites.
func checkNames(suites []suite, wanted []string, exceptions map[string]string) error {
	known := []string{"all"}
	for _, s := range suites {
		if len(s.tests) == 0 {
			return fmt.Errorf("%s has no tests", s.name)
		}
		known = append(known, s.tests...)
	}
	for _, name := range wanted {
		if !slices.Contains(known, name) {
			return fmt.Errorf("there is no test %s", name)
		}
	}
	for row := range exceptions {
		name, withProxies := strings.CutPrefix(row, "proxies/")
		if withProxies == *proxies && !slices.Contains(known, name) {
			return fmt.Errorf("%s: there is no test %s", exceptionsFile, name)
		}
	}
	return nil
}

// judge decides whether a result is expected, and returns a note about it. reason is the entry for
// the test in exceptionsFile, or empty.
func judge(result, reason string) (note string, expected bool) {
	passed := result == "pass" || result == "skip"
	switch {
	case *realEtcd:
		return "", true
	case !passed && reason == "":
		return "NOT EXPECTED", false
	case result == "pass" && reason != "" && !strings.HasPrefix(reason, atTimes):
		return "it passes, remove its row from " + exceptionsFile, false
	}
	return reason, true
}

// excuse derives the reason why a test may fail with proxies from the reason why it fails without them.
// With proxies the test may also pass, because the servers behind them may be etcd's.
func excuse(reason string) string {
	if reason == "" || strings.HasPrefix(reason, atTimes) {
		return reason
	}
	return atTimes + ", without proxies too: " + reason
}

// prefix is the prefix of the names of tests with proxies in exceptionsFile.
func prefix() string {
	if *proxies {
		return "proxies/"
	}
	return ""
}

func readExceptions() (map[string]string, error) {
	text, err := os.ReadFile(exceptionsFile)
	if err != nil {
		return nil, fmt.Errorf("run this from tests/interop/suite: %w", err)
	}
	reasons := map[string]string{}
	for _, line := range strings.Split(strings.TrimSpace(string(text)), "\n")[1:] {
		name, reason, ok := strings.Cut(line, "\t")
		if !ok || reason == "" {
			return nil, fmt.Errorf("%s: no reason: %q", exceptionsFile, line)
		}
		reasons[name] = reason
	}
	return reasons, nil
}

// chooser is a script that runs our gateway and grpc-proxy, but etcd's server. It replaces its own
// process, because the tests observe the process that they started.
const chooser = `#!/bin/bash
here=$(dirname "$0")
case $1 in
gateway | grpc-proxy) exec -a etcd "$here/etcd-proxies" "$@" ;;
*) exec "$here/etcd-servers" "$@" ;;
esac
`

// binaries creates the directory in which the tests look for etcd, etcdctl, etcdutl and the
// previous release.
func binaries() (string, error) {
	interop, err := filepath.Abs("../bin")
	if err != nil {
		return "", err
	}
	target := os.Getenv("MAINSTAY_BIN")
	if target == "" && !*realEtcd {
		return "", errors.New("MAINSTAY_BIN is not set")
	}
	if !filepath.IsAbs(target) {
		target = filepath.Join(interop, "../../..", target)
	}
	bin := filepath.Join(*dir, "bin")
	if err := os.RemoveAll(bin); err != nil {
		return "", err
	}
	if err := os.MkdirAll(bin, 0o755); err != nil {
		return "", err
	}
	links := map[string]string{"etcd-last-release": filepath.Join(interop, "etcd-3.6")}
	for _, tool := range []string{"etcd", "etcdctl", "etcdutl"} {
		links[tool] = target
		if *realEtcd {
			links[tool] = filepath.Join(interop, tool+"-3.7")
		}
	}
	if *servers == "etcd" && !*realEtcd {
		// The name etcd refers to a script that chooses between the two programs.
		links["etcd-proxies"], links["etcd-servers"] = target, filepath.Join(interop, "etcd-3.7")
		delete(links, "etcd")
		if err := os.WriteFile(filepath.Join(bin, "etcd"), []byte(chooser), 0o755); err != nil {
			return "", err
		}
	}
	for name, to := range links {
		if _, err := os.Stat(to); err != nil {
			return "", err
		}
		if err := os.Symlink(to, filepath.Join(bin, name)); err != nil {
			return "", err
		}
	}
	return bin, nil
}

// network sets up a network namespace with no other listeners and a second address beside
// 127.0.0.1. All other addresses are local too, so that connections to them are refused
// immediately.
const network = "ip link set lo up && ip address add 192.0.2.1/24 dev lo && ip route add local default dev lo src 192.0.2.1"

// leaks is the message printed when a test has passed but has left a goroutine reading from an exited
// process. This sometimes happens with etcd too.
const leaks = "Unexpected goroutines running after all test(s)."

// settings has environment variables for the members of single tests.
var settings = map[string][]string{
	// The test writes ten rows, kills the member, and corrupts those rows in its database. With our
	// default interval they are still only in the log, so nothing would be corrupted.
	"TestHTTPLivezReadyzHandler": {"ETCD_BACKEND_BATCH_INTERVAL=1ms"},
}

// run runs one test in its own network namespace.
func (s suite) run(name, bin string) (string, time.Duration) {
	start := time.Now()
	inside := fmt.Sprintf("%s && exec timeout -k 5 %d %s -test.run '^%s$' -test.v -bin-dir %s",
		network, int(limit.Seconds()), s.binary, name, bin)
	cmd := exec.Command("unshare", "--net", "--pid", "--fork", "--kill-child", "--mount-proc", "sh", "-c", inside)
	if os.Getuid() != 0 {
		cmd.Args = slices.Insert(cmd.Args, 1, "--user", "--map-root-user")
	}
	cmd.Dir = s.dir
	cmd.Env = append(cmd.Environ(), settings[name]...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	output, err := cmd.CombinedOutput()
	took := time.Since(start)
	if e := os.WriteFile(s.log(name), output, 0o644); e != nil {
		return e.Error(), took
	}
	text := string(output)
	switch {
	case err == nil && strings.Contains(text, "--- SKIP: "+name+" "):
		return "skip", took
	case (err == nil || strings.Contains(text, leaks)) && strings.Contains(text, "--- PASS: "+name+" "):
		return "pass", took
	case took >= *limit:
		return "time", took
	}
	return "fail", took
}

func (s suite) log(name string) string { return filepath.Join(*dir, s.name+"-"+name+".log") }
