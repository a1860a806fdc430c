package backup

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"compress/gzip"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"mainstay.dev/tests/interop/suite/harness"
)

// The tests in this file restore with the defaults, which must be right or refuse.

var choiceLine = regexp.MustCompile(`(?m)^ +mainstay (.+)$`)

// refusal runs a command that must refuse for this reason, and returns the arguments of each choice that it prints.
func refusal(t *testing.T, reason string, args ...string) (choices [][]string) {
	t.Helper()
	stderr := denied(t, args, "not done: ", reason)
	for _, line := range choiceLine.FindAllStringSubmatch(stderr, -1) {
		choices = append(choices, strings.Fields(strings.ReplaceAll(line[1], "'", "")))
	}
	if len(choices) == 0 {
		t.Fatalf("%v prints no choice: %s", args, stderr)
	}
	return choices
}

type beginning struct {
	Plan string
	Next int64 `json:"next_revision"`
}

const twoMembers = "a=http://127.0.0.1:1,b=http://127.0.0.1:2"

// TestLaterUsers restores a moment before a change of users, which a delta or a later full backup has.
func TestLaterUsers(t *testing.T) {
	t.Parallel()
	for _, hasWriter := range []bool{true, false} {
		target := t.TempDir()
		var flags []string
		if hasWriter {
			flags = []string{"--backup-to", target}
		}
		member := harness.Start(t, harness.MustTarget(t), harness.Options{Args: flags})
		store := func(key string) int64 {
			if hasWriter {
				return putAndWait(t, member.Client(t), target, key)
			}
			revision := put(t, member.Client(t), key, "")
			mainstay(t, "backup", "now", "--to", target, "--endpoints", member.Addr)
			return revision
		}
		role(t, member, "add", "leaver")
		store("first")
		moment := store("before")
		store("between")
		store("between")
		role(t, member, "delete", "leaver")
		role(t, member, "add", "later")
		store("after")
		must(t, member.Stop())

		dir := filepath.Join(t.TempDir(), "a")
		from := []string{"restore", "--from", target, "--initial-cluster", twoMembers, "-o", "json"}
		earlier := slices.Concat(from, []string{"--name", "a", "--data-dir", dir, "--revision", fmt.Sprint(moment)})
		choices := refusal(t, "were changed later", earlier...)
		for at, command := range append(choices, append(earlier, "--exact")) {
			left, err := os.ReadDir(filepath.Dir(dir))
			must(t, err)
			equal(t, len(left), 0)
			other := filepath.Join(t.TempDir(), "b")
			plan := parse[beginning](t, mainstay(t, command...)).Plan
			mainstay(t, slices.Concat(from, []string{"--name", "b", "--data-dir", other, "--plan", plan})...)
			equal(t, rolesIn(t, dir), []string{"later", "leaver", "leaver"}[at])
			equal(t, rolesIn(t, other), rolesIn(t, dir))
			must(t, os.RemoveAll(dir))
		}
		equal(t, rolesIn(t, restoredAlone(t, target)), "later")
	}
}

// TestDateWithoutAZone types the output of `date` east of UTC.
func TestDateWithoutAZone(t *testing.T) {
	target := t.TempDir()
	member := backedUp(t, target, harness.Options{})
	putAndWait(t, member.Client(t), target, "first")
	putAndWait(t, member.Client(t), target, "good")
	putAndWait(t, member.Client(t), target, "good")
	moment := time.Now().In(time.FixedZone("", 2*3600)).Format("2006-01-02 15:04:05.000")
	putAndWait(t, member.Client(t), target, "mistake")
	t.Setenv("TZ", "EET-2")
	t.Setenv("TMPDIR", t.TempDir())
	dir := filepath.Join(t.TempDir(), "data")
	mainstay(t, refusal(t, "more than one time", "restore", "--from", target, "--data-dir", dir, "--at", moment)[0]...)
	snapshot := filepath.Join(dir, "member/snap/db")
	denied(t, []string{"get", "mistake", "--from", snapshot})
	mainstay(t, "get", "good", "--from", snapshot)
	mainstay(t, refusal(t, "more than one time", "undo", "mistake", "--at", moment, "--yes", "--endpoints", member.Addr)[0]...)
	denied(t, []string{"get", "mistake", "--endpoints", member.Addr})
}

// TestEachAttemptBeginsHigher makes clusters from the same data in every way, and none of them writes to the backup.
func TestEachAttemptBeginsHigher(t *testing.T) {
	t.Parallel()
	source, target := harness.Start(t, harness.MustTarget(t), harness.Options{}), t.TempDir()
	put(t, source.Client(t), "k", "v")
	mainstay(t, "backup", "now", "--to", target, "--endpoints", source.Addr)
	snapshot := filepath.Join(t.TempDir(), "snapshot")
	mainstay(t, "etcdctl", "snapshot", "save", snapshot, "--endpoints", source.Addr)
	var reached int64
	for _, way := range slices.Repeat([][]string{
		{"restore", "--from", target}, {"restore", "--from", snapshot}, {"migrate", "from", source.Addr, "--quiet-for=0s"},
	}, 2) {
		dir := filepath.Join(t.TempDir(), "data")
		next := parse[beginning](t, mainstay(t, append(way, "--data-dir", dir, "-o", "json")...)).Next
		if next <= reached || next >= 1e14 {
			t.Errorf("%v begins at %d, after a cluster that has reached %d", way, next, reached)
		}
		member := harness.Start(t, harness.MustTarget(t), harness.Options{DataDir: dir})
		put(t, member.Client(t), "k", "of an attempt")
		reached = newest(t, member.Client(t))
		member.Kill()
		// The first revision follows the clock in steps of this length.
		time.Sleep(200 * time.Millisecond)
	}
}

