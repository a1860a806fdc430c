package backup

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"mainstay.dev/tests/interop/suite/harness"
)

// The tests in this file put real processes into situations in which no object is damaged, and yet
// the backup is not what it seems. Most of their time is spent waiting for the periodic checks.

func becomes(t *testing.T, member *harness.Server, verdict string) {
	t.Helper()
	eventually(t, "the backup is "+verdict, func() bool { return status(t, member.Addr).Verdict == verdict })
}

func mustSay(t *testing.T, part string, args ...string) {
	t.Helper()
	if stdout, stderr, _ := try(t, args...); !strings.Contains(strings.Join(strings.Fields(stdout+stderr), " "), part) {
		t.Fatalf("%v: %q is not in %s%s", args, part, stdout, stderr)
	}
}

// copyInto copies a directory over another one, and deletes nothing.
func copyInto(t *testing.T, from, to string) {
	t.Helper()
	if out, err := exec.Command("cp", "-a", from+"/.", to).CombinedOutput(); err != nil {
		t.Fatal(err, string(out))
	}
}

// restoredKeys restores a backup, starts a member with these flags, writes to it, and returns the
// keys that do not belong to the backup itself.
func restoredKeys(t *testing.T, flags []string, args ...string) []string {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "data")
	restore(t, append([]string{"--data-dir", dir, "--name", "m0", "--initial-cluster", "m0=http://127.0.0.1:2380"}, args...)...)
	member := harness.Start(t, harness.MustTarget(t), harness.Options{DataDir: dir, Args: flags})
	defer member.Kill()
	reply, err := member.Client(t).KV.Range(harness.Context(t, time.Minute), &pb.RangeRequest{Key: all, RangeEnd: all, KeysOnly: true})
	if err != nil {
		t.Fatal(err)
	}
	mainstay(t, "put", "written", "afterwards", "--endpoints", member.Addr)
	var keys []string
	for _, pair := range reply.Kvs {
		if !strings.HasPrefix(string(pair.Key), "mainstay/") {
			keys = append(keys, string(pair.Key))
		}
	}
	return keys
}

func sameKeys(t *testing.T, found []string, right ...string) {
	t.Helper()
	if !slices.Equal(found, right) {
		t.Fatalf("the keys %v were restored instead of %v", found, right)
	}
}

// TestClone starts a copy of a running member with the same flags. It is refused, also while the
// original is down, until an operator gives it the location.
func TestClone(t *testing.T) {
	t.Parallel()
	target, copied := t.TempDir(), t.TempDir()
	args := []string{"--backup-to", target}
	original := harness.Start(t, harness.MustTarget(t), harness.Options{Args: args})
	becomes(t, original, "current")
	if err := original.Pause(); err != nil {
		t.Fatal(err)
	}
	copyInto(t, original.DataDir, copied)
	if err := original.Resume(); err != nil {
		t.Fatal(err)
	}
	clone := harness.Start(t, harness.MustTarget(t), harness.Options{DataDir: copied, Args: args})
	mainstay(t, "put", "clone", "", "--endpoints", clone.Addr)
	putAndWait(t, original.Client(t), target, "original")
	becomes(t, clone, "foreign")
	becomes(t, original, "current")
	if err := original.Stop(); err != nil {
		t.Fatal(err)
	}
	mustSay(t, "another cluster with the same id", "backup", "now", "--to", target, "--endpoints", clone.Addr)
	mainstay(t, "backup", "verify", "--from", target)
	sameKeys(t, restoredKeys(t, nil, "--from", target), "original")

	if err := os.Rename(filepath.Join(target, "owner", "cluster.json"), filepath.Join(target, "owner", "free")); err != nil {
		t.Fatal(err)
	}
	becomes(t, clone, "current")
	sameKeys(t, restoredKeys(t, nil, "--from", target), "clone")
}

