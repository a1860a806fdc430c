package backup

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"mainstay.dev/tests/interop/suite/harness"
)

// run runs a command with the server's flags. It must exit with this code; the result is its output and then its messages.
func (u *undoing) run(code int, args ...string) string {
	u.t.Helper()
	stdout, stderr, err := try(u.t, append(args, u.flags...)...)
	if (code == 0) != (err == nil) || err != nil && err.Error() != fmt.Sprint("exit status ", code) {
		u.t.Fatalf("%v: %v, not %d\n%s%s", args, err, code, stdout, stderr)
	}
	return stdout + stderr
}

func (u *undoing) says(code int, text string, args ...string) {
	u.t.Helper()
	if said := u.run(code, args...); !strings.Contains(said, text) {
		u.t.Errorf("%v does not say %q:\n%s", args, text, said)
	}
}

// version is a line of `history -o jsonl`.
type version struct {
	Event, Key, Value, Time string
	Revision                int64 `json:"mod_revision"`
	OrEarlier               bool  `json:"or_earlier"`
}

func (u *undoing) history(args ...string) (versions []version, brief string) {
	u.t.Helper()
	for line := range strings.Lines(mainstay(u.t, append(append([]string{"history", "-o", "jsonl"}, args...), u.flags...)...)) {
		var v version
		u.must(nil, json.Unmarshal([]byte(line), &v))
		versions = append(versions, v)
		brief += fmt.Sprintf("%s %s=%s%s; ", v.Event, v.Key, v.Value, map[bool]string{true: "?"}[v.OrEarlier])
	}
	return versions, brief
}

func (u *undoing) hasHistory(expected string, args ...string) {
	u.t.Helper()
	_, brief := u.history(args...)
	equal(u.t, brief, expected)
}

// TestHistoryOfCluster uses only what the cluster itself still has: `history`, and `undo` without a backup.
func TestHistoryOfCluster(t *testing.T) {
	for _, bin := range []harness.Binary{harness.MustTarget(t), harness.MustEtcd(t, "3.6")} {
		u := startUndoing(t, bin, harness.Options{})
		t.Setenv("TMPDIR", u.temp)
		u.says(1, "no version", "history", "app/a")
		u.put("app/a", "one\nsame", 0)
		u.put("app/a", "two\nsame", 0)
		u.put("app/b", "1", 0)
		u.put("x,\"y/c", "1", 0)
		before := fmt.Sprint("--revision=", newest(t, u.c))
		u.delete("app/b", "")
		u.delete("x", "y")
		u.put("app/new", "1", 0)
		u.put("other", "1", 0)
		equal(t, u.run(0, "history", "app/a"), "created  app/a  at revision 2\n    one\n    same\n"+
			"changed  app/a  at revision 3\n    @@ -1,2 +1,2 @@\n    -one\n    +two\n     same\n")
		u.says(0, "-one\n", "history", "app/a", "--since=3")
		u.hasHistory("created app/b=1; deleted app/b=; created app/new=1; ", "app/", "--prefix", "--since=4")
		u.hasHistory("", "app/", "--prefix", "--since=99")
		u.says(2, "no times", "history", "app/a", "--since=1h ago")

		undo := []string{"undo", "--yes", "--prefix=app/", "--prefix=x,\"y/", "--prefix=app/b"}
		u.says(2, "--at is for backups", append(undo, "--at=1m ago")...)
		u.says(1, "not reached", append(undo, "--revision=99")...)
		u.says(0, "2 keys brought back, 0 changed back, 1 deleted", append(undo, before)...)
		equal(t, fmt.Sprint(u.keys("a", "z")), "map[app/a:two\nsame@0 app/b:1@0 other:1@0 x,\"y/c:1@0]")
		u.compact()
		u.says(1, "add --from", append(undo, before)...)
		u.says(0, "are compacted", "history", "app/a")
		u.hasHistory("changed app/a=two\nsame; ", "app/a")
	}
}

// TestUndoOfClusterResumes interrupts an undo that has no backup.
func TestUndoOfClusterResumes(t *testing.T) {
	u := startUndoing(t, harness.MustTarget(t), harness.Options{})
	t.Setenv("TMPDIR", u.temp)
	u.fill(600, 100, strings.Repeat("a secret", 40))
	expected, undo := u.keys("app/", "app0"), []string{"undo", "--prefix=app/", fmt.Sprint("--revision=", newest(t, u.c)), "--yes"}
	u.delete("app/", "app0")
	address, held, cut := relay(t, u.flags[1], 120_000)
	go func() { <-held; cut() }()
	if _, stderr, _ := try(t, append(undo, "--endpoints", address, "--timeout=2s")...); !strings.Contains(stderr, "unfinished") {
		t.Fatal(stderr)
	}
	u.says(2, "another source", append(undo, "--resume", "--from", u.target)...)
	u.run(0, append(undo, "--resume")...)
	u.has(expected)
}

