// Package utl compares our etcdutl and bbolt with upstream's. It also tests snapshots with all
// combinations of tools and servers.
package utl

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"mainstay.dev/tests/interop/suite/golden"
	"mainstay.dev/tests/interop/suite/harness"
)

// callLimit is the maximum duration of one call.
const callLimit = time.Minute

// The packages of upstream's programs. They cannot be imported, but they can be built.
var mains = map[string]string{"etcdutl": "go.etcd.io/etcd/etcdutl/v3", "bbolt": "go.etcd.io/bbolt/cmd/bbolt"}

// tools are the two programs of one side.
type tools struct {
	label string
	// paths contains the path of each program, and words contains the arguments that precede all
	// others.
	paths map[string]string
	words map[string][]string
}

// upstreamDir holds upstream's programs while the tests run.
var upstreamDir string

// Linking takes seconds, so all tests share the programs.
var buildUpstream = sync.OnceValue(func() error {
	for name, main := range mains {
		cmd := exec.Command("go", "build", "-o", filepath.Join(upstreamDir, name), main)
		cmd.Dir = filepath.Join("..", "..", "etcd37")
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("%s cannot be built: %w\n%s", main, err, out)
		}
	}
	return nil
})

// upstream returns upstream's programs of version 3.7.
func upstream(t testing.TB) tools {
	t.Helper()
	if err := buildUpstream(); err != nil {
		harness.Missing(t, err.Error())
	}
	side := tools{label: "upstream", paths: map[string]string{}}
	for name := range mains {
		side.paths[name] = filepath.Join(upstreamDir, name)
	}
	return side
}

// ours returns the product's tools, called in the same way as upstream's.
func ours(t testing.TB) tools {
	t.Helper()
	bin := harness.MustTarget(t)
	if !bin.IsMainstay() {
		t.Skip("skipped: the target has no tools of its own")
	}
	side := tools{
		label: bin.Label,
		paths: map[string]string{"bbolt": bin.Path, "mainstay": bin.Path},
		words: map[string][]string{"bbolt": {"bbolt"}},
	}
	dir := t.TempDir()
	for _, name := range []string{"etcdutl", "etcdctl"} {
		side.paths[name] = filepath.Join(dir, name)
		if err := os.Symlink(bin.Path, side.paths[name]); err != nil {
			t.Fatal(err)
		}
	}
	return side
}

// result is the output of a call.
type result struct {
	stdout, stderr string
	exit           int
}

func (r result) String() string {
	return fmt.Sprintf("exit %d\n--- stdout\n%s--- stderr\n%s", r.exit, r.stdout, r.stderr)
}

// run runs a tool in a directory.
func (s tools) run(ctx context.Context, dir, name string, args ...string) (result, error) {
	ctx, cancel := context.WithTimeout(ctx, callLimit)
	defer cancel()
	cmd := exec.CommandContext(ctx, s.paths[name], append(append([]string{}, s.words[name]...), args...)...)
	cmd.Dir = dir
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + dir}
	var stdout, stderr bytes.Buffer
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	err := cmd.Run()
	var failed *exec.ExitError
	if err != nil && (!errors.As(err, &failed) || ctx.Err() != nil) {
		return result{}, fmt.Errorf("%s: %s %q: %w", s.label, name, args, errors.Join(err, ctx.Err()))
	}
	return result{stdout.String(), stderr.String(), cmd.ProcessState.ExitCode()}, nil
}

// must runs etcdutl, which must succeed.
func (s tools) must(t testing.TB, dir string, args ...string) string {
	t.Helper()
	r, err := s.run(t.Context(), dir, "etcdutl", args...)
	if err == nil && r.exit != 0 {
		err = fmt.Errorf("%s: etcdutl %q: %s", s.label, args, r)
	}
	if err != nil {
		t.Fatal(err)
	}
	return r.stdout
}

var (
	// A log line: time, level, library, and position in the source.
	logLine = regexp.MustCompile(`^20\d\d-\S+Z\t(\w+)\t(?:bbolt\t)?\S+:\d+\t`)
	// Log lines of bbolt's library for each file, which contain memory addresses.
	libraryLine = regexp.MustCompile(`^20\d\d-\S+Z\t\w+\tbbolt\t`)
	// Our count of restored keys with leases (contract/deviations.tsv, 13.3 leases).
	leasesLine = regexp.MustCompile(`^20\d\d-\S+Z\twarn\t\S+\trestored keys with leases;`)
	// Stack traces in the log, and goroutines after a panic.
	traceLine = regexp.MustCompile(`^(\t|goroutine |created by |(go\.etcd\.io|go\.uber\.org|github\.com|main|runtime)[./])`)
	took      = regexp.MustCompile(`"took": "[^"]*"`)
	sizes     = regexp.MustCompile(`[0-9.]+ [kMG]?B\b`)
	sizeField = regexp.MustCompile(`("current-db-size[a-z-]*"|"totalSize"|"Size" ?):? ?-?\d+`)
	hashFirst = regexp.MustCompile(`(?m)^[0-9a-f]{6,8}, `)
)

// wrongPage is the message with which upstream's check of a damaged file panics. Sometimes the
// goroutine that waits for the check exits the process first, with a different error and exit code.
const wrongPage = "panic: assertion failed: Page expected to be"

// normalised removes everything that differs between runs, and the descriptions in help pages.
func (r result) normalised(c call) result {
	if strings.Contains(r.stderr, wrongPage) {
		return result{stderr: wrongPage}
	}
	var kept []string
	for _, line := range strings.SplitAfter(r.stderr, "\n") {
		if libraryLine.MatchString(line) || leasesLine.MatchString(line) || traceLine.MatchString(line) {
			continue
		}
		kept = append(kept, took.ReplaceAllString(logLine.ReplaceAllString(line, "$1\t"), `"took": TIME`))
	}
	// What precedes the usage on standard error is errors and log lines, which are compared in full.
	before, usage, _ := strings.Cut(strings.Join(kept, ""), "Usage:\n")
	if usage != "" {
		usage = golden.WithoutDescriptions("Usage:\n" + usage)
	}
	r.stdout, r.stderr = golden.WithoutDescriptions(r.stdout), before+usage
	if c.anySize {
		for _, text := range []*string{&r.stdout, &r.stderr} {
			*text = sizes.ReplaceAllString(sizeField.ReplaceAllString(*text, "$1: SIZE"), "SIZE")
		}
	}
	if c.anyHash {
		r.stdout = hashFirst.ReplaceAllString(r.stdout, "HASH, ")
	}
	return r
}
