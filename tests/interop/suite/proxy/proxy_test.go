package proxy

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"mainstay.dev/tests/interop/suite/harness"
)

// TestCalls checks that both proxies forward requests, results and errors.
func TestCalls(t *testing.T) {
	each(t, func(t *testing.T, ctx context.Context, w world) {
		for _, kind := range []string{"gateway", "grpc-proxy"} {
			c := dial(t, w.start(t, kind))
			of(c.Delete(ctx, "", clientv3.WithPrefix())).must(t)
			of(c.Put(ctx, "a", "1")).must(t)
			of(c.Put(ctx, "b", "2")).must(t)
			got := of(c.Get(ctx, "a", clientv3.WithFromKey(), clientv3.WithLimit(1))).must(t)
			if got.Count != 2 || !got.More || string(got.Kvs[0].Value) != "1" {
				t.Fatalf("%s: %v", kind, got)
			}
			// After a write through the same proxy, even serializable reads must return the new
			// value.
			for i := range 5 {
				want := fmt.Sprint(i)
				of(c.Put(ctx, "a", want)).must(t)
				if got := value(t, ctx, c, "a", clientv3.WithSerializable()); got != want {
					t.Fatalf("%s: a is %q after %q was put", kind, got, want)
				}
			}
			txn := of(c.Txn(ctx).If(clientv3.Compare(clientv3.Value("b"), "=", "2")).
				Then(clientv3.OpDelete("b", clientv3.WithPrevKV()), clientv3.OpPut("c", "3")).Commit()).must(t)
			if !txn.Succeeded || len(txn.Responses[0].GetResponseDeleteRange().PrevKvs) != 1 {
				t.Fatalf("%s: %v", kind, txn)
			}
			of(c.Compact(ctx, txn.Header.Revision)).must(t)
			_, err := c.Get(ctx, "a", clientv3.WithRev(1))
			if !errors.Is(err, rpctypes.ErrCompacted) {
				t.Fatalf("%s: a compacted revision gives %v", kind, err)
			}
			if _, err = c.Put(ctx, "", "x"); !errors.Is(err, rpctypes.ErrEmptyKey) {
				t.Fatalf("%s: an empty key gives %v", kind, err)
			}
			if s := of(c.Status(ctx, c.Endpoints()[0])).must(t); s.Leader == 0 || s.Version == "" {
				t.Fatalf("%s: %v", kind, s)
			}
		}
	})
}

// TestWatches opens watchers with different start revisions and filters, which the proxy combines
// where possible. Each must receive every event once, although the server is killed in between.
func TestWatches(t *testing.T) {
	each(t, func(t *testing.T, ctx context.Context, w world) {
		addr := w.start(t, "grpc-proxy")
		writer := dial(t, w.server.Addr)
		first := of(writer.Put(ctx, "k0", "0")).must(t).Header.Revision
		type watch struct {
			events clientv3.WatchChan
			want   []string
		}
		const rounds, puts = 3, 10
		var all []string
		for i := range rounds * puts {
			all = append(all, fmt.Sprint(i))
		}
		var watches []watch
		for range 5 {
			c := dial(t, addr)
			created := clientv3.WithCreatedNotify()
			now := c.Watch(ctx, "k", clientv3.WithPrefix(), created)
			<-now
			back := c.Watch(ctx, "k", clientv3.WithPrefix(), clientv3.WithRev(first), clientv3.WithPrevKV(), created)
			<-back
			none := c.Watch(ctx, "k", clientv3.WithPrefix(), clientv3.WithFilterPut(), created)
			<-none
			watches = append(watches, watch{now, all}, watch{back, append([]string{"0"}, all...)}, watch{none, []string{"end"}})
		}
		for i, v := range all {
			if i > 0 && i%puts == 0 {
				w.server.Kill()
				w.server = w.server.StartAgain(t)
				writer = dial(t, w.server.Addr)
			}
			of(writer.Put(ctx, "k"+v, v)).must(t)
		}
		of(writer.Delete(ctx, "k0")).must(t)
		for i, watch := range watches {
			for at := 0; at < len(watch.want); {
				r, ok := <-watch.events
				if !ok || r.Err() != nil {
					t.Fatalf("watch %d has ended after %d events: %v", i, at, r.Err())
				}
				for _, e := range r.Events {
					got := string(e.Kv.Value)
					if e.Type == clientv3.EventTypeDelete {
						got = "end"
					}
					if at >= len(watch.want) {
						break
					}
					if got != watch.want[at] {
						t.Fatalf("watch %d: event %d is %q, not %q", i, at, got, watch.want[at])
					}
					at++
				}
			}
		}
	})
}

