package quota

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"mainstay.dev/tests/interop/suite/harness"
)

// TestHolders fills a store without limits. The log and the doctor must name the writer's key, not
// the prefix with the most live bytes.
func TestHolders(t *testing.T) {
	s := harness.Start(t, harness.MustTarget(t), harness.Options{Args: []string{"--quota-backend-bytes=8Mi"}})
	c, cli := s.Client(t), toolAt(t, s)
	for i := range 6 {
		must(t, put(t, c, fmt.Sprint("/b/", i), 100_000))
	}
	if out := cli.expect(0, "doctor"); strings.Contains(out, "most space") {
		t.Errorf("a store with room has a holder: %s", out)
	}
	for i := 0; put(t, c, "/a/hot", 100_000) == nil; i++ {
		if i > 2000 {
			t.Fatal("the store does not fill")
		}
	}
	eventually(t, "the alarm", func() error {
		alarms, err := c.Maintenance.Alarm(t.Context(), &pb.AlarmRequest{})
		if err == nil && len(alarms.Alarms) == 0 {
			err = errors.New("there is none")
		}
		return err
	})
	cli.expect(3, "doctor", `the most space is held by "/a/hot"`, " quota set --bytes SIZE /a/hot")
	contains(t, s.LogTail(1000), `"largest":"\"/a/hot\" `)
	if rows := cli.du(); len(rows) != 2 || rows[0].Name != "/a/" || rows[0].Live > rows[1].Live {
		t.Errorf("%+v", rows)
	}
	cli.expect(0, "du /b/ --limit 2", "HISTORY", "/b/0", "(4 more)", "(total)")
}

// TestLimitOfAllKeys sets a limit with the prefix that an unset variable gives.
func TestLimitOfAllKeys(t *testing.T) {
	s := harness.Start(t, harness.MustTarget(t), harness.Options{})
	c, cli := s.Client(t), toolAt(t, s)
	for i := range 3 {
		must(t, put(t, c, fmt.Sprint("a/", i), 1))
	}
	cli.run(0, "quota", "set", "", "--keys", "100")
	cli.expect(0, "quota set a/ --keys 2", "Warning", "refused from now on")
	_, said := cli.run(1, "quota", "set", "", "--keys", "2")
	contains(t, said, "applies to all keys", "quota remove ''")
	cli.run(0, "quota", "remove", "")
	must(t, put(t, c, "b", 1))
}

// TestTenants uses limits as root and as users with a prefix each.
func TestTenants(t *testing.T) {
	s := harness.Start(t, harness.MustTarget(t), harness.Options{Args: []string{"--quota-backend-bytes=100MB", "--bcrypt-cost=4"}})
	toolAt(t, s).expect(0, "quota list", "no limits")
	toolAt(t, s).addTenants("a", "b")
	root, ann := toolAt(t, s, "--user", "root:secret"), toolAt(t, s, "--user", "a:secret")
	root.expect(0, "quota set / --each --bytes 1%", `each child of "/" is limited to 1% of the quota`)
	root.expect(0, "quota set / --each --keys 50 --write-rate 4MiB/s", "1% of the quota, 50 keys, 4.2 MB/s")
	root.expect(0, "quota set / --each --write-rate none", "50 keys\n")
	root.expect(0, "quota set --for-user a --leases 1 --watches 2")
	root.expect(0, "quota set --for-user nobody --leases 1", "Warning", "user name not found")
	root.expect(0, "quota remove --for-user nobody")
	root.expect(1, "quota remove /", `prefix "/" has no limit`)
	root.expect(2, "quota set / --bytes 4XB", "is not a size")
	root.expect(2, "quota set / --leases 4", "--for-user")
	root.expect(2, "quota set /", "no limit is given")
	root.expect(0, "quota set /*/hog/ --keys 1", "* is no wildcard")
	root.expect(0, "quota remove /*/hog/")
	ann.expect(1, "quota remove / --each", "only root")
	toolAt(t, s).expect(1, "du", "log in")

	a, b := dial(t, s, "a"), dial(t, s, "b")
	for range 9 {
		must(t, put(t, a, "/a/hot", 100_000))
	}
	refusal := status.Convert(put(t, a, "/a/hot", 100_000))
	if refusal.Code() != codes.FailedPrecondition {
		t.Errorf("%v", refusal)
	}
	contains(t, refusal.Message(), `mainstay: quota exceeded: "/a/" has 900 kB`, "limit of 1.0 MB", "mainstay quota set")
	must(t, put(t, b, "/b/key", 950_000))
	contains(t, s.LogTail(1000), `exceeds a quota","user":"a"`)
	if out := ann.expect(0, "du", "/a/", "Only keys that you may read") + ann.expect(0, "quota list", "90%"); strings.Contains(out, "/b/") {
		t.Errorf("a user sees another's prefix: %s", out)
	}
	ann.expect(1, "du /b/", "permission denied")
	root.expect(0, "doctor", `"/b/" uses 950 kB of its limit of 1.0 MB`)

	ann.expect(0, "lease grant 600")
	ann.expect(1, "lease grant 600", `user "a" has 1 lease,`)
	watch := func(c *harness.Client, key string) (pb.Watch_WatchClient, string) {
		stream, err := c.Watch.Watch(t.Context())
		must(t, err)
		create := &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{Key: []byte(key)}}
		must(t, stream.Send(&pb.WatchRequest{RequestUnion: create}))
		reply, err := stream.Recv()
		must(t, err)
		return stream, reply.CancelReason
	}
	first, _ := watch(a, "/a/1")
	_, second := watch(a, "/a/2")
	_, third := watch(a, "/a/3")
	_, other := watch(b, "/b/1")
	must(t, first.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CancelRequest{CancelRequest: &pb.WatchCancelRequest{}}}))
	_, err := first.Recv()
	must(t, err)
	if _, again := watch(a, "/a/4"); second+other+again != "" || !strings.Contains(third, `user "a" has 2 watches`) {
		t.Errorf("%q", []string{second, third, other, again})
	}

	eventually(t, "the series", func() error {
		_, public := harness.Fetch(t, "http://"+s.Addr+"/metrics")
		if strings.Contains(public, `{name="/"`) || strings.Contains(public, `{name="a"`) || !strings.Contains(public, `mainstay_quota_used{name="#1",`) {
			return errors.New("without a login, the limits must have numbers instead of names")
		}
		page := metricsForRoot(t, s)
		for _, line := range []string{
			`mainstay_quota_limit{name="/",resource="bytes",scope="each"} 1000000`,
			`mainstay_quota_used{name="/",resource="bytes",scope="each"} 950`,
			`mainstay_quota_used{name="a",resource="watches",scope="user"} 2`,
			`mainstay_quota_refusals_total{name="/",scope="each"} 1`,
		} {
			if !strings.Contains(page, line) {
				return errors.New(line + " is missing")
			}
		}
		return nil
	})
}

