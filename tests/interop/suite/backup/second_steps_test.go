package backup

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"mainstay.dev/tests/interop/suite/harness"
)

// The tests in this file take one more step after a restore, a rollback or a stop.

func backedUp(t *testing.T, target string, options harness.Options) *harness.Server {
	t.Helper()
	options.Args = append(options.Args, "--backup-to", target)
	return harness.Start(t, harness.MustTarget(t), options)
}

func restoredAlone(t *testing.T, target string) (dir string) {
	t.Helper()
	dir = filepath.Join(t.TempDir(), "data")
	restore(t, "--from", target, "--data-dir", dir, "--name", "m0", "--initial-cluster", "m0=http://127.0.0.1:2380")
	return dir
}

func rolesIn(t *testing.T, dir string) string {
	t.Helper()
	return strings.Join(strings.Fields(mainstay(t, "bbolt", "keys", filepath.Join(dir, "member", "snap", "db"), "authRoles")), " ")
}

func role(t *testing.T, member *harness.Server, verb, name string) {
	t.Helper()
	mainstay(t, "etcdctl", "role", verb, name, "--endpoints", member.Addr)
}

// TestUsersRolledBack takes a member back to a copy with the same keys and earlier users.
func TestUsersRolledBack(t *testing.T) {
	t.Parallel()
	target, copied := t.TempDir(), t.TempDir()
	member := backedUp(t, target, harness.Options{})
	role(t, member, "add", "app")
	remembered(t, member, "location")
	putAndWait(t, member.Client(t), target, "last")
	must(t, member.Pause())
	copyInto(t, member.DataDir, copied)
	must(t, member.Resume())
	role(t, member, "delete", "app")
	role(t, member, "add", "intruder")
	must(t, member.Stop())
	// The stop has stored the last changes of users.
	equal(t, rolesIn(t, restoredAlone(t, target)), "intruder")

	member = backedUp(t, target, harness.Options{DataDir: copied})
	putAndWait(t, member.Client(t), target, "later")
	equal(t, rolesIn(t, restoredAlone(t, target)), "app")
}

func TestPruneKeepsWhatTheWriterPromised(t *testing.T) {
	t.Parallel()
	target := t.TempDir()
	member := harness.Start(t, harness.MustTarget(t), harness.Options{})
	now := func() { mainstay(t, "backup", "now", "--to", target, "--endpoints", member.Addr) }
	mainstay(t, "put", "a", "b", "--endpoints", member.Addr)
	now()
	mustSay(t, "keeping last=5,daily=7,weekly=4: the default", "backup", "prune", "--to", target, "--dry-run")
	run := start(t, member.Addr, target, "--keep", "last=30")
	putAndWait(t, member.Client(t), target, "stored")
	run.end(syscall.SIGTERM)
	for range 8 {
		now()
	}
	before := fulls(t, target)
	mustSay(t, "keeping last=30,daily=0,weekly=0: the writer's policy", "backup", "prune", "--to", target, "--yes")
	equal(t, fulls(t, target), before)
	mustSay(t, "from --keep; the writer's policy is last=30", "backup", "prune", "--to", target, "--keep", "last=2", "--yes")
	equal(t, fulls(t, target) < before, true)
}

// TestContextWithAnotherBackup gives one cluster's context the location of another.
func TestContextWithAnotherBackup(t *testing.T) {
	target := t.TempDir()
	prod := backedUp(t, target, harness.Options{})
	staging := harness.Start(t, harness.MustTarget(t), harness.Options{})
	putAndWait(t, prod.Client(t), target, "secret")
	t.Setenv("MAINSTAY_CONTEXT_FILE", filepath.Join(t.TempDir(), "contexts.yaml"))
	mainstay(t, "context", "add", "prod", "--endpoints", prod.Addr, "--backup", target)
	mainstay(t, "context", "add", "staging", "--endpoints", staging.Addr, "--backup", target)
	for _, command := range []string{"show", "drill"} {
		if _, stderr, err := try(t, "backup", command, "--context", "staging"); err == nil || !strings.Contains(stderr, "belongs to another cluster") {
			t.Errorf("%s: %v, %s", command, err, stderr)
		}
	}
	if stdout, stderr, _ := try(t, "history", "secret", "--context", "staging"); !strings.Contains(stderr, "belongs to another cluster") {
		t.Errorf("history: %s%s", stdout, stderr)
	}
	mainstay(t, "backup", "show", "--context", "prod")
	prod.Kill()
	if _, stderr, err := try(t, "backup", "show", "--context", "prod", "--timeout", "1s"); err != nil || !strings.Contains(stderr, "Not checked") {
		t.Errorf("without the cluster: %v, %s", err, stderr)
	}
}

// TestSurvivorBehindTheBackup recovers from a member that has stopped before the others.
func TestSurvivorBehindTheBackup(t *testing.T) {
	t.Parallel()
	ours, target := harness.MustTarget(t), t.TempDir()
	members := harness.StartCluster(t, []string{"--backup-to", target}, ours, ours, ours).Members
	remembered(t, members[0], "location")
	must(t, members[0].Stop())
	eventually(t, "a write", func() bool { _, _, err := try(t, "put", "a", "b", "--endpoints", members[1].Addr); return err == nil })
	putAndWait(t, members[1].Client(t), target, "later")
	members[1].Kill()
	members[2].Kill()
	last := spans(t, target)
	mustSay(t, "is newer than", "recover", "plan", members[0].DataDir)
	mustSay(t, fmt.Sprintf(" to %d, until", last[len(last)-1].Last), "recover", "plan", members[0].DataDir)
	state := parse[struct{ State string }](t, mainstay(t, "recover", "plan", members[0].DataDir, "-o", "jsonl")).State
	choices := refusal(t, "is newer than", "recover", "apply", members[0].DataDir, "--state", state, "-o", "json")
	t.Cleanup(func() { _ = os.RemoveAll(members[0].DataDir + ".restored") })
	equal(t, strings.Contains(mainstay(t, choices[0]...), fmt.Sprint("revision ", last[len(last)-1].Last)), true)
	copied := t.TempDir()
	copyInto(t, members[0].DataDir, copied)
	mainstay(t, choices[1]...)
	members[0].DataDir = copied
	must(t, os.RemoveAll(target))
	mustSay(t, "Not checked: whether a backup is newer", "recover", "plan", members[0].DataDir)
}