// TestRolledBack rolls a machine back together with its backup, which is copied elsewhere without
// deleting. The copy has two histories.
func TestRolledBack(t *testing.T) {
	t.Parallel()
	key := filepath.Join(t.TempDir(), "key")
	public := strings.Fields(mainstay(t, "backup", "new-key", key))[0]
	machine, image, offsite := t.TempDir(), t.TempDir(), t.TempDir()
	target := filepath.Join(machine, "backup")
	live := func(keys ...string) {
		options := harness.Options{DataDir: filepath.Join(machine, "data"), Args: []string{"--backup-to", target, "--backup-encrypt-to", public}}
		member := harness.Start(t, harness.MustTarget(t), options)
		for _, key := range keys {
			putAndWait(t, member.Client(t), target, key)
		}
		if err := member.Stop(); err != nil {
			t.Fatal(err)
		}
		copyInto(t, target, offsite)
	}
	live("shared")
	copyInto(t, machine, image)
	live("first-1", "first-2", "first-3")
	if err := os.RemoveAll(machine); err != nil {
		t.Fatal(err)
	}
	copyInto(t, image, machine)
	live("second-1")

	from := []string{"--from", offsite, "--key-file", key}
	for _, command := range [][]string{{"backup", "verify"}, {"backup", "drill"}, {"restore", "--data-dir", filepath.Join(t.TempDir(), "data")}} {
		if stdout, stderr, err := try(t, append(command, from...)...); err == nil || !strings.Contains(stderr, "holds two histories") {
			t.Fatalf("%v: %v, %s%s", command, err, stdout, stderr)
		}
	}
	mustSay(t, "holds two histories", "backup", "verify", "--from", offsite)
	sameKeys(t, restoredKeys(t, nil, append(from, "--side", "1")...), "first-1", "first-2", "first-3", "shared")
	mustSay(t, "--side 2 is the history up to", "backup", "prune", "--to", offsite, "--accept-loss", "--yes")
	mainstay(t, "backup", "prune", "--to", offsite, "--key-file", key, "--accept-loss", "--side", "2", "--yes")
	mainstay(t, append([]string{"backup", "verify"}, from...)...)
	sameKeys(t, restoredKeys(t, nil, from...), "second-1", "shared")
}

// mount points a symbolic link at a directory, atomically.
func mount(t *testing.T, link, dir string) {
	t.Helper()
	if err := os.Symlink(dir, link+".new"); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(link+".new", link); err != nil {
		t.Fatal(err)
	}
}

// TestMountVanishes replaces the location by an empty directory, and brings it back.
func TestMountVanishes(t *testing.T) {
	t.Parallel()
	link, disk := filepath.Join(t.TempDir(), "mount"), t.TempDir()
	mount(t, link, disk)
	member := harness.Start(t, harness.MustTarget(t), harness.Options{Args: []string{"--backup-to", link}})
	for round, dir := range []string{t.TempDir(), disk} {
		becomes(t, member, "current")
		remembered(t, member, fmt.Sprintf("%06d-", round+1))
		putAndWait(t, member.Client(t), link, fmt.Sprint("round-", round))
		mount(t, link, dir)
		becomes(t, member, "damaged")
		mustSay(t, "lost from", "status", "--endpoints", member.Addr)
		eventually(t, "verify knows of the loss", func() bool {
			stdout, _, err := try(t, "backup", "verify", "--from", link)
			return err != nil && strings.Contains(stdout, "lost from") && !strings.Contains(stdout, "damaged objects")
		})
		mainstay(t, "backup", "prune", "--to", link, "--accept-loss", "--yes")
	}
	becomes(t, member, "current")
	sameKeys(t, restoredKeys(t, nil, "--from", link), "round-0", "round-1")
}

// remembered waits until the cluster's memory of its backup contains a text.
func remembered(t *testing.T, member *harness.Server, part string) {
	t.Helper()
	eventually(t, "the cluster remembers "+part, func() bool {
		request := &pb.RangeRequest{Key: []byte("mainstay/backup/memory/"), RangeEnd: []byte("mainstay/backup/memory0")}
		reply, err := member.Client(t).KV.Range(harness.Context(t, time.Minute), request)
		return err == nil && len(reply.Kvs) == 1 && strings.Contains(string(reply.Kvs[0].Value), part)
	})
}