// TestRestore checks that limits hold in a cluster that is restored from a backup.
func TestRestore(t *testing.T) {
	bin, dir := harness.MustTarget(t), t.TempDir()
	cli := toolAt(t, harness.Start(t, bin, harness.Options{}))
	cli.expect(0, "quota set a/ --keys 1")
	cli.expect(0, "put a/1 v")
	cli.expect(0, "backup now --to "+filepath.Join(dir, "backup"))
	cli.expect(0, "restore --from "+filepath.Join(dir, "backup")+" --data-dir "+filepath.Join(dir, "data"))
	restored := toolAt(t, harness.Start(t, bin, harness.Options{DataDir: filepath.Join(dir, "data")}))
	restored.expect(1, "put a/2 v", "quota exceeded", " quota list`")
}

// TestBesideEtcd changes limits in a cluster with an etcd member, while members are killed. The
// members must stay equal, and `du` must agree with etcd's snapshot and with etcd's keys.
func TestBesideEtcd(t *testing.T) {
	ours := harness.MustTarget(t)
	cluster := harness.StartCluster(t, nil, ours, ours, harness.MustEtcd(t, "3.7"))
	etcd := cluster.Members[2]
	refused, revision := 0, int64(0)
	for round := range 3 {
		limit := fmt.Sprintf("quota set t/ --each --keys %d --bytes %dkB", 3+round, 10+10*round)
		eventually(t, "a leader", func() error { return put(t, cluster.Members[1].Client(t), "ready", 1) })
		toolAt(t, cluster.Members[round]).expect(1, limit, "not done", "does not enforce limits")
		for i, member := range cluster.Members {
			c := member.Client(t)
			for n := range 30 {
				// A write may also fail because the leader was just killed.
				if err := put(t, c, fmt.Sprintf("t/%d/%d", n%3, n/3+i), 100*n); status.Code(err) == codes.FailedPrecondition {
					refused++
					if member == etcd {
						t.Fatal(err)
					}
				}
			}
			eventually(t, "a deletion", func() error {
				reply, err := c.KV.DeleteRange(t.Context(), &pb.DeleteRangeRequest{Key: fmt.Appendf(nil, "t/%d/2", i), RangeEnd: fmt.Appendf(nil, "t/%d0", i)})
				revision = reply.GetHeader().GetRevision()
				return err
			})
		}
		if round == 1 {
			for _, member := range cluster.Members {
				// The later ones are refused, but only once that member has finished the first.
				_, _ = member.Client(t).KV.Compact(t.Context(), &pb.CompactionRequest{Revision: revision, Physical: true})
			}
		}
		if round < 2 {
			cluster.Members[round].Kill()
			cluster.Revive(round, ours)
		}
	}
	if refused == 0 {
		t.Error("no write was refused")
	}
	hashes := map[uint32]bool{}
	for _, member := range cluster.Members {
		eventually(t, "the hash", func() error {
			reply, err := member.Client(t).Maintenance.HashKV(t.Context(), &pb.HashKVRequest{Revision: revision})
			if err == nil {
				hashes[reply.Hash] = true
			}
			return err
		})
	}
	if len(hashes) != 1 {
		t.Errorf("the members differ: %v", hashes)
	}
	toolAt(t, cluster.Members[0]).expect(0, "doctor", "does not enforce the limits")
	toolAt(t, etcd).expect(0, "quota list", "5 keys", "does not enforce")

	file := filepath.Join(t.TempDir(), "snapshot")
	toolAt(t, etcd).etcdctl("snapshot save " + file)
	want := toolAt(t, etcd).du("t/", "--from", file)
	for _, member := range cluster.Members[:2] {
		if got := toolAt(t, member).du("t/"); len(got) != 3 || got[0].History == 0 || !reflect.DeepEqual(got, want) {
			t.Errorf("a member has %+v, etcd's snapshot %+v", got, want)
		}
	}
	live := map[share]bool{}
	for _, row := range toolAt(t, etcd).du("t/") {
		live[row] = true
	}
	for _, row := range want {
		if row.History = 0; !live[row] {
			t.Errorf("%+v is not among the keys that were read: %v", row, live)
		}
	}
	must(t, os.WriteFile(file, []byte("text"), 0o600))
	toolAt(t, etcd).expect(1, "du --from "+file, "cannot be read as a snapshot")
}