func TestHistoryOfBackup(t *testing.T) {
	u := startUndoing(t, harness.MustTarget(t), harness.Options{})
	t.Setenv("TMPDIR", u.temp)
	key, snapshot := filepath.Join(t.TempDir(), "key"), filepath.Join(t.TempDir(), "snapshot.db")
	mainstay(t, "backup", "new-key", key)
	from := []string{"--from", u.target, "--key-file", key}
	u.put("app/a", "0", 0)
	writer := start(t, u.flags[1], u.target, "--encrypt-to", key)
	for _, value := range []string{"1", "2", "3"} {
		reached(t, u.target, newest(t, u.c))
		u.put("app/a", value, 0)
	}
	u.put("app/b", "1", 0)
	u.put("app/c", "1", 0)
	u.delete("app/a", "")
	reached(t, u.target, newest(t, u.c))
	writer.end(syscall.SIGTERM)
	u.run(0, "etcdctl", "snapshot", "save", snapshot)
	// The backup misses these changes, and then gets a full backup.
	u.delete("app/b", "")
	u.put("app/c", "2", 0)
	u.put("app/c", "3", 0)
	u.compact()
	u.backUp("--encrypt-to", key)

	all := "created app/a=0; changed app/a=1; changed app/a=2; changed app/a=3; created app/b=1; created app/c=1; deleted app/a=; "
	u.hasHistory(all, "app/", "--prefix", "--from", snapshot)
	versions, brief := u.history(append(from, "app/", "--prefix")...)
	equal(t, brief, all+"changed app/c=3; deleted app/b=?; ")
	u.says(0, "are compacted", append([]string{"history", "app/c"}, from...)...)
	u.says(2, "--key-file", "history", "app/a", "--from", u.target)
	if at, err := time.Parse(time.RFC3339, versions[2].Time); err != nil || time.Since(at).Abs() > time.Minute || versions[0].Time != "" {
		t.Errorf("the times: %v", versions)
	}
	get := func(args ...string) string { return mainstay(t, append([]string{"get"}, args...)...) }
	// The first version is older than the first full backup.
	u.says(1, "which has revisions", append([]string{"get", "app/a", fmt.Sprint("--rev=", versions[0].Revision)}, from...)...)
	for _, v := range versions[1:4] {
		equal(t, get(append(from, "app/a", fmt.Sprint("--rev=", v.Revision))...), v.Value+"\n")
		equal(t, get("app/a", "--from", snapshot, fmt.Sprint("--rev=", v.Revision)), v.Value+"\n")
	}
	// The state at the time of a change includes it.
	u.says(1, "there is no key", append([]string{"get", "app/a", "--at", versions[6].Time}, from...)...)
	equal(t, get(append(from, "app/c", "--at=0s ago")...), "3\n")
	equal(t, get("app/", "--prefix", "--keys-only", "--from", snapshot), "app/b\napp/c\n")
	equal(t, get("app/", "--prefix", "--count", "--from", snapshot), "2\n")
	u.says(1, "it begins at", append([]string{"get", "app/a", "--at=1h ago"}, from...)...)
	u.says(1, "which has revisions", "get", "app/a", "--rev=999", "--from", snapshot)
	u.says(2, "only revisions", "get", "app/a", "--at=1m ago", "--from", snapshot)
	u.says(1, "cannot be read as a snapshot", "get", "app/a", "--from", key)
	u.says(2, "--other-cluster", "undo", "--prefix=app/", "--from", snapshot, "--yes")
	u.run(0, "undo", "--prefix=app/", "--from", snapshot, "--yes", "--other-cluster")
	u.has(map[string]string{"app/b": "1@0", "app/c": "1@0"})
}

func TestSecretsAreHidden(t *testing.T) {
	u := startUndoing(t, harness.MustTarget(t), harness.Options{})
	for _, password := range []string{"b25l", "dHdv"} {
		u.put("s", `{"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "s"}, "data": {"password": "`+password+`"}}`, 0)
	}
	for _, command := range []string{"history s", "get s --decode", "get s --prefix --decode", "watch s --decode --rev=1 --count=2"} {
		for _, format := range []string{"", "json", "yaml"} {
			args := append(strings.Fields(command), "--output="+format)
			if said := u.run(0, args...); strings.Contains(said, "dHdv") || !strings.Contains(said, "(hidden value 1)") {
				t.Errorf("%v: %s", args, said)
			}
			u.says(0, "dHdv", append(args, "--show-secrets")...)
		}
	}
}

func TestPutWithTTL(t *testing.T) {
	u := startUndoing(t, harness.MustTarget(t), harness.Options{})
	u.says(0, "for 120 s", "put", "app/a", "1", "--ttl=2m")
	u.says(1, "not put", "put", "app/a", "2", "--ttl=2m", "--if-absent")
	u.says(2, "more than 0", "put", "app/a", "2", "--ttl=0")
	u.says(2, "together", "put", "app/a", "2", "--ttl=5", "--lease=1")
	leases, err := u.c.Lease.LeaseLeases(u.ctx, &pb.LeaseLeasesRequest{})
	u.must(nil, err)
	equal(t, len(leases.Leases), 1)
	u.has(map[string]string{"app/a": fmt.Sprint("1@", leases.Leases[0].ID)})
}