func withFlags(bin harness.Binary, flags ...string) harness.Binary {
	bin.Flags = flags
	return bin
}

// TestMountsDiffer gives each member a directory of its own under the same path.
func TestMountsDiffer(t *testing.T) {
	t.Parallel()
	var placements []harness.Placement
	for range 2 {
		placements = append(placements, harness.Placement{Command: []string{"env", "-C", t.TempDir()}})
	}
	ours := harness.MustTarget(t)
	cluster := harness.StartPlacedCluster(t, []string{"--backup-to", "/proc/self/cwd/mnt"}, placements, ours, ours)
	becomes(t, cluster.Members[0], "unconfirmed")
	stdout, _, err := try(t, "doctor", "--endpoints", cluster.Members[0].Addr, "-o", "json")
	if err == nil || !strings.Contains(stdout, "member m0") || !strings.Contains(stdout, "member m1") {
		t.Errorf("doctor: %v, %s", err, stdout)
	}
}

// TestMountMissingAtOneMember lets the writer lose its mount. The member that still has it must continue the backup.
func TestMountMissingAtOneMember(t *testing.T) {
	t.Parallel()
	disk, roots := t.TempDir(), []string{t.TempDir(), t.TempDir()}
	var placements []harness.Placement
	for _, root := range roots {
		mount(t, filepath.Join(root, "mnt"), disk)
		placements = append(placements, harness.Placement{Command: []string{"env", "-C", root}})
	}
	ours := harness.MustTarget(t)
	cluster := harness.StartPlacedCluster(t, []string{"--backup-to", "/proc/self/cwd/mnt"}, placements, ours, ours)
	becomes(t, cluster.Members[0], "current")
	remembered(t, cluster.Members[0], "000001-")
	writes := func(m *harness.Server) bool { return strings.Contains(page(t, m, "/mainstay/backup"), `"writes":true`) }
	writer, empty := slices.IndexFunc(cluster.Members, writes), t.TempDir()
	mount(t, filepath.Join(roots[writer], "mnt"), empty)
	eventually(t, "the other member writes", func() bool { return writes(cluster.Members[1-writer]) })
	putAndWait(t, cluster.Members[0].Client(t), disk, "later")
	equal(t, len(spans(t, disk)), 1)
	if begun, _ := filepath.Glob(empty + "/000002-*"); len(begun) > 0 {
		t.Errorf("a second backup has begun: %v", begun)
	}
}

// TestCalm has elections, restarts and an upgrade, beside a member of etcd. There must be no finding.
// BACKUP_RELEASE is the binary of a release, with which the members begin.
func TestCalm(t *testing.T) {
	t.Parallel()
	ours := withFlags(harness.MustTarget(t), "--backup-to", t.TempDir())
	earlier := ours
	if path := os.Getenv("BACKUP_RELEASE"); path != "" {
		earlier.Path = path
	}
	cluster := harness.StartCluster(t, nil, earlier, earlier, harness.MustEtcd(t, "3.7"))
	asked := cluster.Members[2]
	says := func(part string) {
		t.Helper()
		eventually(t, part, func() bool {
			mainstay(t, "put", "busy", "", "--endpoints", asked.Addr)
			stdout, _, _ := try(t, "status", "--endpoints", asked.Addr)
			if strings.Contains(stdout, "\u00b7 backup ") {
				t.Fatalf("a finding in a calm run:\n%s", stdout)
			}
			return strings.Contains(stdout, "holds every write") && strings.Contains(stdout, part)
		})
	}
	for _, member := range cluster.Members[:2] {
		eventually(t, "both find the backup", func() bool { return strings.Contains(page(t, member, "/mainstay/backup"), `"current"`) })
	}
	for round := range number("BACKUP_ROUNDS", 1) * 2 {
		says("confirmed by")
		if err := cluster.Members[round%2].Stop(); err != nil {
			t.Fatal(err)
		}
		says("only one member has checked it")
		cluster.Revive(round%2, ours)
	}
	says("confirmed by")
	reached(t, ours.Flags[1], newest(t, asked.Client(t)))
	mainstay(t, "backup", "drill", "--from", ours.Flags[1])
	if earlier.Path != ours.Path {
		if out, err := exec.Command(earlier.Path, "backup", "drill", "--from", ours.Flags[1]).CombinedOutput(); err != nil {
			t.Errorf("the release does not read the backup: %v, %s", err, out)
		}
	}
}

