package disks

import (
	"bytes"
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"mainstay.dev/tests/interop/suite/harness"
	"mainstay.dev/tests/interop/suite/history"
)

const (
	members = 3
	// electionTimeout is the election timeout of the harness's clusters.
	electionTimeout = 500 * time.Millisecond
	// serveWait is the maximum time until members that have lost their leader acknowledge a write.
	serveWait = 30 * time.Second
	// healWait is the maximum time until a member works again.
	healWait = 60 * time.Second
	// stallTime is the minimum duration of a stall. It is much longer than an election.
	stallTime = 6 * electionTimeout
	// leaseTTL is in seconds. It is so short that a lease expires during the test, even if a change
	// of the leader extends it once.
	leaseTTL = 3
)

// trial is a cluster with disks that can stall or fail, and clients that record their calls.
type trial struct {
	*harness.Cluster
	*history.Recorder
	disks []disk
}

func begin(t *testing.T, files string, settings ...string) *trial {
	t.Helper()
	target := harness.MustTarget(t)
	if !target.IsMainstay() {
		t.Skip("upstream's binaries use no libc: there is no place for a disk of ours")
	}
	all, placements := disks(t, members, files, settings...)
	c := harness.StartPlacedCluster(t, nil, placements, target, target, target)
	return &trial{c, history.Record(t, c, history.Load{Clients: 2, Pause: 10 * time.Millisecond, Seed: 1}), all}
}

// end checks the recorded calls, and compares the members.
func (x *trial) end(t *testing.T) {
	t.Helper()
	ctx := harness.Context(t, healWait)
	x.Check(ctx, t)
	history.Agree(ctx, t, x.Cluster)
}

// leader returns the position of the leader and those of the other members.
func (x *trial) leader(t *testing.T) (int, []int) {
	t.Helper()
	leader, err := x.Leader(harness.Context(t, serveWait))
	if err != nil {
		t.Fatal(err)
	}
	var others []int
	for i := range x.Members {
		if i != leader {
			others = append(others, i)
		}
	}
	return leader, others
}

// serves waits until one of these members acknowledges a write.
func (x *trial) serves(t *testing.T, limit time.Duration, members ...int) {
	t.Helper()
	took, err := x.Write(harness.Context(t, limit), members...)
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("first acknowledged write after %s", took.Round(time.Millisecond))
}

// logged waits until a member's log contains a text.
func (x *trial) logged(t *testing.T, member int, text string) {
	t.Helper()
	eventually(t, text, func() bool {
		log, err := os.ReadFile(x.Members[member].LogPath)
		if err != nil {
			t.Fatal(err)
		}
		return bytes.Contains(log, []byte(text))
	})
}

func eventually(t *testing.T, what string, holds func() bool) {
	t.Helper()
	for deadline := time.Now().Add(healWait); !holds(); {
		if time.Now().After(deadline) {
			t.Fatalf("waited %s in vain: %s", healWait, what)
		}
		time.Sleep(10 * time.Millisecond)
	}
}

// TestStalledLeader stalls the disk of the leader for several election timeouts.
func TestStalledLeader(t *testing.T) {
	x := begin(t, logFiles)
	leader, others := x.leader(t)
	var apis []*harness.Client
	for _, s := range x.Members {
		apis = append(apis, s.Client(t))
	}
	idle, kept := grant(t, apis[leader], 1), grant(t, apis[leader], 2)
	began := time.Now()
	x.disks[leader].does(stalls)
	x.serves(t, serveWait, others...)
	x.logged(t, leader, "the leader transfers leadership: its disk is stalled")
	eventually(t, "a reason why it is not ready", func() bool {
		status, text := harness.Fetch(t, "http://"+x.Members[leader].MetricsAddr+"/readyz")
		return status == http.StatusServiceUnavailable && strings.Contains(text, "the disk has not finished a write")
	})
	for time.Since(began) < stallTime {
		kept.renew(t, apis[others[0]])
	}
	// A lease that is not renewed must expire, although the former leader is stalled.
	idle.ends(t, apis[others[1]])
	kept.renew(t, apis[others[1]])

	x.disks[leader].does(works)
	x.serves(t, healWait, leader)
	if status, text := harness.Fetch(t, "http://"+x.Members[leader].MetricsAddr+"/readyz"); status != http.StatusOK {
		t.Errorf("not ready after the stall: %d %s", status, text)
	}
	kept.renew(t, apis[leader])
	eventually(t, "events about the slow disk", func() bool {
		_, text := harness.Fetch(t, "http://"+x.Members[leader].Addr+"/mainstay/events")
		return strings.Contains(text, `"kind":"slow-disk"`) && strings.Contains(text, `"cause":"slow-disk"`)
	})
	x.end(t)
}

