package service

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"mainstay.dev/tests/interop/suite/harness"
)

// slowConn calls after with the number of bytes of each read.
type slowConn struct {
	net.Conn
	after func(int)
}

func (c slowConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.after(n)
	return n, err
}

func slowClient(t *testing.T, s *harness.Server, after func(int)) *harness.Client {
	c, err := harness.Dial(s.Addr, grpc.WithInitialWindowSize(64<<10), grpc.WithContextDialer(func(_ context.Context, addr string) (net.Conn, error) {
		conn, err := net.Dial("tcp", addr)
		return slowConn{conn, after}, err
	}))
	check(t, err)
	t.Cleanup(func() { _ = c.Close() })
	return c
}

func list(ctx context.Context, c *harness.Client, want int) <-chan error {
	done := make(chan error, 1)
	go func() {
		r, err := c.KV.Range(ctx, below("list/"))
		if err == nil && len(r.Kvs) != want {
			err = fmt.Errorf("%d keys, want %d", len(r.Kvs), want)
		}
		done <- err
	}()
	return done
}

func withQuota(t *testing.T, bin harness.Binary, mib int) *harness.Server {
	return harness.Start(t, bin, harness.Options{Args: []string{fmt.Sprint("--quota-backend-bytes=", mib<<20)}})
}

// More than the quota is written while a client does not read its list. It then gets all of it.
func TestStalledList(t *testing.T) {
	t.Parallel()
	harness.TargetAndReference(t, func(t *testing.T, bin harness.Binary) {
		s := withQuota(t, bin, 48)
		c := s.Client(t)
		fill(t, c, "list/", 10_000, 800)
		stalled := make(chan struct{})
		resumed, resume := context.WithCancel(t.Context())
		defer resume()
		stall := sync.OnceFunc(func() { close(stalled); <-resumed.Done() })
		read := 0
		done := list(t.Context(), slowClient(t, s, func(n int) {
			if read += n; read > 32<<10 {
				stall()
			}
		}), 10_000)
		select {
		case <-stalled:
		case err := <-done:
			t.Fatal("the list has ended early: ", err)
		}
		churn(t, c, 500, 100_000)
		status, err := c.Maintenance.Status(t.Context(), &pb.StatusRequest{})
		check(t, err)
		t.Logf("the file has %d MiB", status.DbSize>>20)
		resume()
		check(t, <-done)
	})
}

// The large rows alone take more than the minute after which a reader counts as gone.
func TestSteadyList(t *testing.T) {
	long(t)
	t.Parallel()
	s := withQuota(t, harness.MustTarget(t), 96)
	c := s.Client(t)
	for i := range 16 {
		put(t, c, fmt.Sprint("list/a", i), 1_000_000)
	}
	fill(t, c, "list/b", 20_000, 10)
	done := list(t.Context(), slowClient(t, s, func(n int) { time.Sleep(time.Duration(n) * time.Second / 230_000) }), 20_016)
	churn(t, c, 1500, 100_000)
	check(t, <-done)
}

// Each snapshot holds other pages, and together they would fill the database.
func TestStalledSnapshotsGiveWay(t *testing.T) {
	t.Parallel()
	s := withQuota(t, mainstay(t), 32)
	c := s.Client(t)
	var streams []pb.Maintenance_SnapshotClient
	for range 10 {
		churn(t, c, 24, 150_000)
		stream, err := slowClient(t, s, func(int) {}).Maintenance.Snapshot(t.Context(), &pb.SnapshotRequest{})
		check(t, err)
		_, err = stream.Recv()
		check(t, err)
		streams = append(streams, stream)
		churn(t, c, 25, 10)
	}
	var err error
	for err == nil {
		_, err = streams[0].Recv()
	}
	if !strings.Contains(err.Error(), "writes needed the space") {
		t.Fatal(err)
	}
}

// Under the alarm no write needs the space, so a compaction leaves a snapshot alone. A defragmentation does not.
func TestSnapshotOfFullDatabase(t *testing.T) {
	t.Parallel()
	for _, defragments := range []bool{false, true} {
		s := withQuota(t, mainstay(t), 16)
		c := s.Client(t)
		var revision int64
		for {
			r, err := c.KV.Put(t.Context(), &pb.PutRequest{Key: []byte("busy"), Value: make([]byte, 500_000)})
			if err != nil {
				break
			}
			revision = r.Header.Revision
		}
		awaitPage(t, s, "/health", "NOSPACE")
		stream, err := slowClient(t, s, func(int) {}).Maintenance.Snapshot(t.Context(), &pb.SnapshotRequest{})
		check(t, err)
		_, err = stream.Recv()
		check(t, err)
		_, err = c.KV.Compact(t.Context(), &pb.CompactionRequest{Revision: revision - 1, Physical: true})
		check(t, err)
		if defragments {
			_, err = c.Maintenance.Defragment(t.Context(), &pb.DefragmentRequest{})
		} else {
			// The next commit finds out what the snapshot holds.
			_, err = c.KV.Compact(t.Context(), &pb.CompactionRequest{Revision: revision, Physical: true})
		}
		check(t, err)
		for err == nil {
			_, err = stream.Recv()
		}
		if errors.Is(err, io.EOF) == defragments {
			t.Fatalf("with a defragmentation: %v; the snapshot ends with %v", defragments, err)
		}
	}
}
