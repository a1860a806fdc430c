package backup

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"mainstay.dev/tests/interop/suite/harness"
)

// transferred returns the bytes of the read and write calls in the text of /proc/PID/io.
func transferred(t *testing.T, text []byte, err error) (read, written float64) {
	t.Helper()
	if _, bad := fmt.Sscanf(string(text), "rchar: %f\nwchar: %f", &read, &written); err != nil || bad != nil {
		t.Fatal(string(text), err, bad)
	}
	return read, written
}

// TestPasses counts how often each command reads and writes a database.
func TestPasses(t *testing.T) {
	t.Parallel()
	bin, dir := harness.MustTarget(t), t.TempDir()
	member := harness.Start(t, bin, harness.Options{Args: []string{"--unsafe-no-fsync"}})
	c, ctx := member.Client(t), harness.Context(t, 3*time.Minute)
	for batch := range 160 {
		var txn pb.TxnRequest
		for n := range 125 {
			put := &pb.PutRequest{Key: fmt.Appendf(nil, "/k/%d/%d", batch, n), Value: make([]byte, 1000)}
			txn.Success = append(txn.Success, &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: put}})
		}
		if _, err := c.KV.Txn(ctx, &txn); err != nil {
			t.Fatal(err)
		}
	}
	mainstay(t, "etcdctl", "--endpoints", member.Addr, "snapshot", "save", filepath.Join(dir, "snapshot"))
	about, err := os.Stat(filepath.Join(dir, "snapshot"))
	if err != nil {
		t.Fatal(err)
	}
	ofMember := func() float64 {
		text, err := os.ReadFile(fmt.Sprintf("/proc/%d/io", member.Pid()))
		read, _ := transferred(t, text, err)
		return read
	}
	for _, job := range []struct {
		words         string
		read, written float64
	}{
		{"etcdutl snapshot restore snapshot --data-dir one", 2, 1},
		{"migrate check snapshot", 1, 0},
		{"get /k/7/7 --from snapshot", 1, 0},
		{"backup now --to ./backup --endpoints " + member.Addr, 3, 1},
		{"backup verify --from ./backup", 1, 0},
		{"restore --from ./backup --data-dir two", 2, 1},
		{"get /k/7/7 --from ./backup", 1, 0},
	} {
		before := ofMember()
		// A process inherits the counts of the children that it has waited for.
		cmd := exec.Command("sh", "-c", `"$0" `+job.words+` >log 2>&1 || cat log; cat /proc/$$/io; :`, bin.Path)
		cmd.Dir = dir
		text, err := cmd.Output()
		read, written := transferred(t, text, err)
		size := float64(about.Size())
		read, written = (read+ofMember()-before)/size, written/size
		t.Logf("%s: read %.2f times, written %.2f times", job.words, read, written)
		if read < 0.9 || read > job.read+0.3 || written > job.written+0.3 {
			t.Errorf("%s: expected %v and %v", job.words, job.read, job.written)
		}
	}
	// More keys than are paged with an open end, or printed in one part.
	keys := mainstay(t, "get", "--prefix", "/k/", "-o", "json", "--keys-only", "--endpoints", member.Addr)
	equal(t, len(parse[[]struct{}](t, keys)), 20_000)
}

// TestLostUsers removes a delta that has a new user and no revision.
func TestLostUsers(t *testing.T) {
	t.Parallel()
	target, copied := t.TempDir(), t.TempDir()
	member := harness.Start(t, harness.MustTarget(t), harness.Options{Args: []string{"--backup-to", target}})
	remembered(t, member, "000001-")
	putAndWait(t, member.Client(t), target, "before")
	lineage := filepath.Base(glob(t, target, "0*")[0])
	type delta struct{ First, Last, Time int64 }
	var stored delta
	// The writer's own keys can get into the same delta.
	for n := 0; stored.First <= stored.Last; n++ {
		if n == 10 {
			t.Fatal("each delta with users has revisions")
		}
		before := stored
		mainstay(t, "etcdctl", "--endpoints", member.Addr, "user", "add", "--no-password", fmt.Sprint("user", n))
		eventually(t, "the user is stored", func() bool {
			text, err := os.ReadFile(filepath.Join(target, lineage, "state.json"))
			must(t, err)
			stored = parse[struct {
				Delta delta `json:"users_delta"`
			}](t, string(text)).Delta
			return stored != before
		})
	}
	name := filepath.Join(lineage, fmt.Sprintf("delta-%019d-%019d-%013d", stored.First, stored.Last, stored.Time))

	// No writer repairs the copy.
	copyInto(t, filepath.Join(target, lineage), filepath.Join(copied, lineage))
	mainstay(t, "backup", "verify", "--from", copied)
	must(t, os.Remove(filepath.Join(copied, name)))
	if said, _, err := try(t, "backup", "verify", "--from", copied); err == nil || !strings.Contains(said, "lost: the last change of users") {
		t.Fatal(err, said)
	}

	must(t, os.Remove(filepath.Join(target, name)))
	eventually(t, "a full backup repairs it", func() bool { return fulls(t, target) > 1 })
	becomes(t, member, "current")
	mainstay(t, "backup", "verify", "--from", target)
}

