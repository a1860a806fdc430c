package differential

import (
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

func TestOnlyRenewedLeasesMayMove(t *testing.T) {
	list := func(ids ...int64) outcome {
		reply := &pb.LeaseLeasesResponse{}
		for _, id := range ids {
			reply.Leases = append(reply.Leases, &pb.LeaseStatus{ID: id})
		}
		return outcomeOf(reply, nil)
	}
	done := []step{keepAlive{id: 2}, restart{}, keepAlive{id: 1}}
	allowed := func(target outcome) bool {
		return renewedLeasesMoved(done, unary{method: mLeases}, list(1, 2, 3), target)
	}
	if !allowed(list(2, 1, 3)) {
		t.Error("a renewed lease may move")
	}
	if allowed(list(1, 3, 2)) || allowed(list(2, 3)) {
		t.Error("other leases have moved, or one is missing")
	}
}
