// Package backup makes backups of etcd and Mainstay while clients write, and restores several
// revisions of them. BACKUP_SECONDS makes the tests longer, and BACKUP_MOMENTS restores more
// revisions.
package backup

import (
	"bytes"
	"encoding/json"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"mainstay.dev/tests/interop/starter"
	"mainstay.dev/tests/interop/suite/harness"
)

// number returns the number in an environment variable, or usual if it has none.
func number(name string, usual int) int {
	if n, err := strconv.Atoi(os.Getenv(name)); err == nil {
		return n
	}
	return usual
}

// mainstay runs a command that must succeed, and returns its standard output.
func mainstay(t testing.TB, args ...string) string {
	t.Helper()
	stdout, stderr, err := try(t, args...)
	if err != nil {
		t.Fatalf("mainstay %s: %v\n%s%s", strings.Join(args, " "), err, stdout, stderr)
	}
	return stdout
}

func try(t testing.TB, args ...string) (string, string, error) {
	t.Helper()
	cmd := exec.CommandContext(harness.Context(t, 2*time.Minute), harness.MustTarget(t).Path, args...)
	var stdout, stderr bytes.Buffer
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	err := cmd.Run()
	return stdout.String(), stderr.String(), err
}

// restored is the JSON output of a restore command.
type restored struct {
	Revision int64
	Keys     int64
	Compared *int64
	Plan     string
}

func restore(t testing.TB, args ...string) restored {
	t.Helper()
	var said restored
	text := mainstay(t, append([]string{"restore", "-o", "json"}, args...)...)
	if err := json.Unmarshal([]byte(text), &said); err != nil {
		t.Fatalf("%v in %q", err, text)
	}
	return said
}

// runner is a running `mainstay backup run` process.
type runner struct{ *starter.Process }

func start(t testing.TB, endpoints, target string, args ...string) *runner {
	t.Helper()
	args = append([]string{"backup", "run", "--endpoints", endpoints, "--to", target}, args...)
	return &runner{starter.Run(t, exec.Command(harness.MustTarget(t).Path, args...))}
}

// end sends a signal to the process and waits until it ends. Later calls have no effect.
func (r *runner) end(signal syscall.Signal) { r.End(signal) }

// span is a range of revisions that can be restored, as listed by `backup show`.
type span struct{ First, Last int64 }

func spans(t testing.TB, target string) []span {
	t.Helper()
	stdout, _, err := try(t, "backup", "show", "--to", target, "-o", "json")
	var all []span
	if err != nil || json.Unmarshal([]byte(stdout), &all) != nil {
		return nil
	}
	return all
}

// reached waits until this revision, or a later one, can be restored.
func reached(t testing.TB, target string, revision int64) {
	t.Helper()
	for limit := time.Now().Add(time.Minute); time.Now().Before(limit); time.Sleep(100 * time.Millisecond) {
		for _, s := range spans(t, target) {
			if revision <= s.Last {
				return
			}
		}
	}
	t.Fatalf("revision %d does not get into the backup: %v", revision, spans(t, target))
}
