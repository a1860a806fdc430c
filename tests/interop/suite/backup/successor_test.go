package backup

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"mainstay.dev/tests/interop/suite/harness"
)

// The tests in this file are about the cluster that a location belongs to, after restores and lost disks.

var restoreChoice = regexp.MustCompile(`mainstay (restore .*--lineage=(\S+).*)`)

// choices requires that a plain restore is refused. It returns the lineages of the commands that are offered instead.
func choices(t *testing.T, target string) (lineages []string) {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "data")
	said := denied(t, []string{"restore", "--from", target, "--data-dir", dir, "--exact"}, "none is confirmed")
	for _, found := range restoreChoice.FindAllStringSubmatch(said, -1) {
		if _, err := os.Stat(dir); err == nil || !strings.Contains(found[1], "--exact") {
			t.Fatalf("the directory exists, or a flag is lost: %s", said)
		}
		mainstay(t, strings.Fields(found[1])...)
		must(t, os.RemoveAll(dir))
		lineages = append(lineages, found[2])
	}
	return lineages
}

// TestPracticeCopy starts a copy with the original's flags while that is down.
func TestPracticeCopy(t *testing.T) {
	t.Parallel()
	target := t.TempDir()
	original := backedUp(t, target, harness.Options{})
	putAndWait(t, original.Client(t), target, "shared")
	copied := restoredAlone(t, target)
	putAndWait(t, original.Client(t), target, "last order")
	must(t, original.Stop())

	practice := backedUp(t, target, harness.Options{DataDir: copied, Args: []string{"--backup-keep", "last=1"}})
	highest := putAndWait(t, practice.Client(t), target, "practice")
	becomes(t, practice, "current")
	mustSay(t, "no successor is confirmed", "backup", "show", "--from", target)
	denied(t, []string{"backup", "get", "--from", target, filepath.Join(t.TempDir(), "db")}, "--revision")
	lineages := choices(t, target)
	equal(t, len(lineages), 2)
	sameKeys(t, restoredKeys(t, nil, "--from", target, "--lineage", lineages[0]), "last order", "shared")
	sameKeys(t, restoredKeys(t, nil, "--from", target, "--lineage", lineages[1]), "practice", "shared")

	// Both write, and the original's return decides nothing.
	original = original.StartAgain(t)
	returned := put(t, original.Client(t), "returned", "")
	eventually(t, "the original's backup goes on", func() bool {
		found := spans(t, target)
		return len(found) == 1 && found[0].Last >= returned
	})
	becomes(t, original, "current")
	equal(t, len(choices(t, target)), 2)

	mainstay(t, "backup", "now", "--to", target, "--endpoints", original.Addr, "--take-over")
	sameKeys(t, restoredKeys(t, nil, "--from", target), "last order", "returned", "shared")
	becomes(t, practice, "contested")
	said := parse[struct {
		Next int64 `json:"next_revision"`
	}](t, mainstay(t, "restore", "--from", target, "--data-dir", filepath.Join(t.TempDir(), "data"), "-o", "json"))
	if said.Next < highest+100_000 {
		t.Errorf("a restored cluster begins at %d, and the copy has reached %d", said.Next, highest)
	}
}

// TestTakeOver confirms a restored cluster, and then one that is recovered from it. All have the same flags.
func TestTakeOver(t *testing.T) {
	t.Parallel()
	target := t.TempDir()
	member := backedUp(t, target, harness.Options{})
	putAndWait(t, member.Client(t), target, "first")
	mainstay(t, "backup", "now", "--endpoints", member.Addr)
	early := filepath.Join(t.TempDir(), "data")
	denied(t, []string{"restore", "--from", target, "--data-dir", early, "--take-over"}, "still runs", "--replace-lost-member", "--take-over=false")
	if _, err := os.Stat(early); err == nil {
		t.Fatal("the refused restore has made a directory")
	}
	must(t, member.Stop())

	restored := func(flags ...string) string {
		dir := filepath.Join(t.TempDir(), "data")
		restore(t, append(flags, "--from", target, "--data-dir", dir, "--name", "m0",
			"--initial-cluster", "m0=http://127.0.0.1:2380", "--initial-cluster-token", "same")...)
		return dir
	}
	dir := restored("--take-over")
	sameKeys(t, restoredKeys(t, nil, "--from", target), "first")
	member = backedUp(t, target, harness.Options{DataDir: dir})
	putAndWait(t, member.Client(t), target, "restored")
	remembered(t, member, "000002-")
	must(t, member.Stop())
	sameKeys(t, restoredKeys(t, nil, "--from", target), "first", "restored")

	state := parse[[]struct{ State string }](t, mainstay(t, "recover", "plan", dir, "-o", "json"))[0].State
	mainstay(t, "recover", "apply", dir, "--state", state, "--take-over")
	member = backedUp(t, target, harness.Options{DataDir: dir})
	putAndWait(t, member.Client(t), target, "recovered")
	must(t, member.Stop())
	sameKeys(t, restoredKeys(t, nil, "--from", target), "first", "recovered", "restored")

	member = backedUp(t, target, harness.Options{DataDir: restored()})
	putAndWait(t, member.Client(t), target, "unconfirmed")
	equal(t, len(choices(t, target)), 2)
}