// TestSnapshotFiles restores the forms in which people keep etcd's snapshots.
func TestSnapshotFiles(t *testing.T) {
	t.Parallel()
	source, dir := harness.Start(t, harness.MustEtcd(t, "3.7"), harness.Options{}), t.TempDir()
	put(t, source.Client(t), "/registry/namespaces/shop", "v")
	lease := strings.Fields(mainstay(t, "etcdctl", "lease", "grant", "600", "--endpoints", source.Addr))[1]
	mainstay(t, "etcdctl", "put", "mainstay/restart/hold", "m0", "--lease", lease, "--endpoints", source.Addr)
	plain := filepath.Join(dir, "snapshot_1.db")
	mainstay(t, "etcdctl", "snapshot", "save", plain, "--endpoints", source.Addr)
	image, err := os.ReadFile(plain)
	must(t, err)
	file := func(content []byte) string {
		path := filepath.Join(t.TempDir(), "saved")
		must(t, os.WriteFile(path, content, 0o600))
		return path
	}
	gzipped := func(content []byte) []byte {
		var packed bytes.Buffer
		writer := gzip.NewWriter(&packed)
		_, _ = writer.Write(content)
		must(t, writer.Close())
		return packed.Bytes()
	}
	forms := []string{plain, file(gzipped(image))}
	changed := slices.Clone(image)
	changed[len(changed)/2] ^= 1
	broken := []string{file(changed), file(image[:len(image)-7]), file(gzipped(image)[:200]), file(nil), file([]byte("text"))}
	if _, err := exec.LookPath("zstd"); err == nil {
		frames, err := exec.Command("zstd", "-c", file(image[:5000]), file(image[5000:])).Output()
		must(t, err)
		forms = append(forms, file(frames))
		frames[len(frames)-1] ^= 1
		broken = append(broken, file(frames))
	}
	into := func(from string, more ...string) []string {
		return append([]string{"restore", "--from", from, "--data-dir", filepath.Join(t.TempDir(), "data")}, more...)
	}
	first := into(plain, "--name", "a", "--initial-cluster", twoMembers, "-o", "json")
	begun := parse[beginning](t, mainstay(t, first...))
	second := []string{"--name", "b", "--initial-cluster", twoMembers, "--plan", begun.Plan, "-o", "json"}
	hash := func(command []string) string {
		return mainstay(t, "etcdutl", "hashkv", filepath.Join(command[4], "member/snap/db"))
	}
	for _, form := range forms {
		command := into(form, second...)
		equal(t, parse[beginning](t, mainstay(t, command...)), begun)
		equal(t, hash(command), hash(first))
		sameKeys(t, restoredKeys(t, nil, "--from", form), "/registry/namespaces/shop")
	}
	denied(t, []string{"get", "mainstay/restart/hold", "--from", filepath.Join(first[4], "member/snap/db")})
	mustSay(t, "restart Kubernetes' API servers", into(plain)...)
	for _, form := range broken {
		command := into(form)
		denied(t, command, form)
		left, err := os.ReadDir(filepath.Dir(command[4]))
		must(t, err)
		equal(t, len(left), 0)
	}
	denied(t, into(file(image[:len(image)-32]), second...), "another snapshot")
	denied(t, into(plain, "--at", "1m"), "--at is for backups")

	var archive bytes.Buffer
	tarred := tar.NewWriter(&archive)
	for name, content := range map[string][]byte{"etcd/README": []byte("text"), "etcd/one.db": image} {
		must(t, tarred.WriteHeader(&tar.Header{Name: name, Size: int64(len(content))}))
		_, _ = tarred.Write(content)
	}
	must(t, tarred.Close())
	denied(t, into(file(gzipped(archive.Bytes()))), "tar -xf", "etcd/one.db")
	archive.Reset()
	zipped := zip.NewWriter(&archive)
	entry, err := zipped.Create("on-demand-1")
	must(t, err)
	_, _ = entry.Write(image)
	must(t, zipped.Close())
	denied(t, into(file(archive.Bytes())), "unzip", "on-demand-1")
	denied(t, into(dir), "--from "+plain)
	denied(t, []string{"get", "k", "--from", dir}, "--from "+plain)
}

// TestDatabaseBesideItsLog restores the database of a member that runs, and of one that was killed.
func TestDatabaseBesideItsLog(t *testing.T) {
	t.Parallel()
	member := harness.Start(t, harness.MustEtcd(t, "3.7"), harness.Options{Args: []string{"--backend-batch-interval=1h"}})
	put(t, member.Client(t), "last", "v")
	database := filepath.Join(member.DataDir, "member/snap/db")
	command := []string{"restore", "--data-dir", filepath.Join(t.TempDir(), "data"), "--from"}
	denied(t, append(command, member.DataDir), "--from "+database)
	denied(t, append(command, database), "is a member running on it?")
	member.Kill()
	choices := refusal(t, "entries that its database lacks", append(command, database)...)
	equal(t, strings.Join(choices[0], " "), "recover plan "+member.DataDir)
	mainstay(t, choices[1]...)
}
