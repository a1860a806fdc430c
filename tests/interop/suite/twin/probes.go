package twin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
)

const (
	// patience limits the time for which the judge retries a call of its own.
	patience = 40 * time.Second
	// attemptTimeout is the timeout of each attempt.
	attemptTimeout = time.Second
)

// eagerReconnects keeps gRPC's growing backoff out of the time until a member serves again.
var eagerReconnects = grpc.WithConnectParams(grpc.ConnectParams{
	MinConnectTimeout: 5 * time.Second,
	Backoff:           backoff.Config{BaseDelay: 200 * time.Millisecond, Multiplier: 1, MaxDelay: 200 * time.Millisecond},
})

// retry repeats an attempt until it succeeds. After [patience] it returns the last error.
func retry(attempt func(context.Context) error) error {
	for begun := time.Now(); ; time.Sleep(100 * time.Millisecond) {
		if err := within(attemptTimeout, attempt); err == nil || time.Since(begun) > patience {
			return err
		}
	}
}

func within(timeout time.Duration, call func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	return call(ctx)
}

// awaitService waits until each member has completed a write.
func (c *cluster) awaitService() error {
	failures := make([]error, len(c.members))
	var all sync.WaitGroup
	for i, m := range c.members {
		all.Go(func() {
			err := retry(func(ctx context.Context) error {
				_, err := m.probe.Put(ctx, "probe", "")
				return err
			})
			if err != nil {
				failures[i] = fmt.Errorf("%s does not serve: %w\n%s", m.Name, err, m.process.Load().LogTail(5))
			}
		})
	}
	all.Wait()
	return errors.Join(failures...)
}

func (m *member) status(ctx context.Context) (*pb.StatusResponse, error) {
	// The client's own method would open a new connection for each call.
	return pb.NewMaintenanceClient(m.probe.ActiveConnection()).Status(ctx, &pb.StatusRequest{})
}

// cast returns the members by role, and the term. The followers are in the order of their ids, on which
// the order of candidates may depend.
func (c *cluster) cast() (byRole []*member, term uint64, err error) {
	rank := map[*member]uint64{}
	err = retry(func(ctx context.Context) error {
		for _, m := range c.members {
			status, err := m.status(ctx)
			if err != nil {
				return err
			}
			if term, rank[m] = max(term, status.RaftTerm), status.Header.MemberId; status.Leader == rank[m] {
				rank[m] = 0
			}
		}
		byRole = slices.SortedFunc(slices.Values(c.members), func(a, b *member) int { return cmp.Compare(rank[a], rank[b]) })
		if rank[byRole[leader]] != 0 {
			return errors.New("there is no leader")
		}
		return nil
	})
	return byRole, term, err
}
