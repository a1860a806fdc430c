package backup

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"mainstay.dev/tests/interop/suite/harness"
)

var all = []byte{0}

// moment describes a revision, as the cluster reported it while it was the newest.
type moment struct {
	time time.Time
	hash *pb.HashKVResponse
	list *pb.RangeResponse
}

// TestMoments restores revisions and times between full backups. It compares all keys, with their
// revisions, and HashKV with what the cluster returned at that time.
func TestMoments(t *testing.T) {
	each := func(t *testing.T, bin harness.Binary) { testMoments(t, bin) }
	harness.EachServer(t, each)
	t.Run("etcd-3.6", func(t *testing.T) { each(t, harness.MustEtcd(t, "3.6")) })
}

func testMoments(t *testing.T, bin harness.Binary) {
	server := harness.Start(t, bin, harness.Options{})
	c, target := server.Client(t), t.TempDir()
	backup := start(t, server.Addr, target, "--check-every", "300ms")
	reached(t, target, 1)

	ctx, stop := context.WithCancel(t.Context())
	var work sync.WaitGroup
	for n := range 4 {
		work.Go(func() { write(ctx, c, uint64(n)) })
	}
	work.Go(func() { compact(ctx, c) })
	wanted := number("BACKUP_MOMENTS", 6)
	pause := time.Duration(number("BACKUP_SECONDS", 5)) * time.Second / time.Duration(wanted)
	var seen []moment
	for len(seen) < wanted {
		time.Sleep(pause)
		if m, ok := look(t, c); ok {
			seen = append(seen, m)
		}
	}
	last := seen[len(seen)-1].list.Header.Revision
	reached(t, target, last)
	stop()
	work.Wait()
	backup.end(syscall.SIGTERM)

	hashes := 0
	for _, m := range seen {
		hashes += check(t, target, m)
	}
	if hashes == 0 {
		t.Error("no hash could be compared")
	}
	mainstay(t, "backup", "verify", "--to", target)
	// The time was taken before the list was read, so the restored revision must not be newer than
	// the list.
	at := seen[len(seen)/2]
	said := restore(t, "--from", target, "--data-dir", filepath.Join(t.TempDir(), "d"),
		"--at", at.time.UTC().Format(time.RFC3339Nano))
	if said.Revision > at.list.Header.Revision {
		t.Errorf("at %s revision %d was restored, and the cluster was at %d", at.time, said.Revision, at.list.Header.Revision)
	}
}

// TestReduced thins out old changes to a few states. These states must be restored exactly, and their
// keys must get the right version on the next put. Revisions between the states are refused.
func TestReduced(t *testing.T) {
	server := harness.Start(t, harness.MustTarget(t), harness.Options{})
	c, target := server.Client(t), t.TempDir()
	var found []span
	// Changes are not reduced while they share an object with changes newer than the last full backup.
	// On a busy machine a round can end that way, so the test retries.
	for round := 0; len(found) < 2; round++ {
		if round == 5 {
			t.Fatalf("nothing was reduced: %v", found)
		}
		run := start(t, server.Addr, target)
		reached(t, target, 1)
		ctx, stop := context.WithCancel(t.Context())
		var work sync.WaitGroup
		work.Go(func() { write(ctx, c, 1) })
		reached(t, target, newest(t, c)+200)
		// The last state before this full backup is kept.
		mainstay(t, "backup", "now", "--to", target, "--endpoints", server.Addr)
		reached(t, target, newest(t, c)+200)
		stop()
		work.Wait()
		run.end(syscall.SIGTERM)
		mainstay(t, "backup", "prune", "--to", target, "--keep", "last=9,points=0s", "--yes")
		found = spans(t, target)
	}
	mainstay(t, "backup", "verify", "--to", target)
	state := found[1].First
	list, err := c.KV.Range(harness.Context(t, 10*time.Second), &pb.RangeRequest{Key: all, RangeEnd: all, Revision: state})
	if err != nil {
		t.Fatal(err)
	}
	list.Header.Revision = state
	check(t, target, moment{list: list, hash: &pb.HashKVResponse{}})
	between := fmt.Sprint(state - 1)
	if _, stderr, err := try(t, "restore", "--from", target, "--data-dir", filepath.Join(t.TempDir(), "d"), "--revision", between); err == nil ||
		!strings.Contains(stderr, "is not in the backup") {
		t.Errorf("revision %s between two states is restored: %v, %s", between, err, stderr)
	}

	dir := filepath.Join(t.TempDir(), "data")
	restore(t, "--from", target, "--revision", fmt.Sprint(state), "--data-dir", dir, "--name", "m0", "--initial-cluster", "m0=http://127.0.0.1:2380")
	again := harness.Start(t, harness.MustTarget(t), harness.Options{DataDir: dir}).Client(t)
	for _, kv := range list.Kvs {
		if kv.Lease != 0 {
			// The lease may expire meanwhile.
			continue
		}
		put := &pb.PutRequest{Key: kv.Key}
		if _, err := again.KV.Put(harness.Context(t, 10*time.Second), put); err != nil {
			t.Fatal(err)
		}
		got, err := again.KV.Range(harness.Context(t, 10*time.Second), &pb.RangeRequest{Key: kv.Key})
		if err != nil || got.Kvs[0].Version != kv.Version+1 || got.Kvs[0].CreateRevision != kv.CreateRevision {
			t.Fatalf("after a put %v has become %v: %v", kv, got, err)
		}
	}
}

