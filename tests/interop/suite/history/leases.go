package history

import (
	"context"
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"mainstay.dev/tests/interop/suite/harness"
)

const (
	leaseTTL = 2
	// renewalsMax is the highest number of attempts to renew one lease.
	renewalsMax = 20
	// leasePause is the pause between two calls of a lease's holder.
	leasePause = 50 * time.Millisecond
)

// holder is a client that renews its lease at a random member each time, like one behind a balancer.
// It then stops renewing, and checks that the lease's key lives as long as the last answer has promised.
type holder struct {
	r *Recorder
	// members has a caller for each member.
	members []*caller
	key     []byte
}

// holdLeases starts a holder, which takes one lease after the other until the context ends.
func (r *Recorder) holdLeases(ctx context.Context, id int) error {
	h := &holder{r: r, key: fmt.Appendf(nil, "history/lease/%d", id)}
	for member := range r.addrs {
		w, err := r.probe(member)
		if err != nil {
			return err
		}
		h.members = append(h.members, w)
	}
	r.wait.Go(func() {
		for waitBriefly(ctx) {
			h.holdOne(ctx)
		}
		for _, w := range h.members {
			_ = w.api.Close()
		}
	})
	return nil
}

func (h *holder) anyMember() *harness.Client {
	return h.members[h.members[0].rng.IntN(len(h.members))].api
}

func (h *holder) holdOne(ctx context.Context) {
	setup, cancel := context.WithTimeout(ctx, callWait)
	defer cancel()
	promised := h.r.Now() + leaseTTL*time.Second
	lease, err := h.anyMember().Lease.LeaseGrant(setup, &pb.LeaseGrantRequest{TTL: leaseTTL})
	if err != nil {
		return
	}
	// Each lease has its own key, because a put without a reply may take effect later.
	key := fmt.Appendf(nil, "%s/%x", h.key, lease.ID)
	if _, err := h.anyMember().KV.Put(setup, &pb.PutRequest{Key: key, Lease: lease.ID}); err != nil {
		return
	}
	for renewals := h.members[0].rng.IntN(renewalsMax); waitBriefly(ctx); renewals-- {
		if renewals > 0 {
			sent := h.r.Now()
			if ttl := h.renew(ctx, lease.ID); ttl > 0 {
				promised = max(promised, sent+time.Duration(ttl)*time.Second)
			}
		}
		if h.isGone(ctx, key) {
			h.r.leaseEnded(lease.ID, promised)
			return
		}
	}
}

// renew returns the new TTL, or 0 if the lease was not renewed.
func (h *holder) renew(ctx context.Context, id int64) int64 {
	ctx, cancel := context.WithTimeout(ctx, callWait)
	defer cancel()
	stream, err := h.anyMember().Lease.LeaseKeepAlive(ctx)
	if err != nil || stream.Send(&pb.LeaseKeepAliveRequest{ID: id}) != nil {
		return 0
	}
	reply, _ := stream.Recv()
	return reply.GetTTL()
}

func (h *holder) isGone(ctx context.Context, key []byte) bool {
	ctx, cancel := context.WithTimeout(ctx, callWait)
	defer cancel()
	reply, err := h.anyMember().KV.Range(ctx, &pb.RangeRequest{Key: key, CountOnly: true})
	return err == nil && reply.Count == 0
}

// leaseEnded records that a lease is gone by now.
func (r *Recorder) leaseEnded(id int64, promised time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.leasesEnded++
	if early := promised - r.Now(); early > 0 {
		r.earlyLeases = append(r.earlyLeases, fmt.Errorf("lease %x has expired at least %s early", id, early))
	}
}

// waitBriefly waits a little, and reports whether the context is still alive.
func waitBriefly(ctx context.Context) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(leasePause):
		return true
	}
}
