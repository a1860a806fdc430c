package sites

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/metadata"

	"mainstay.dev/tests/interop/suite/harness"
)

// leads waits until a member says that it is the leader.
func (s *site) leads(member int) {
	s.t.Helper()
	c := s.Members[member].Client(s.t)
	for ctx := harness.Context(s.t, limit); ctx.Err() == nil; time.Sleep(10 * time.Millisecond) {
		if status, err := c.Maintenance.Status(ctx, &pb.StatusRequest{}); err == nil && status.Leader == status.Header.MemberId {
			return
		}
	}
	s.t.Fatalf("m%d does not become the leader", member)
}

// knownDistances counts the members that this one knows to be near their quorum, and far from it.
func knownDistances(member int) (near, far int) {
	client := http.Client{Timeout: limit}
	reply, err := client.Get("http://" + host(member) + ":2379/mainstay/placement")
	if err != nil {
		return 0, 0
	}
	defer reply.Body.Close()
	var report struct {
		Members map[string]struct {
			Millis *float64 `json:"quorum_round_trip_ms"`
		}
	}
	if json.NewDecoder(reply.Body).Decode(&report) != nil {
		return 0, 0
	}
	for _, one := range report.Members {
		switch {
		case one.Millis == nil:
		case *one.Millis <= 10:
			near++
		default:
			far++
		}
	}
	return near, far
}

// awaitDistances waits until all members know all round trips. Until a restarted member has measured
// its own, it ranks like the far one.
func (s *site) awaitDistances() {
	s.t.Helper()
	ctx := harness.Context(s.t, limit)
	for member := range s.Members {
		for near, far := knownDistances(member); near != 2 || far != 1; near, far = knownDistances(member) {
			if ctx.Err() != nil {
				s.t.Fatalf("m%d knows of %d near members and %d far ones", member, near, far)
			}
			time.Sleep(10 * time.Millisecond)
		}
	}
}

// TestNearMemberLeads ends the leader again and again. No member has a flag.
func TestNearMemberLeads(t *testing.T) {
	if !inside(t) {
		return
	}
	s := startStretched(t)
	load(t)
	s.expect(0, "member lead m2 --for 1h", "it keeps the leadership for 60 min")
	s.await("doctor", "ms from its quorum (m2)")
	s.expect(0, "member lead m0 --for 0s")
	if out, _ := s.run(t.Context(), "doctor"); strings.Contains(out, "from its quorum") {
		t.Errorf("a near leader is a finding: %s", out)
	}
	leader := 0
	for _, fault := range []string{"kill", "stop"} {
		var took []time.Duration
		for range rounds(2, 20) {
			s.expect(0, fmt.Sprintf("member ok-to-stop m%d --wait", leader))
			s.awaitDistances()
			begun := time.Now()
			var stopping sync.WaitGroup
			if old := s.Members[leader]; fault == "kill" {
				old.Kill()
			} else {
				stopping.Go(func() { _ = old.Stop() })
			}
			s.leads(1 - leader)
			took = append(took, time.Since(begun).Round(time.Millisecond))
			stopping.Wait()
			s.Revive(leader, s.ours)
			leader = 1 - leader
		}
		slices.Sort(took)
		t.Logf("%s: the other near member leads after %v", fault, took)
		if longest := took[len(took)-1]; longest > 10*time.Second {
			t.Errorf("%s: that took up to %v", fault, longest)
		}
	}
}

// TestPriorities lets the preferred member take the leadership back, under writes and with a lease.
func TestPriorities(t *testing.T) {
	if !inside(t) {
		return
	}
	accepted := " ETCD_WARNING_QUORUM_ROUND_TRIP=1s"
	s := startStretched(t, "ETCD_ZONE=east ETCD_LEADER_PRIORITY=1", "ETCD_ZONE=east", "ETCD_UI=true ETCD_ZONE=west ETCD_LEADER_PRIORITY=-1"+accepted)
	s.leads(0)
	s.await("status", "zone east (m0, m1): needed for quorum zone west (m2): the cluster tolerates its loss")
	s.expect(0, "status -o json", `"zone": "west"`, `"leader_priority": -1`, `"zone_may_be_lost": false`)
	s.await("doctor", "zone east has 2 of the 3 voting members (m0, m1)")

	ctx, stop := context.WithCancel(harness.Context(t, 3*limit))
	c := s.Members[1].Client(t)
	lease, err := c.Lease.LeaseGrant(ctx, &pb.LeaseGrantRequest{TTL: 5})
	if err != nil {
		t.Fatal(err)
	}
	renewals, err := c.Lease.LeaseKeepAlive(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	var clients sync.WaitGroup
	defer clients.Wait()
	defer stop()
	for _, member := range s.Members {
		writer := member.Client(t)
		// With this, etcd refuses a write during any election.
		ctx := metadata.AppendToOutgoingContext(ctx, "hasleader", "true")
		clients.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(10 * time.Millisecond) {
				if _, err := writer.KV.Put(ctx, &pb.PutRequest{Key: []byte("leased"), Lease: lease.ID}); err != nil && ctx.Err() == nil {
					t.Errorf("a write fails: %v", err)
				}
			}
		})
	}
	clients.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(200 * time.Millisecond) {
			_ = renewals.Send(&pb.LeaseKeepAliveRequest{ID: lease.ID})
			if reply, err := renewals.Recv(); err != nil || reply.TTL <= 0 {
				t.Errorf("the lease is not renewed: %v %v", reply, err)
				return
			}
		}
	})

	s.expect(0, "member lead m2", "it keeps the leadership for 15 min")
	s.await("status", "m2 keeps the leadership for another 14 min")
	if out, _ := s.run(ctx, "doctor"); strings.Contains(out, "from its quorum") {
		t.Errorf("an acknowledged distance is a finding: %s", out)
	}
	s.expect(1, "member lead m2 --for 1000h", "--for has not taken effect", "--leader-priority")
	s.expect(0, "member lead m2 --for 0s", "is the leader already")
	s.leads(0)
	s.await("status", "handed over to a member with a higher priority")
}

// TestMixedCluster has a member of the last release, and one of etcd, which knows no priorities.
func TestMixedCluster(t *testing.T) {
	if released.Path == "" {
		t.Skip("skipped: MAINSTAY_RELEASED is not set")
	}
	if !inside(t) {
		return
	}
	bins := []harness.Binary{harness.MustTarget(t), released, harness.MustEtcd(t, "3.7")}
	s := start(t, placements(t, "ETCD_ZONE=east ETCD_LEADER_PRIORITY=1"), nil, bins...)
	for _, fault := range []string{"kill", "stop"} {
		for leader, bin := range bins {
			s.expect(0, fmt.Sprintf("member ok-to-stop m%d --wait", leader))
			s.expect(0, fmt.Sprintf("member lead m%d", leader))
			s.leads(leader)
			if fault == "kill" {
				s.Members[leader].Kill()
			} else if err := s.Members[leader].Stop(); err != nil {
				t.Fatal(err)
			}
			s.await("put "+fault+" "+bin.Label+" -o json", "revision")
			s.Revive(leader, bin)
		}
	}
	s.await("status", "healthy · 3/3")
	s.expect(0, "doctor", "the member has no zone")
}
