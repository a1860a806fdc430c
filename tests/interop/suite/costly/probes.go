package costly

import (
	"context"
	"errors"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"mainstay.dev/tests/interop/suite/harness"
)

// probePause is the time between two calls of a probe.
const probePause = 2 * time.Millisecond

// Waits contains the longest times that the probes have waited for an answer.
type Waits struct {
	Read, Renewal time.Duration
}

// Probe makes serializable reads and renews a lease while work runs. The client should have a connection of its own.
func Probe(ctx context.Context, client *harness.Client, lease int64, work func()) (Waits, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	renewals, err := client.Lease.LeaseKeepAlive(ctx)
	if err != nil {
		return Waits{}, err
	}
	read := func() error {
		_, err := client.KV.Range(ctx, &pb.RangeRequest{Key: []byte("mark"), Serializable: true})
		return err
	}
	renew := func() error {
		if err := renewals.Send(&pb.LeaseKeepAliveRequest{ID: lease}); err != nil {
			return err
		}
		reply, err := renewals.Recv()
		if err == nil && reply.TTL <= 0 {
			return errors.New("the lease has expired")
		}
		return err
	}
	var waits Waits
	var readErr, renewalErr error
	var group sync.WaitGroup
	done := make(chan struct{})
	group.Go(func() { waits.Read, readErr = longest(read, done) })
	group.Go(func() { waits.Renewal, renewalErr = longest(renew, done) })
	work()
	close(done)
	group.Wait()
	return waits, errors.Join(readErr, renewalErr)
}

// longest repeats a call until done is closed, and returns the longest time that it took.
func longest(call func() error, done <-chan struct{}) (most time.Duration, err error) {
	for {
		begun := time.Now()
		if err := call(); err != nil {
			return most, err
		}
		most = max(most, time.Since(begun))
		select {
		case <-done:
			return most, nil
		case <-time.After(probePause):
		}
	}
}