// TestSmallRecords has a member as the writer, which stores users and TTLs without a full backup.
func TestSmallRecords(t *testing.T) {
	t.Parallel()
	bin, target := harness.MustTarget(t), t.TempDir()
	member := harness.Start(t, bin, harness.Options{Args: []string{"--backup-to", target, "--backup-compress", "--max-txn-ops=2000", "--unsafe-no-fsync"}})
	c, ctx := member.Client(t), harness.Context(t, 3*time.Minute)
	ctl := func(server *harness.Server, words string) string {
		return mainstay(t, append([]string{"etcdctl", "--endpoints", server.Addr}, strings.Fields(words)...)...)
	}
	// Returns a revision after which the writer has looked at the users.
	checked := func() int64 {
		revision := putAndWait(t, c, target, "one")
		next := putAndWait(t, c, target, "two")
		eventually(t, "the writer has asked again", func() bool {
			text, _ := os.ReadFile(filepath.Join(glob(t, target, "0*")[0], "state.json"))
			return len(text) > 0 && parse[struct{ Revision int64 }](t, string(text)).Revision >= next
		})
		return revision
	}
	reached(t, target, 1)
	none := checked()
	ctl(member, "user add leaver:secret")
	some := checked()
	for _, words := range []string{"user delete leaver", "user add root:hidden", "role add root", "user grant-role root root"} {
		ctl(member, words)
	}
	var burst pb.TxnRequest
	for id := int64(1); id <= 300; id++ {
		if _, err := c.Lease.LeaseGrant(ctx, &pb.LeaseGrantRequest{ID: id, TTL: 9000 + id}); err != nil {
			t.Fatal(err)
		}
		put := &pb.PutRequest{Key: fmt.Append(nil, id), Lease: id}
		burst.Success = append(burst.Success, &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: put}})
	}
	if _, err := c.KV.Txn(ctx, &burst); err != nil {
		t.Fatal(err)
	}
	checked()
	last := checked()
	equal(t, fulls(t, target), 1)

	const two = "a=http://127.0.0.1:1,b=http://127.0.0.1:2"
	for revision, right := range map[int64]string{none: "", some: "leaver", last: "root"} {
		a, b := filepath.Join(t.TempDir(), "a"), filepath.Join(t.TempDir(), "b")
		first := restore(t, "--from", target, "--revision", fmt.Sprint(revision), "--users", "old", "--data-dir", a, "--name", "a", "--initial-cluster", two)
		restore(t, "--from", target, "--plan", first.Plan, "--data-dir", b, "--name", "b", "--initial-cluster", two)
		for _, dir := range []string{a, b} {
			equal(t, strings.TrimSpace(mainstay(t, "bbolt", "keys", filepath.Join(dir, "member", "snap", "db"), "authUsers")), right)
		}
	}
	dir := filepath.Join(t.TempDir(), "data")
	restore(t, "--from", target, "--data-dir", dir, "--name", "m0", "--initial-cluster", "m0=http://127.0.0.1:2380")
	restored := harness.Start(t, bin, harness.Options{DataDir: dir})
	ctl(restored, "auth enable")
	if said := ctl(restored, "--user root:hidden lease timetolive 12c"); !strings.Contains(said, "TTL(9300s)") {
		t.Error(said)
	}
}