// TestLeases checks that leases exist as long as they are renewed, and that their keys are deleted
// with them.
func TestLeases(t *testing.T) {
	each(t, func(t *testing.T, ctx context.Context, w world) {
		addr := w.start(t, "grpc-proxy")
		a, b := dial(t, addr), dial(t, addr)
		lease := of(a.Grant(ctx, 5)).must(t).ID
		of(a.Put(ctx, "leased", "v", clientv3.WithLease(lease))).must(t)
		for _, c := range []*clientv3.Client{a, b} {
			if r := of(c.KeepAliveOnce(ctx, lease)).must(t); r.TTL != 5 {
				t.Fatalf("renewed for %d s", r.TTL)
			}
		}
		left := of(b.TimeToLive(ctx, lease, clientv3.WithAttachedKeys())).must(t)
		if left.GrantedTTL != 5 || len(left.Keys) != 1 || string(left.Keys[0]) != "leased" {
			t.Fatalf("%v", left)
		}
		if got := value(t, ctx, b, "leased", clientv3.WithSerializable()); got != "v" {
			t.Fatalf("the key holds %q", got)
		}
		of(b.Revoke(ctx, lease)).must(t)
		if _, err := a.KeepAliveOnce(ctx, lease); !errors.Is(err, rpctypes.ErrLeaseNotFound) {
			t.Fatalf("a lease that is gone: %v", err)
		}
		if got := value(t, ctx, a, "leased"); got != "-" {
			t.Fatalf("the key of a lease that is gone holds %q", got)
		}
	})
}

// TestRecipes checks locks and elections of etcd's client library through the proxy.
func TestRecipes(t *testing.T) {
	each(t, func(t *testing.T, ctx context.Context, w world) {
		addr := w.start(t, "grpc-proxy")
		one := of(concurrency.NewSession(dial(t, addr), concurrency.WithTTL(20))).must(t)
		two := of(concurrency.NewSession(dial(t, addr), concurrency.WithTTL(20))).must(t)
		first, second := concurrency.NewMutex(one, "lock"), concurrency.NewMutex(two, "lock")
		succeed(t, first.Lock(ctx))
		if err := second.TryLock(ctx); !errors.Is(err, concurrency.ErrLocked) {
			t.Fatalf("a lock that is taken: %v", err)
		}
		locked := make(chan error, 1)
		go func() { locked <- second.Lock(ctx) }()
		succeed(t, first.Unlock(ctx))
		succeed(t, <-locked)
		election := concurrency.NewElection(one, "election")
		succeed(t, election.Campaign(ctx, "one"))
		leader := of(concurrency.NewElection(two, "election").Leader(ctx)).must(t)
		if string(leader.Kvs[0].Value) != "one" {
			t.Fatalf("%v leads", leader)
		}
		succeed(t, election.Resign(ctx))
	})
}

// TestNamespace checks that clients see only the keys under the namespace prefix, with that prefix
// stripped.
func TestNamespace(t *testing.T) {
	each(t, func(t *testing.T, ctx context.Context, w world) {
		inside, outside := dial(t, w.start(t, "grpc-proxy", "--namespace=ns/")), dial(t, w.server.Addr)
		events := inside.Watch(ctx, "", clientv3.WithPrefix(), clientv3.WithPrevKV(), clientv3.WithCreatedNotify())
		<-events
		of(outside.Put(ctx, "other", "x")).must(t)
		of(inside.Put(ctx, "k", "v")).must(t)
		if got := value(t, ctx, outside, "ns/k"); got != "v" {
			t.Fatalf("ns/k holds %q", got)
		}
		if e := (<-events).Events; len(e) != 1 || string(e[0].Kv.Key) != "k" {
			t.Fatalf("%v", e)
		}
		all := of(inside.Get(ctx, "", clientv3.WithPrefix())).must(t)
		if len(all.Kvs) != 1 || string(all.Kvs[0].Key) != "k" {
			t.Fatalf("%v", all.Kvs)
		}
		txn := of(inside.Txn(ctx).If(clientv3.Compare(clientv3.Version("k"), "=", 1)).
			Then(clientv3.OpGet("k"), clientv3.OpTxn(nil, []clientv3.Op{clientv3.OpDelete("k", clientv3.WithPrevKV())}, nil)).Commit()).must(t)
		inner := txn.Responses[1].GetResponseTxn().Responses[0].GetResponseDeleteRange()
		if !txn.Succeeded || string(txn.Responses[0].GetResponseRange().Kvs[0].Key) != "k" || string(inner.PrevKvs[0].Key) != "k" {
			t.Fatalf("%v", txn)
		}
		if got := value(t, ctx, outside, "other"); got != "x" {
			t.Fatalf("a key outside holds %q", got)
		}
		if _, err := inside.Get(ctx, ""); !errors.Is(err, rpctypes.ErrEmptyKey) {
			t.Fatalf("an empty key, though the prefix alone would be a key: %v", err)
		}
	})
}