// TestLostDisk starts an empty member with the location of its former cluster.
func TestLostDisk(t *testing.T) {
	t.Parallel()
	mount := filepath.Join(t.TempDir(), "mount")
	target := filepath.Join(mount, "backup")
	member := backedUp(t, target, harness.Options{})
	putAndWait(t, member.Client(t), target, "lost")
	must(t, member.Stop())

	must(t, os.Rename(mount, mount+".away"))
	must(t, os.WriteFile(mount, nil, 0o600))
	empty, err := harness.Spawn(harness.MustTarget(t), harness.Options{WorkDir: t.TempDir(), DataDir: t.TempDir(), Args: []string{"--backup-to", target}})
	must(t, err)
	defer empty.Kill()
	_, err = empty.AwaitLog(t.Context(), time.Minute, "(will not create a cluster.*Not a directory)")
	must(t, err)
	// Without the mount point, the location would be empty.
	must(t, empty.Pause())
	must(t, os.Remove(mount))
	must(t, os.Rename(mount+".away", mount))
	must(t, empty.Resume())
	eventually(t, "the refusal", func() bool { return !empty.Running() })
	if log := empty.Log(); empty.ExitError() == nil || !strings.Contains(log, "mainstay restore --from "+target) || !strings.Contains(log, "owner/free") {
		t.Fatal(log)
	}
	// The member cannot know whether others run, as on kubeadm's first node, which lists only itself.
	if log := empty.Log(); !strings.Contains(log, "--replace-lost-member and --join") {
		t.Fatalf("the refusal names no way back into a running cluster: %s", log)
	}

	must(t, os.Rename(filepath.Join(target, "owner", "cluster.json"), filepath.Join(target, "owner", "free")))
	member = backedUp(t, target, harness.Options{DataDir: empty.DataDir})
	remembered(t, member, "000002-")
	put(t, member.Client(t), "on purpose", "")
	must(t, member.Stop())
	sameKeys(t, restoredKeys(t, nil, "--from", target), "on purpose")
}

// TestLateFounder starts the third member of a new cluster when the others already back up. Then two lose their disks.
func TestLateFounder(t *testing.T) {
	t.Parallel()
	bin, target := harness.MustTarget(t), t.TempDir()
	// Under the name etcd, a majority creates the cluster.
	once := func(file string) harness.Placement {
		return harness.Placement{Command: []string{"bash", "-c", `until [ -e "$0" ]; do sleep 0.1; done; exec -a etcd "$1" "${@:3}"`, file}}
	}
	placements := []harness.Placement{once(target), once(target), once(filepath.Join(target, "owner", "cluster.json"))}
	cluster := harness.StartPlacedCluster(t, []string{"--backup-to", target}, placements, bin, bin, bin)
	putAndWait(t, cluster.Members[2].Client(t), target, "by the third")

	for _, member := range cluster.Members {
		member.Kill()
	}
	for at, member := range cluster.Members[:2] {
		must(t, os.RemoveAll(member.DataDir))
		cluster.Respawn(at)
	}
	for _, member := range cluster.Members[:2] {
		eventually(t, "the refusal", func() bool { return !member.Running() })
		if !strings.Contains(member.Log(), "belongs to a cluster") {
			t.Error(member.Log())
		}
	}
}
