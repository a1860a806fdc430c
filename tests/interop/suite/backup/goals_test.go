package backup

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"mainstay.dev/tests/interop/suite/harness"
)

// put returns the revision of a write.
func put(t *testing.T, c *harness.Client, key, value string) int64 {
	t.Helper()
	reply, err := c.KV.Put(harness.Context(t, time.Minute), &pb.PutRequest{Key: []byte(key), Value: []byte(value)})
	must(t, err)
	return reply.Header.Revision
}

// TestFullBetweenWriters takes full backups while no writer runs. The next writer must store the
// changes before them, as far as the cluster has them.
func TestFullBetweenWriters(t *testing.T) {
	t.Parallel()
	for _, compacts := range []bool{false, true} {
		t.Run(fmt.Sprint("compacts=", compacts), func(t *testing.T) {
			t.Parallel()
			server, target, dir := harness.Start(t, harness.MustTarget(t), harness.Options{}), t.TempDir(), t.TempDir()
			c, keys := server.Client(t), filepath.Join(dir, "both")
			var public []string
			var private []byte
			for _, name := range []string{"old", "new"} {
				public = append(public, strings.Fields(mainstay(t, "backup", "new-key", filepath.Join(dir, name)))[0])
				file, err := os.ReadFile(filepath.Join(dir, name))
				must(t, err)
				private = append(private, file...)
			}
			must(t, os.WriteFile(keys, private, 0o600))
			writer := start(t, server.Addr, target, "--encrypt-to", public[0])
			putAndWait(t, c, target, "first")
			writer.end(syscall.SIGTERM)
			var missed []int64
			for round := range 2 {
				missed = append(missed, put(t, c, "missed", fmt.Sprint(round)))
				put(t, c, "missed", "later")
				mainstay(t, "backup", "now", "--endpoints", server.Addr, "--to", target, "--encrypt-to", public[1])
			}
			if shown := mainstay(t, "backup", "show", "--from", target); strings.Count(shown, "not covered") != 2 || strings.Contains(shown, "not kept") {
				t.Errorf("before the next writer:\n%s", shown)
			}
			ranges := 1
			if compacts {
				_, err := c.KV.Compact(harness.Context(t, time.Minute), &pb.CompactionRequest{Revision: missed[0], Physical: true})
				must(t, err)
				ranges++
			}
			start(t, server.Addr, target, "--encrypt-to", public[1])
			putAndWait(t, c, target, "last")
			// The last revision may be in a new full backup before the changes that lead to it are stored.
			eventually(t, fmt.Sprint("the backup has ", ranges, " ranges"), func() bool { return len(spans(t, target)) == ranges })
			for round := ranges - 1; round < 2; round++ {
				equal(t, mainstay(t, "get", "missed", "--from", target, "--key-file", keys, fmt.Sprint("--rev=", missed[round])), fmt.Sprintln(round))
			}
			shown := mainstay(t, "backup", "verify", "--from", target, "--key-file", keys)
			whole := fmt.Sprintf("revisions %d to %d", spans(t, target)[0].First, newest(t, c))
			if strings.Contains(shown, "not kept") || compacts && (!strings.Contains(shown, "not covered") || strings.Contains(shown, whole)) {
				t.Errorf("after the next writer:\n%s", shown)
			}
		})
	}
}

// TestRunNotDone stops a writer that has not stored what it should have.
func TestRunNotDone(t *testing.T) {
	t.Parallel()
	server, dir := harness.Start(t, harness.MustTarget(t), harness.Options{}), t.TempDir()
	fails := func(writer *runner, part string) {
		t.Helper()
		eventually(t, "the writer has an error", func() bool { return strings.Contains(writer.Log(), "Not a directory") })
		writer.end(syscall.SIGTERM)
		if code := writer.Cmd.ProcessState.ExitCode(); code != 1 || !strings.Contains(writer.Log(), "not done: "+part) {
			t.Errorf("it ended with %d:\n%s", code, writer.Log())
		}
	}
	mount := filepath.Join(dir, "mount")
	must(t, os.Symlink(t.TempDir(), mount))
	writer := start(t, server.Addr, mount)
	putAndWait(t, server.Client(t), mount, "stored")
	must(t, os.Symlink(os.DevNull, mount+".new"))
	must(t, os.Rename(mount+".new", mount))
	put(t, server.Client(t), "not", "stored")
	eventually(t, "a delta fails", func() bool { return strings.Contains(writer.Log(), "/delta-") })
	fails(writer, "the last changes are not stored")
	fails(start(t, server.Addr, mount), "the backup cannot be read")
}

// TestDrillNotDone restores the newest state of a backup whose older full backup is damaged.
func TestDrillNotDone(t *testing.T) {
	t.Parallel()
	s, target := startSource(t, 0), t.TempDir()
	mainstay(t, s.now(target)...)
	mainstay(t, "backup", "drill", "--from", target)
	damage(t, target)
	denied(t, []string{"backup", "drill", "--from", target}, "not done: ", "damaged")
	mainstay(t, s.now(target)...)
	denied(t, []string{"backup", "drill", "--from", target}, "not done: not all of the backup can be restored", "--accept-loss")
}

// TestPruneDryRun must not write to the location, whatever the command is for.
func TestPruneDryRun(t *testing.T) {
	t.Parallel()
	s, target := startSource(t, 0), t.TempDir()
	mainstay(t, s.now(target)...)
	damage(t, target)
	for range 3 {
		mainstay(t, s.now(target)...)
	}
	before := fmt.Sprint(readObjects(t, target))
	mustSay(t, "dry run: this removes 2 full backups of 4", "backup", "prune", "--to", target, "--keep", "last=1", "--dry-run", "--yes")
	mustSay(t, "dry run: this removes 1 damaged object", "backup", "prune", "--to", target, "--accept-loss", "--dry-run")
	if fmt.Sprint(readObjects(t, target)) != before {
		t.Error("a dry run has changed the backup")
	}
}