// TestNamespaceOfLocks checks that the calls of locks and elections, whose names get no prefix, reach no other key.
func TestNamespaceOfLocks(t *testing.T) {
	eachServer(t, func(t *testing.T, ctx context.Context, server, proxy harness.Binary) {
		w := world{harness.Start(t, server, harness.Options{}), proxy}
		inside, outside := dial(t, w.start(t, "grpc-proxy", "--namespace=ns/")), dial(t, w.server.Addr)
		locks, elections := v3lockpb.NewLockClient(inside.ActiveConnection()), v3electionpb.NewElectionClient(inside.ActiveConnection())
		lease := int64(of(inside.Grant(ctx, 100)).must(t).ID)
		refused := func(_ any, err error) {
			t.Helper()
			if status.Code(err) != codes.PermissionDenied {
				t.Errorf("not refused: %v", err)
			}
		}
		// The second only looks like the key of a lock.
		name, others := []byte("other"), []string{"other/password", fmt.Sprintf("other/%x", lease)}
		for _, key := range others {
			rev := of(outside.Put(ctx, key, "secret")).must(t).Header.Revision
			leader := &v3electionpb.LeaderKey{Name: name, Key: []byte(key), Rev: rev, Lease: lease}
			refused(locks.Unlock(ctx, &v3lockpb.UnlockRequest{Key: leader.Key}))
			refused(elections.Resign(ctx, &v3electionpb.ResignRequest{Leader: leader}))
			refused(elections.Proclaim(ctx, &v3electionpb.ProclaimRequest{Leader: leader}))
		}
		refused(elections.Proclaim(ctx, &v3electionpb.ProclaimRequest{Leader: &v3electionpb.LeaderKey{Key: []byte("other/new"), Lease: lease}}))
		refused(locks.Lock(ctx, &v3lockpb.LockRequest{Name: name, Lease: lease}))
		refused(elections.Campaign(ctx, &v3electionpb.CampaignRequest{Name: name, Lease: lease}))
		refused(elections.Leader(ctx, &v3electionpb.LeaderRequest{Name: name}))
		refused(of(elections.Observe(ctx, &v3electionpb.LeaderRequest{Name: name})).must(t).Recv())
		kept := of(outside.Get(ctx, "other/", clientv3.WithPrefix())).must(t).Kvs
		if len(kept) != len(others) || string(kept[0].Value) != "secret" || string(kept[1].Value) != "secret" {
			t.Fatalf("the keys outside are now %v", kept)
		}

		name = []byte("own")
		held := of(locks.Lock(ctx, &v3lockpb.LockRequest{Name: name, Lease: lease})).must(t)
		of(locks.Unlock(ctx, &v3lockpb.UnlockRequest{Key: held.Key})).must(t)
		leader := of(elections.Campaign(ctx, &v3electionpb.CampaignRequest{Name: name})).must(t).Leader
		of(elections.Proclaim(ctx, &v3electionpb.ProclaimRequest{Leader: leader, Value: []byte("v")})).must(t)
		if got := of(elections.Leader(ctx, &v3electionpb.LeaderRequest{Name: name})).must(t).Kv; string(got.Value) != "v" {
			t.Fatalf("%v leads", got)
		}
		of(elections.Resign(ctx, &v3electionpb.ResignRequest{Leader: leader})).must(t)
	})
}

// TestUsers checks that each user has only their own permissions, even if the proxy combines
// watches of several users.
func TestUsers(t *testing.T) {
	each(t, func(t *testing.T, ctx context.Context, w world) {
		addr := w.start(t, "grpc-proxy")
		admin := dial(t, addr)
		of(admin.UserAdd(ctx, "root", "pw")).must(t)
		of(admin.UserGrantRole(ctx, "root", "root")).must(t)
		of(admin.RoleAdd(ctx, "reader")).must(t)
		of(admin.RoleGrantPermission(ctx, "reader", "open", "", clientv3.PermissionType(clientv3.PermRead))).must(t)
		of(admin.UserAdd(ctx, "bob", "pw")).must(t)
		of(admin.UserGrantRole(ctx, "bob", "reader")).must(t)
		of(admin.Put(ctx, "open", "1")).must(t)
		of(admin.Put(ctx, "secret", "1")).must(t)
		of(admin.AuthEnable(ctx)).must(t)
		root, bob := login(t, addr, "root", "pw"), login(t, addr, "bob", "pw")
		if value(t, ctx, root, "secret") != "1" || value(t, ctx, bob, "open") != "1" {
			t.Fatal("what is allowed is not given")
		}
		if _, err := bob.Get(ctx, "secret"); !errors.Is(err, rpctypes.ErrPermissionDenied) {
			t.Fatalf("bob reads a secret: %v", err)
		}
		if _, err := bob.Put(ctx, "open", "2"); !errors.Is(err, rpctypes.ErrPermissionDenied) {
			t.Fatalf("bob writes: %v", err)
		}
		events := root.Watch(ctx, "secret", clientv3.WithCreatedNotify())
		<-events
		if r, ok := <-bob.Watch(ctx, "secret"); ok && r.Err() == nil {
			t.Fatalf("bob watches a secret: %v", r)
		}
		of(root.Put(ctx, "secret", "2")).must(t)
		if e := (<-events).Events; len(e) != 1 || string(e[0].Kv.Value) != "2" {
			t.Fatalf("%v", e)
		}
	})
}