// TestElections kills the writer and a process that waits behind it, while the leader changes every three
// seconds. Their leases then never expire.
func TestElections(t *testing.T) {
	t.Parallel()
	ours, target := harness.MustTarget(t), t.TempDir()
	cluster := harness.StartCluster(t, nil, ours, ours)
	first := cluster.Members[0]
	writer := start(t, first.Addr, target)
	putAndWait(t, first.Client(t), target, "before")
	waiter := start(t, first.Addr, target)
	eventually(t, "it waits", func() bool {
		reply, err := first.Client(t).Lease.LeaseLeases(harness.Context(t, time.Minute), &pb.LeaseLeasesRequest{})
		return err == nil && len(reply.Leases) == 2
	})
	start(t, first.Addr, target)
	waiter.end(syscall.SIGKILL)
	writer.end(syscall.SIGKILL)
	killed := time.Now()
	mainstay(t, "put", "after", "", "--endpoints", first.Addr)
	wanted := newest(t, first.Client(t))
	for round := 0; spans(t, target)[0].Last < wanted; round++ {
		if round > 20 {
			t.Fatal("there is no writer")
		}
		ctx := harness.Context(t, time.Minute)
		if leader, err := cluster.Leader(ctx); err == nil {
			if other, err := cluster.Members[1-leader].Client(t).Maintenance.Status(ctx, &pb.StatusRequest{}); err == nil {
				_, _ = cluster.Members[leader].Client(t).Maintenance.MoveLeader(ctx, &pb.MoveLeaderRequest{TargetID: other.Header.MemberId})
			}
		}
		time.Sleep(3 * time.Second)
	}
	t.Logf("a writer has stored the write after %v", time.Since(killed))
}

// TestQuota restores a small database with more updates than its quota holds, and a burst of leases.
func TestQuota(t *testing.T) {
	t.Parallel()
	flags, target := []string{"--quota-backend-bytes=8388608"}, t.TempDir()
	member := harness.Start(t, harness.MustTarget(t), harness.Options{Args: append(flags, "--backup-to", target)})
	c, ctx := member.Client(t), harness.Context(t, 5*time.Minute)
	putAndWait(t, c, target, "k")
	for range 8 {
		for range 10 {
			if _, err := c.KV.Put(ctx, &pb.PutRequest{Key: []byte("k"), Value: make([]byte, 128<<10)}); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := c.KV.Compact(ctx, &pb.CompactionRequest{Revision: putAndWait(t, c, target, "k"), Physical: true}); err != nil {
			t.Fatal(err)
		}
	}
	mustSay(t, "has accepted a write, with the cluster's quota", "backup", "drill", "--from", target, "--endpoints", member.Addr)
	sameKeys(t, restoredKeys(t, flags, "--from", target), "k")
	sameKeys(t, restoredKeys(t, flags, "--from", target, "--keep-revisions"), "k")

	// The last full backup has recorded the first quota.
	withQuota := func(bytes int) []string {
		must(t, member.Stop())
		member = harness.Start(t, harness.MustTarget(t), harness.Options{DataDir: member.DataDir, Args: []string{fmt.Sprint("--quota-backend-bytes=", bytes)}})
		return []string{"backup", "drill", "--from", target, "--endpoints", member.Addr}
	}
	mustSay(t, "has accepted a write, with the cluster's quota of 16 MB", withQuota(16_000_000)...)
	mustSay(t, "the restored member refuses writes", withQuota(8192)...)
	mustSay(t, "has accepted a write, without a quota", "backup", "drill", "--from", target)
}

// TestManyLeases attaches keys to more new leases than the writer asks for at once.
func TestManyLeases(t *testing.T) {
	t.Parallel()
	member, target := harness.Start(t, harness.MustTarget(t), harness.Options{Args: []string{"--max-txn-ops=2000", "--unsafe-no-fsync"}}), t.TempDir()
	c, ctx := member.Client(t), harness.Context(t, 5*time.Minute)
	start(t, member.Addr, target)
	putAndWait(t, c, target, "first")
	var burst pb.TxnRequest
	for id := int64(1); id <= 1100; id++ {
		if _, err := c.Lease.LeaseGrant(ctx, &pb.LeaseGrantRequest{ID: id, TTL: 600}); err != nil {
			t.Fatal(err)
		}
		put := &pb.PutRequest{Key: fmt.Append(nil, id), Lease: id}
		burst.Success = append(burst.Success, &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: put}})
	}
	reply, err := c.KV.Txn(ctx, &burst)
	if err != nil {
		t.Fatal(err)
	}
	for range 4 {
		putAndWait(t, c, target, "later")
	}
	dir := filepath.Join(t.TempDir(), "data")
	restore(t, "--from", target, "--revision", fmt.Sprint(reply.Header.Revision), "--data-dir", dir, "--name", "m0", "--initial-cluster", "m0=http://127.0.0.1:2380")
	restored := harness.Start(t, harness.MustTarget(t), harness.Options{DataDir: dir}).Client(t)
	if lease, err := restored.Lease.LeaseTimeToLive(ctx, &pb.LeaseTimeToLiveRequest{ID: 1100}); err != nil || lease.GrantedTTL != 600 {
		t.Errorf("the last lease: %v, %v", lease, err)
	}
}

