package oncall

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"mainstay.dev/tests/interop/suite/harness"
)

// patience is the longest wait for anything. A restored cluster needs more than a minute to resume its backup.
const patience = 5 * time.Minute

// world is the operator's home, with the two clusters.
type world struct {
	*testing.T
	home, binary string
	clusters     [2]*cluster
	// suggestions are the commands that the operator was last given, and advised is the cluster that they are about.
	suggestions [][]string
	advised     *cluster
	// isOver is set by a step after which no procedure is left.
	isOver bool
}

func newWorld(t *testing.T, shapeNames [2]string) *world {
	w := &world{T: t, home: t.TempDir(), binary: harness.MustTarget(t).Path}
	for n, name := range clusterNames {
		w.clusters[n] = newCluster(w, name, n, shapes[shapeNames[n]])
	}
	for _, c := range w.clusters {
		c.setUp()
	}
	w.need("context", "use", "prod")
	w.suggestions = nil
	return w
}

func (w *world) play(steps []step) {
	for _, one := range steps {
		at := slices.Index(clusterNames[:], one.cluster)
		c, other := w.clusters[at], w.clusters[1-at]
		w.Logf("=== %s", one)
		files := other.files()
		kindOf(one.name)(c, one.choice)
		if w.isOver {
			return
		}
		if other.files() != files {
			w.fault("other-changed", "the operator's files for %s were\n%s\nand are\n%s", other.name, files, other.files())
		}
		other.check("other-changed")
		c.check("lost-unsaid")
	}
	for _, c := range w.clusters {
		w.Logf("=== the end of %s", c.name)
		c.mend(0)
		c.checkBackup()
	}
}

// fault ends the case. check names the promise that was broken.
func (w *world) fault(check, format string, args ...any) {
	w.Helper()
	for _, c := range w.clusters {
		if c != nil {
			c.logMembers()
		}
	}
	w.Fatalf("FAULT %s: %s", check, fmt.Sprintf(format, args...))
}

func (w *world) must(err error) {
	w.Helper()
	if err != nil {
		w.fault("test", "%v", err)
	}
}

// await repeats a condition until it holds.
func (w *world) await(what string, condition func() error) {
	w.Helper()
	if err := retry(patience, condition); err != nil {
		w.fault("stuck", "waited in vain for %s: %v", what, err)
	}
}

func retry(limit time.Duration, condition func() error) error {
	for begun, pause := time.Now(), 100*time.Millisecond; ; pause = min(2*pause, 2*time.Second) {
		isLast := time.Since(begun) > limit
		if err := condition(); err == nil || isLast {
			return err
		}
		time.Sleep(pause)
	}
}

func unless(holds bool, format string, args ...any) error {
	if holds {
		return nil
	}
	return fmt.Errorf(format, args...)
}

func (w *world) path(parts ...string) string { return filepath.Join(w.home, filepath.Join(parts...)) }

// command inherits no variable, so it finds no file, cluster or credential but those of the test.
func (w *world) command(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, w.binary, args...)
	cmd.Dir, cmd.Env = w.home, []string{"HOME=" + w.home, "TMPDIR=" + w.home, "PATH=" + os.Getenv("PATH")}
	return cmd
}

// result is what a command has printed.
type result struct {
	stdout, stderr string
	err            error
	// chosen is the word by which the operator picked this command from a refusal.
	chosen string
}

func (r result) text() string { return r.stderr + r.stdout }

// warns reports whether one warning has all these words.
func (r result) warns(words ...string) bool {
	return slices.ContainsFunc(strings.Split(r.stderr, "Warning: ")[1:], func(warning string) bool {
		warning, _, _ = strings.Cut(warning, "\n")
		found := strings.FieldsFunc(warning, func(letter rune) bool { return strings.ContainsRune(" ,.:;`", letter) })
		return !slices.ContainsFunc(words, func(word string) bool { return !slices.Contains(found, word) })
	})
}

// quietly runs a command of the judge.
func (w *world) quietly(args ...string) result {
	ctx, cancel := context.WithTimeout(w.Context(), patience)
	defer cancel()
	cmd := w.command(ctx, args...)
	var stdout, stderr strings.Builder
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	err := cmd.Run()
	if strings.Contains(stderr.String(), " panicked at ") {
		w.fault("panic", "%q: %s", args, stderr.String())
	}
	return result{stdout: stdout.String(), stderr: stderr.String(), err: err}
}

// run runs a command of the operator.
func (w *world) run(args ...string) result {
	said := w.quietly(args...)
	w.Logf("$ mainstay %s: %v\n%s", strings.Join(args, " "), said.err, said.text())
	return said
}

func (w *world) need(args ...string) result {
	w.Helper()
	said := w.quietly(args...)
	if said.err != nil {
		w.fault("stuck", "%q: %v: %s", args, said.err, said.text())
	}
	return said
}
