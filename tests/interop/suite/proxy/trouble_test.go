package proxy

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"mainstay.dev/tests/interop/suite/harness"
)

var kinds = []string{"gateway", "grpc-proxy"}

// eachServer runs a test in parallel with members of etcd and of the target, behind the target's proxies.
func eachServer(t *testing.T, test func(t *testing.T, ctx context.Context, server, proxy harness.Binary)) {
	t.Parallel()
	target := harness.MustTarget(t)
	if !target.IsMainstay() {
		t.Skip("skipped: etcd's proxies do not check their members")
	}
	// These tests only wait for timers, so they ignore the limit of parallel tests.
	var all sync.WaitGroup
	defer all.Wait()
	for _, server := range []harness.Binary{harness.MustEtcd(t, "3.7"), target} {
		all.Go(func() {
			t.Run(server.Label, func(t *testing.T) { test(t, harness.Context(t, 2*limit), server, target) })
		})
	}
}

// settles retries a call until it succeeds many times in a row, enough for each endpoint to get several
// calls.
func settles(t *testing.T, ctx context.Context, what string, call func(context.Context) error) {
	t.Helper()
	for successes := 0; successes < 8; successes++ {
		short, cancel := context.WithTimeout(ctx, 2*time.Second)
		err := call(short)
		cancel()
		if err != nil && ctx.Err() != nil {
			t.Fatalf("%s: %v", what, err)
		}
		if err != nil {
			successes = -1
			time.Sleep(20 * time.Millisecond)
		}
	}
}

func put(c pb.KVClient) func(context.Context) error {
	return func(ctx context.Context) error {
		_, err := c.Put(ctx, &pb.PutRequest{Key: []byte("k")})
		return err
	}
}

// followerAndLeader returns a follower, and an --endpoints flag that lists this follower and the
// leader.
func followerAndLeader(t *testing.T, ctx context.Context, c *harness.Cluster) (*harness.Server, string) {
	leader := of(c.Leader(ctx)).must(t)
	follower := c.Members[(leader+1)%len(c.Members)]
	return follower, "--endpoints=" + follower.Addr + "," + c.Members[leader].Addr
}

// TestFrozenMember checks that calls and open watches move away from a frozen member.
func TestFrozenMember(t *testing.T) {
	eachServer(t, func(t *testing.T, ctx context.Context, server, proxy harness.Binary) {
		follower, endpoints := followerAndLeader(t, ctx, harness.StartCluster(t, nil, server, server, server))
		var clients []*clientv3.Client
		var watches []clientv3.WatchChan
		for _, kind := range kinds {
			addr := start(t, proxy, kind, endpoints)
			// The gRPC proxy opens a stream for each of these contexts, and the gateway opens a connection
			// for each client. Both use the endpoints in turn.
			for _, ctx := range []context.Context{ctx, clientv3.WithRequireLeader(ctx)} {
				c := dial(t, addr)
				watch := c.Watch(ctx, "last", clientv3.WithCreatedNotify())
				<-watch
				clients, watches = append(clients, c), append(watches, watch)
			}
		}
		succeed(t, follower.Pause())
		for i, c := range clients {
			settles(t, ctx, fmt.Sprint("client ", i), put(pb.NewKVClient(c.ActiveConnection())))
		}
		of(clients[0].Put(ctx, "last", "v")).must(t)
		for i, watch := range watches {
			if reply := <-watch; len(reply.Events) != 1 {
				t.Errorf("watch %d has not moved: %v", i, reply.Err())
			}
		}
	})
}

// TestFrozenMemberWithClientCertificates uses members that require client certificates, and therefore
// refuse the gateway's own connections.
func TestFrozenMemberWithClientCertificates(t *testing.T) {
	eachServer(t, func(t *testing.T, ctx context.Context, server, proxy harness.Binary) {
		certs := of(harness.NewTLS(t.TempDir(), "member")).must(t)
		frozen, other := harness.Start(t, server, harness.Options{TLS: certs, Metrics: true}), harness.Start(t, server, harness.Options{TLS: certs, Metrics: true})
		c := of(harness.Dial(start(t, proxy, "gateway", "--endpoints="+frozen.Addr+","+other.Addr), certs.Dial())).must(t)
		defer c.Close()
		// The client may be connected to either member, so both are frozen in turn.
		for _, s := range []*harness.Server{other, frozen} {
			settles(t, ctx, "before", put(c.KV))
			succeed(t, s.Pause())
			settles(t, ctx, "after", put(c.KV))
			succeed(t, s.Resume())
		}
	})
}

// TestMemberWithoutLeader uses members of two clusters as endpoints, so that one endpoint can lose its
// quorum while the other keeps working.
func TestMemberWithoutLeader(t *testing.T) {
	eachServer(t, func(t *testing.T, ctx context.Context, server, proxy harness.Binary) {
		pair, single := harness.StartCluster(t, nil, server, server), harness.Start(t, server, harness.Options{})
		var clients []pb.KVClient
		for _, kind := range kinds {
			addr := start(t, proxy, kind, "--endpoints="+pair.Members[0].Addr+","+single.Addr)
			for range 2 {
				c := pb.NewKVClient(dial(t, addr).ActiveConnection())
				settles(t, ctx, kind, put(c))
				clients = append(clients, c)
			}
		}
		pair.Members[1].Kill()
		for i, c := range clients {
			settles(t, ctx, fmt.Sprint("client ", i), put(c))
		}
		// When no member is healthy, the proxies still forward calls to the members that are running.
		single.Kill()
		for i, c := range clients {
			settles(t, ctx, fmt.Sprint("serializable read ", i), func(ctx context.Context) error {
				// Use a new key each time, so that the gRPC proxy cannot answer from its cache.
				_, err := c.Range(ctx, &pb.RangeRequest{Key: fmt.Append(nil, time.Now().UnixNano()), Serializable: true})
				return err
			})
		}
		// The last client is connected to the gRPC proxy.
		if err := put(clients[len(clients)-1])(clientv3.WithRequireLeader(ctx)); rpctypes.Error(err) != rpctypes.ErrNoLeader {
			t.Errorf("a write without a leader: %v", err)
		}
	})
}
