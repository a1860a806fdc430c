package twin

import (
	"context"
	"errors"
	"os"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// remove takes a member out of the cluster, and deletes its data.
func (c *cluster) remove(m *member) error {
	m.isReplaced.Store(true)
	err := c.reconfigure(m, func(ctx context.Context, api *clientv3.Client, listed *pb.Member) (err error) {
		if listed != nil {
			_, err = api.MemberRemove(ctx, listed.ID)
		}
		return err
	})
	m.mu.Lock()
	m.state = "existing"
	m.mu.Unlock()
	return errors.Join(err, c.changeProcess(m, 1, 0), os.RemoveAll(m.DataDir))
}

// rejoin adds an empty member at the addresses of a removed one: first as a learner, then as a voter.
func (c *cluster) rejoin(m *member) error {
	defer m.isReplaced.Store(false)
	err := c.reconfigure(m, func(ctx context.Context, api *clientv3.Client, listed *pb.Member) (err error) {
		if listed == nil {
			_, err = api.MemberAddAsLearner(ctx, []string{m.PeerURL()})
		}
		return err
	})
	if err := errors.Join(err, c.changeProcess(m, -1, 0)); err != nil {
		return err
	}
	return c.reconfigure(m, func(ctx context.Context, api *clientv3.Client, listed *pb.Member) (err error) {
		// A new member exits if it reaches no other one. A service manager would start it again.
		if !m.process.Load().Running() {
			return errors.Join(errors.New("the new member has exited"), c.changeProcess(m, 1, 0), c.changeProcess(m, -1, 0))
		}
		if listed == nil {
			return errors.New("the learner is not listed")
		}
		if listed.IsLearner {
			_, err = api.MemberPromote(ctx, listed.ID)
		}
		return err
	})
}

// reconfigure retries a change at the other members in turn. An attempt that has timed out may have taken
// effect, so each gets the member's current entry, or nil.
func (c *cluster) reconfigure(m *member, change func(context.Context, *clientv3.Client, *pb.Member) error) error {
	others := slices.DeleteFunc(slices.Clone(c.members), func(other *member) bool { return other == m })
	attempts := 0
	return retry(func(ctx context.Context) error {
		attempts++
		api := others[attempts%len(others)].probe
		list, err := api.MemberList(ctx)
		if err != nil {
			return err
		}
		for _, listed := range list.Members {
			if slices.Contains(listed.PeerURLs, m.PeerURL()) {
				return change(ctx, api, listed)
			}
		}
		return change(ctx, api, nil)
	})
}