// newest is the revision of a cluster.
func newest(t testing.TB, c *harness.Client) int64 {
	t.Helper()
	status, err := c.Maintenance.Status(harness.Context(t, 10*time.Second), &pb.StatusRequest{})
	if err != nil {
		t.Fatal(err)
	}
	return status.Header.Revision
}

// look reads the hash and the keys of one revision. It fails if a compaction happens in between.
func look(t testing.TB, c *harness.Client) (moment, bool) {
	// Taken before the request, so that the result is not older than this time.
	ctx, now := harness.Context(t, 10*time.Second), time.Now()
	list, err := c.KV.Range(ctx, &pb.RangeRequest{Key: all, RangeEnd: all})
	if err != nil {
		t.Fatal(err)
	}
	hash, err := c.Maintenance.HashKV(ctx, &pb.HashKVRequest{Revision: list.Header.Revision})
	return moment{now, hash, list}, err == nil
}

// check restores a moment and compares it. It returns the number of compared hashes.
func check(t *testing.T, target string, m moment) int {
	t.Helper()
	revision := m.list.Header.Revision
	dir := filepath.Join(t.TempDir(), "data")
	restore(t, "--from", target, "--revision", fmt.Sprint(revision), "--keep-revisions", "--data-dir", dir,
		"--name", "m0", "--initial-cluster", "m0=http://127.0.0.1:2380")
	server := harness.Start(t, harness.MustTarget(t), harness.Options{DataDir: dir})
	defer func() {
		server.Kill()
		_ = os.RemoveAll(dir)
	}()
	c, ctx := server.Client(t), harness.Context(t, 30*time.Second)
	list, err := c.KV.Range(ctx, &pb.RangeRequest{Key: all, RangeEnd: all})
	if err != nil {
		t.Fatal(err)
	}
	if list.Header.Revision != revision || len(list.Kvs) != len(m.list.Kvs) {
		t.Fatalf("revision %d with %d keys was restored, and the cluster had %d with %d",
			list.Header.Revision, len(list.Kvs), revision, len(m.list.Kvs))
	}
	for i, kv := range list.Kvs {
		if !proto.Equal(kv, m.list.Kvs[i]) {
			t.Fatalf("revision %d: %v was restored, and the cluster had %v", revision, kv, m.list.Kvs[i])
		}
	}
	if m.hash.CompactRevision > 0 {
		// The restored store may already be compacted at this revision, like the cluster was.
		_, err = c.KV.Compact(ctx, &pb.CompactionRequest{Revision: m.hash.CompactRevision, Physical: true})
		if err != nil && !strings.Contains(err.Error(), "has been compacted") {
			t.Fatal(err)
		}
	}
	hash, err := c.Maintenance.HashKV(ctx, &pb.HashKVRequest{Revision: revision})
	if err != nil {
		t.Fatal(err)
	}
	if hash.CompactRevision != m.hash.CompactRevision {
		return 0
	}
	if hash.Hash != m.hash.Hash {
		t.Errorf("revision %d has hash %d, and had %d", revision, hash.Hash, m.hash.Hash)
	}
	return 1
}

// write makes random puts and deletes, also in transactions and with leases, until ctx ends.
func write(ctx context.Context, c *harness.Client, seed uint64) {
	random := rand.New(rand.NewPCG(seed, 7))
	key := func() []byte { return fmt.Appendf(nil, "key-%03d", random.IntN(500)) }
	put := func(lease int64) *pb.PutRequest {
		value := make([]byte, random.IntN(300))
		return &pb.PutRequest{Key: key(), Value: value, Lease: lease}
	}
	for ctx.Err() == nil {
		// Errors are ignored, because the test only compares the backup with the cluster's actual state.
		switch random.IntN(10) {
		case 0:
			_, _ = c.KV.DeleteRange(ctx, &pb.DeleteRangeRequest{Key: []byte("key-1"), RangeEnd: fmt.Appendf(nil, "key-1%d", random.IntN(9))})
		case 1:
			_, _ = c.KV.DeleteRange(ctx, &pb.DeleteRangeRequest{Key: key()})
		case 2:
			if lease, err := c.Lease.LeaseGrant(ctx, &pb.LeaseGrantRequest{TTL: 2}); err == nil {
				_, _ = c.KV.Put(ctx, put(lease.ID))
			}
		case 3, 4:
			ops := []*pb.RequestOp{{Request: &pb.RequestOp_RequestDeleteRange{
				RequestDeleteRange: &pb.DeleteRangeRequest{Key: []byte("key-2"), RangeEnd: []byte("key-21")}}}}
			for n := range random.IntN(5) {
				request := put(0)
				request.Key = fmt.Appendf(nil, "txn-%d-%d", random.IntN(50), n)
				ops = append(ops, &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: request}})
			}
			_, _ = c.KV.Txn(ctx, &pb.TxnRequest{Success: ops})
		default:
			_, _ = c.KV.Put(ctx, put(0))
		}
	}
}

// compact repeatedly removes history that is older than a few seconds.
func compact(ctx context.Context, c *harness.Client) {
	for ctx.Err() == nil {
		time.Sleep(1500 * time.Millisecond)
		if status, err := c.Maintenance.Status(ctx, &pb.StatusRequest{}); err == nil {
			_, _ = c.KV.Compact(ctx, &pb.CompactionRequest{Revision: status.Header.Revision - 2000})
		}
	}
}
