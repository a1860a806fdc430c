package partitions

import (
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"mainstay.dev/tests/interop/suite/harness"
)

// TestPreferredMemberWithoutQuorum leaves m1 as the only member that reaches a quorum, while m0 has the
// highest priority. m1 must keep the leadership, or no lease would ever end.
func TestPreferredMemberWithoutQuorum(t *testing.T) {
	bin := harness.MustTarget(t)
	if testing.Short() || !bin.IsMainstay() {
		t.Skip("needs priorities, and half a minute")
	}
	needNetwork(t)
	n := newNetwork(t, 5)
	placements := n.placements()
	placements[0].Command = append(placements[0].Command, "env", "ETCD_LEADER_PRIORITY=1")
	c := harness.StartPlacedCluster(t, nil, placements, bin, bin, bin, bin, bin)
	ctx := harness.Context(t, 4*time.Minute)
	for leader := -1; leader != 0; time.Sleep(100 * time.Millisecond) {
		var err error
		if leader, err = c.Leader(ctx); err != nil {
			t.Fatal(err)
		}
	}
	hub := c.Members[1].Client(t)
	lease, err := hub.Lease.LeaseGrant(ctx, &pb.LeaseGrantRequest{TTL: 20})
	if err != nil {
		t.Fatal(err)
	}
	c.Members[3].Kill()
	c.Members[4].Kill()
	n.drop(link{0, 2}, link{2, 0})
	for ; ; time.Sleep(200 * time.Millisecond) {
		left, err := hub.Lease.LeaseLeases(ctx, &pb.LeaseLeasesRequest{})
		if err != nil {
			t.Fatal(err)
		}
		// One hand-over may begin before m0 has noticed the cut.
		terms := left.Header.RaftTerm - lease.Header.RaftTerm
		if terms > 6 {
			t.Fatalf("%d new terms", terms)
		}
		if len(left.Leases) == 0 {
			t.Logf("%d new terms", terms)
			return
		}
	}
}