// TestMisplaced names locations that were not meant. They are refused for a new cluster, and are a
// finding for one that exists. That member serves no HTTP at its client URL.
func TestMisplaced(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "data")
	inside := filepath.Join(dir, "backup")
	mustSay(t, "did you mean s3://bucket/x?", "backup", "list", "--from", "s3:/bucket/x")
	for location, part := range map[string]string{"s3:/bucket/x": "did you mean s3://bucket/x?", inside: "inside the data directory"} {
		mustSay(t, part, "server", "--data-dir", dir, "--backup-to", location,
			"--listen-client-urls", "http://127.0.0.1:0", "--advertise-client-urls", "http://127.0.0.1:0", "--listen-peer-urls", "http://127.0.0.1:0")
	}
	harness.Start(t, harness.MustTarget(t), harness.Options{DataDir: dir}).Kill()
	args := []string{"--backup-to", inside, "--listen-client-http-urls", "http://127.0.0.1:0"}
	member := harness.Start(t, harness.MustTarget(t), harness.Options{DataDir: dir, Metrics: true, Args: args})
	becomes(t, member, "misplaced")
	putAndWait(t, member.Client(t), inside, "stored all the same")
}

// TestRestoreWithCertificates takes the name and the peer URL of a member from its certificate.
func TestRestoreWithCertificates(t *testing.T) {
	t.Parallel()
	member, target, certs := harness.Start(t, harness.MustTarget(t), harness.Options{}), t.TempDir(), filepath.Join(t.TempDir(), "certs")
	mainstay(t, "backup", "now", "--to", target, "--endpoints", member.Addr)
	mainstay(t, "cert", "init", "--dir", certs)
	mainstay(t, "cert", "member", "db1", "127.0.0.1", "--dir", certs)
	dir := filepath.Join(t.TempDir(), "data")
	command := []string{"restore", "--from", target, "--data-dir", dir, "--certs-dir", certs}
	mustSay(t, "only talk TLS", append(command, "--name", "db1", "--initial-cluster", "db1=http://127.0.0.1:2380")...)
	mustSay(t, "--name db1 --data-dir "+dir+" --certs-dir "+certs, command...)
	db, err := os.ReadFile(filepath.Join(dir, "member", "snap", "db"))
	if err != nil || !strings.Contains(string(db), `"https://localhost:2380"`) {
		t.Errorf("the member has another peer URL: %v", err)
	}
}
