package badinput

import (
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"mainstay.dev/tests/interop/suite/harness"
)

// TestRenewalsAtOnce is no attack either. etcd's client sends the renewals of all its due leases in a row, without
// waiting for replies, and each is a tiny frame. A follower reads them faster than its leader answers.
func TestRenewalsAtOnce(t *testing.T) {
	const renewals = 40_000
	target, ctx := harness.MustTarget(t), harness.Context(t, 2*time.Minute)
	cluster := harness.StartCluster(t, nil, target, target)
	leader, err := cluster.Leader(ctx)
	if err != nil {
		t.Fatal(err)
	}
	leases := cluster.Members[1-leader].Client(t).Lease
	lease, err := leases.LeaseGrant(ctx, &pb.LeaseGrantRequest{TTL: 600})
	if err != nil {
		t.Fatal(err)
	}
	stream, err := leases.LeaseKeepAlive(ctx)
	if err != nil {
		t.Fatal(err)
	}
	go func() {
		for range renewals {
			// Recv reports why the stream has ended.
			_ = stream.Send(&pb.LeaseKeepAliveRequest{ID: lease.ID})
		}
	}()
	for n := range renewals {
		if reply, err := stream.Recv(); err != nil || reply.TTL != lease.TTL {
			t.Fatalf("renewal %d gets %v, %v", n, reply, err)
		}
	}
}