// TestStalledDatabase stalls only the database of the leader, and writes more than its memory limit through a follower.
func TestStalledDatabase(t *testing.T) {
	const limitMiB = 128
	x := begin(t, databaseFiles, fmt.Sprint("MAINSTAY_MEMORY_LIMIT_MIB=", limitMiB))
	leader, others := x.leader(t)
	stalled, api := x.Members[leader], x.Members[others[0]].Client(t)
	before, _ := stalled.Memory()
	x.disks[leader].does(stalls)
	large := &pb.PutRequest{Key: []byte("large"), Value: make([]byte, 1<<20)}
	for range limitMiB {
		// A put may time out while it waits for the hand-over.
		eventually(t, "a large put", func() bool {
			_, err := api.KV.Put(harness.Context(t, serveWait), large)
			return err == nil
		})
	}
	if _, peak := stalled.Memory(); peak-before > limitMiB {
		t.Fatalf("the member has grown from %d to %d MiB", before, peak)
	}
	x.logged(t, leader, "the leader transfers leadership: its disk is stalled")
	for path, want := range map[string]string{"/readyz": "the disk has not finished a write", "/health": "DISK STALLED"} {
		if status, text := harness.Fetch(t, "http://"+stalled.MetricsAddr+path); status != http.StatusServiceUnavailable || !strings.Contains(text, want) {
			t.Errorf("%s: %d %s", path, status, text)
		}
	}
	for path, want := range map[string]string{"/mainstay/findings": `"disk-stalled"`, "/mainstay/events": `"kind":"slow-disk"`} {
		eventually(t, want, func() bool {
			_, text := harness.Fetch(t, "http://"+stalled.Addr+path)
			return strings.Contains(text, want)
		})
	}
	x.disks[leader].does(works)
	x.serves(t, healWait, leader)
	x.end(t)
}

// TestFailedSync makes a sync fail on the leader, and then on a follower. The member must exit
// immediately, and rejoin when its disk works again.
func TestFailedSync(t *testing.T) {
	x := begin(t, logFiles)
	for _, who := range []string{"leader", "follower"} {
		leader, others := x.leader(t)
		victim, rest := leader, others
		if who == "follower" {
			victim, rest = others[0], []int{leader, others[1]}
		}
		x.disks[victim].does(fails)
		began := time.Now()
		if err := x.Members[victim].WaitExit(serveWait); err != nil {
			t.Fatal(err)
		}
		t.Logf("ended after %s: %v", time.Since(began).Round(time.Millisecond), x.Members[victim].ExitError())
		if x.Members[victim].ExitError() == nil {
			t.Error("ended as if all were well")
		}
		x.logged(t, victim, "the write-ahead log failed: ")
		x.logged(t, victim, "os error 5")
		x.serves(t, serveWait, rest...)
		x.disks[victim].does(works)
		x.Revive(victim, x.Members[victim].Bin)
		x.serves(t, healWait, victim)
	}
	x.end(t)
}

// lease is a lease with one attached key.
type lease struct {
	id      int64
	key     string
	granted time.Time
}

func grant(t *testing.T, api *harness.Client, id int64) lease {
	t.Helper()
	ctx := harness.Context(t, serveWait)
	l := lease{id: id, key: "leased/" + string(rune('0'+id)), granted: time.Now()}
	if _, err := api.Lease.LeaseGrant(ctx, &pb.LeaseGrantRequest{ID: id, TTL: leaseTTL}); err != nil {
		t.Fatal(err)
	}
	if _, err := api.KV.Put(ctx, &pb.PutRequest{Key: []byte(l.key), Lease: id}); err != nil {
		t.Fatal(err)
	}
	return l
}

// renew renews the lease through a member, which must still know it.
func (l lease) renew(t *testing.T, api *harness.Client) {
	t.Helper()
	ctx := harness.Context(t, serveWait)
	stream, err := api.Lease.LeaseKeepAlive(ctx)
	if err != nil {
		t.Fatal(err)
	}
	if err := stream.Send(&pb.LeaseKeepAliveRequest{ID: l.id}); err != nil {
		t.Fatal(err)
	}
	reply, err := stream.Recv()
	if err != nil {
		t.Fatal(err)
	}
	if reply.TTL != leaseTTL {
		t.Fatalf("a lease that was always renewed has a TTL of %d", reply.TTL)
	}
	_ = stream.CloseSend()
}

// ends waits until the lease's key is deleted. It must not be deleted too early.
func (l lease) ends(t *testing.T, api *harness.Client) {
	t.Helper()
	ctx := harness.Context(t, healWait)
	for {
		reply, err := api.KV.Range(ctx, &pb.RangeRequest{Key: []byte(l.key)})
		if err != nil {
			t.Fatal(err)
		}
		if reply.Count == 0 {
			break
		}
	}
	if lived := time.Since(l.granted); lived < leaseTTL*time.Second {
		t.Errorf("a lease of %d s ended after %s", leaseTTL, lived)
	}
}
