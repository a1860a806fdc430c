package backup

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"mainstay.dev/tests/interop/suite/harness"
)

// amended is what a restore says about the keys that differ from its moment.
type amended struct {
	Plan    string
	Leased  int
	LeftOut []struct {
		Prefix string
		Keys   int
	} `json:"left_out"`
	CarriedForward []struct{ Key string } `json:"carried_forward"`
}

// claims writes keys with leases to a member.
type claims struct {
	*testing.T
	*harness.Client
	addr string
}

func claimsOf(t *testing.T, member *harness.Server) claims {
	return claims{t, member.Client(t), member.Addr}
}

// put grants the lease unless it exists or is 0, and returns the revision.
func (c claims) put(key string, lease int64) int64 {
	c.Helper()
	ctx := harness.Context(c.T, time.Minute)
	if lease != 0 {
		// If it does not exist afterwards, the put fails.
		_, _ = c.Lease.LeaseGrant(ctx, &pb.LeaseGrantRequest{ID: lease, TTL: 600})
	}
	reply, err := c.KV.Put(ctx, &pb.PutRequest{Key: []byte(key), Lease: lease})
	must(c.T, err)
	return reply.Header.Revision
}

func (c claims) delete(key, end string) {
	c.Helper()
	_, err := c.KV.DeleteRange(harness.Context(c.T, time.Minute), &pb.DeleteRangeRequest{Key: []byte(key), RangeEnd: []byte(end)})
	must(c.T, err)
}

// state lists the keys and then the leases, without the keys that a backup keeps for good.
func (c claims) state() string {
	c.Helper()
	ctx := harness.Context(c.T, time.Minute)
	keys, err := c.KV.Range(ctx, &pb.RangeRequest{Key: all, RangeEnd: all})
	must(c.T, err)
	var words, ids []string
	for _, pair := range keys.Kvs {
		if key := string(pair.Key); !strings.HasPrefix(key, "mainstay/backup/") {
			words = append(words, key)
		} else if pair.Lease != 0 {
			words = append(words, "WRITER")
		}
	}
	leases, err := c.Lease.LeaseLeases(ctx, &pb.LeaseLeasesRequest{})
	must(c.T, err)
	for _, lease := range leases.Leases {
		if lease.ID < 100 {
			ids = append(ids, fmt.Sprint(lease.ID))
		}
	}
	slices.Sort(ids)
	return strings.Join(append(words, ids...), " ")
}

func startRestored(t *testing.T, args ...string) (claims, amended, string) {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "data")
	stdout, stderr, err := try(t, append([]string{"restore", "-o", "json", "--data-dir", dir, "--name", "m0",
		"--initial-cluster", "m0=http://127.0.0.1:2380"}, args...)...)
	if err != nil {
		t.Fatal(err, stderr)
	}
	return claimsOf(t, harness.Start(t, harness.MustTarget(t), harness.Options{DataDir: dir})), parse[amended](t, stdout), stderr
}

func (c claims) has(expected string) {
	c.Helper()
	if found := c.state(); found != expected {
		c.Errorf("the member has\n%s, and not\n%s", found, expected)
	}
}