// TestLeasing checks that proxies answer reads of keys that they own, and release a key when a client
// of another proxy writes it. The test mixes etcd's proxies and ours.
func TestLeasing(t *testing.T) {
	etcd, target := harness.MustEtcd(t, "3.7"), harness.MustTarget(t)
	server := harness.Start(t, target, harness.Options{})
	ctx := harness.Context(t, limit)
	var proxies []*clientv3.Client
	for _, bin := range []harness.Binary{target, etcd, target} {
		proxies = append(proxies, dial(t, start(t, bin, "grpc-proxy", "--endpoints="+server.Addr, "--experimental-leasing-prefix=lease/")))
	}
	for i := range 6 {
		want := fmt.Sprint(i)
		of(proxies[i%3].Put(ctx, "k", want)).must(t)
		for at, p := range proxies {
			if got := value(t, ctx, p, "k"); got != want {
				t.Fatalf("proxy %d has %q after %q was put", at, got, want)
			}
		}
	}
	// The keys belong to other proxies, and the transaction is too large to include a condition for
	// each of them.
	for round := range 2 {
		var puts []clientv3.Op
		for i := range 100 {
			puts = append(puts, clientv3.OpPut(fmt.Sprintf("many%03d", i), fmt.Sprint(round)))
		}
		value(t, ctx, proxies[1], "many050")
		value(t, ctx, proxies[2], "many099")
		begun := clientv3.Compare(clientv3.Version("many000"), "=", round)
		if reply := of(proxies[0].Txn(ctx).If(begun).Then(puts...).Commit()).must(t); !reply.Succeeded || len(reply.Responses) != len(puts) {
			t.Fatalf("%v, %d responses", reply.Succeeded, len(reply.Responses))
		}
		for at, p := range proxies {
			if got := value(t, ctx, p, "many050"); got != fmt.Sprint(round) {
				t.Fatalf("proxy %d has %q after round %d", at, got, round)
			}
		}
	}
	// The server itself creates keys for locks.
	lease := of(proxies[0].Grant(ctx, 60)).must(t).ID
	lock := fmt.Sprintf("lock/%x", lease)
	if got := value(t, ctx, proxies[0], lock); got != "-" {
		t.Fatalf("%s holds %q", lock, got)
	}
	locks := v3lockpb.NewLockClient(proxies[0].ActiveConnection())
	of(locks.Lock(ctx, &v3lockpb.LockRequest{Name: []byte("lock"), Lease: int64(lease)})).must(t)
	if got := value(t, ctx, proxies[0], lock); got != "" {
		t.Fatalf("%s holds %q", lock, got)
	}
	// A proxy answers reads of the keys that it owns without asking the server.
	of(proxies[0].Put(ctx, "own", "v")).must(t)
	direct := dial(t, server.Addr)
	for value(t, ctx, direct, "lease/own") == "-" {
		if got := value(t, ctx, proxies[0], "own"); got != "v" {
			t.Fatalf("own holds %q", got)
		}
	}
	succeed(t, server.Pause())
	defer func() { _ = server.Resume() }()
	if got := value(t, ctx, proxies[0], "own"); got != "v" {
		t.Fatalf("own holds %q", got)
	}
}

// TestMembers checks that the member list contains all registered proxies.
func TestMembers(t *testing.T) {
	each(t, func(t *testing.T, ctx context.Context, w world) {
		flags := []string{"--resolver-prefix=proxies", "--resolver-ttl=20"}
		var clients []*clientv3.Client
		for _, name := range []string{"one:1", "two:2"} {
			clients = append(clients, dial(t, w.start(t, "grpc-proxy", append(flags, "--advertise-client-url="+name)...)))
		}
		for _, c := range clients {
			for {
				list := of(c.MemberList(ctx)).must(t)
				var urls []string
				for _, m := range list.Members {
					urls = append(urls, m.ClientURLs...)
				}
				if got := strings.Join(urls, ","); got == "one:1,two:2" || got == "two:2,one:1" {
					break
				}
				select {
				case <-ctx.Done():
					t.Fatalf("the members are %v", list.Members)
				case <-time.After(10 * time.Millisecond):
				}
			}
		}
	})
}