// TestClaims restores a moment after which locks ended and changed hands, limits and members
// changed, and keys were deleted by mistake. The backup is encrypted.
func TestClaims(t *testing.T) {
	t.Parallel()
	harness.EachServer(t, func(t *testing.T, bin harness.Binary) {
		server := harness.Start(t, bin, harness.Options{})
		c, target, key := claimsOf(t, server), t.TempDir(), filepath.Join(t.TempDir(), "key")
		run := start(t, server.Addr, target, "--encrypt-to", strings.Fields(mainstay(t, "backup", "new-key", key))[0])
		reached(t, target, 1)
		for name, lease := range map[string]int64{
			"app/data": 0, "app/session": 1, "db/leader": 2, "db/member": 2, "jobs/revoked": 3, "jobs/released": 4,
			"mainstay/restart/hold": 5, "mainstay/quota/prefix/a": 0, "mainstay/quota/prefix/b": 0,
		} {
			c.put(name, lease)
		}
		moment := fmt.Sprint(c.put("app/data", 0))
		c.put("db/leader", 6)
		c.put("db/member", 2)
		_, err := c.Lease.LeaseRevoke(harness.Context(t, time.Minute), &pb.LeaseRevokeRequest{ID: 3})
		must(t, err)
		c.delete("jobs/released", "")
		c.delete("mainstay/quota/prefix/a", "")
		c.put("mainstay/removed/db4", 0)
		c.delete("app/", "app0")
		c.delete("db/", "db/m")
		c.put("z", 0)
		c.delete("mainstay/quota/", "\x00")
		reached(t, target, c.put("last", 0))
		from := []string{"--from", target, "--key-file", key}
		earlier := slices.Concat(from, []string{"--revision", moment})

		const expected = "app/data app/session db/member mainstay/quota/prefix/b mainstay/removed/db4 1 2"
		member, said, stderr := startRestored(t, earlier...)
		member.has(expected)
		equal(t, fmt.Sprint(said), "{ 2 [{jobs/ 2} {db/ 1}] [{mainstay/quota/prefix/a} {mainstay/removed/db4}]}")
		if strings.Count(stderr, "Warning") != 1 || !strings.Contains(stderr, "has 2 keys with a lease, and nothing is known after") ||
			!strings.Contains(stderr, "delete that key again: app/session\n") {
			t.Errorf("the later changes are known up to the end of the backup, and one deletion was a mistake: %s", stderr)
		}
		mustSay(t, "jobs/ 2 ended db/ 1 changed hands carried forward: limits mainstay/quota/prefix/a deleted later",
			slices.Concat([]string{"restore", "--data-dir", filepath.Join(t.TempDir(), "d")}, earlier)...)

		for _, flag := range []string{"--exact", "--keep-revisions"} {
			member, said, stderr = startRestored(t, append(earlier, flag)...)
			const exact = "app/data app/session db/leader db/member jobs/released jobs/revoked WRITER " +
				"mainstay/quota/prefix/a mainstay/quota/prefix/b mainstay/restart/hold 1 2 3 4 5"
			// The writer's lease is short.
			if found := member.state(); found != exact && found != strings.Replace(exact, "WRITER ", "", 1) {
				t.Errorf("%s gives %s", flag, found)
			}
			if len(said.LeftOut) > 0 || !strings.Contains(stderr, "Warning: the new cluster has 5 keys with a lease, exactly as at revision "+moment) {
				t.Errorf("%s says %v, %s", flag, said, stderr)
			}
		}

		// The other members are restored after more has happened.
		plans, ours := map[string][]string{}, harness.MustTarget(t)
		cluster := harness.StartRestored(t, func(name, _, initial, dir string) error {
			choice, isPlanned := plans[initial]
			if !isPlanned {
				choice = []string{"--revision", moment}
			}
			plan := restore(t, slices.Concat(from, choice, []string{"--name", name, "--data-dir", dir, "--initial-cluster", initial})...).Plan
			plans[initial] = []string{"--plan", plan}
			c.put("app/session", 7)
			reached(t, target, c.put("mainstay/removed/"+name+"x", 0))
			return nil
		}, ours, ours)
		one, other := claimsOf(t, cluster.Members[0]), claimsOf(t, cluster.Members[1])
		other.has(one.state())
		hash := func(c claims) uint32 {
			reply, err := c.Maintenance.HashKV(harness.Context(t, time.Minute), &pb.HashKVRequest{})
			must(t, err)
			return reply.Hash
		}
		equal(t, hash(one), hash(other))

		run.end(syscall.SIGKILL)
		member, _, stderr = startRestored(t, from...)
		if state := member.state(); strings.Contains(state, "WRITER") || !strings.Contains(stderr, "Warning: the new cluster has 2 keys with a lease, and nothing is known") {
			t.Errorf("the newest state has %s: %s", state, stderr)
		}
	})
}

// TestClaimsOfSnapshots has only full backups, in two lineages.
func TestClaimsOfSnapshots(t *testing.T) {
	t.Parallel()
	ours, target := harness.MustTarget(t), t.TempDir()
	server := harness.Start(t, ours, harness.Options{})
	c := claimsOf(t, server)
	c.put("data", 0)
	c.put("first", 1)
	c.put("second", 2)
	c.put("stays", 3)
	mainstay(t, "backup", "now", "--to", target, "--endpoints", server.Addr)
	earlier := []string{"--from", target, "--lineage", "1", "--revision", fmt.Sprint(spans(t, target)[0].Last)}

	snapshot := filepath.Join(t.TempDir(), "snapshot.db")
	mainstay(t, "backup", "get", "--from", target, snapshot)
	for _, tool := range []string{"etcdutl", "etcdctl"} {
		mustSay(t, `{"leased-keys": 3}`, tool, "snapshot", "restore", snapshot, "--data-dir", filepath.Join(t.TempDir(), "d"))
	}

	c.put("first", 4)
	_, err := c.KV.Compact(harness.Context(t, time.Minute), &pb.CompactionRequest{Revision: c.put("data", 0), Physical: true})
	must(t, err)
	mainstay(t, "backup", "now", "--to", target, "--endpoints", server.Addr)
	server.Kill()
	next, _, _ := startRestored(t, earlier...)
	next.has("data second stays 2 3")

	next.delete("second", "")
	next.put("mainstay/removed/db4", 0)
	mainstay(t, "backup", "now", "--to", target, "--endpoints", next.addr, "--take-over")
	again, _, _ := startRestored(t, earlier...)
	again.has("data mainstay/removed/db4 stays 3")
}

// TestRestoreNotDone puts the log into the restore's own temporary directory, with which it is removed.
func TestRestoreNotDone(t *testing.T) {
	t.Parallel()
	server, target := harness.Start(t, harness.MustTarget(t), harness.Options{}), t.TempDir()
	mainstay(t, "backup", "now", "--to", target, "--endpoints", server.Addr)
	dir := filepath.Join(t.TempDir(), "data")
	stdout, stderr, err := try(t, "restore", "--from", target, "--data-dir", dir, "--wal-dir", dir+".backup.restore.tmp/wal")
	if err == nil || stdout != "" || !strings.Contains(stderr, "not done: ") || !strings.Contains(stderr, "its log") {
		t.Errorf("%v: %s%s", err, stdout, stderr)
	}
	dir = filepath.Join(t.TempDir(), "data")
	mustSay(t, "--data-dir "+dir+" --wal-dir "+dir+".wal", "restore", "--from", target, "--data-dir", dir, "--wal-dir", dir+".wal")
}
