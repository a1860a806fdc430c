package access

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.uber.org/zap"
	"google.golang.org/protobuf/proto"

	"mainstay.dev/tests/interop/suite/harness"
)

var (
	seedFlag     = flag.Uint64("seed", 1, "seed of the episodes")
	episodesFlag = flag.Int("episodes", 12, "number of revocations for each kind of credentials")
)

// need is what a call needs to succeed.
type need int

const (
	// A user that has lost its permissions may still make these calls.
	credentials need = iota
	permission
	roleRoot
	// The call may succeed at a member that is behind, with data from before the revocation.
	nothingLater
)

// revocation takes access away from ann.
type revocation struct {
	name string
	// endsTokens and endsCertificate tell which credentials of ann are of no use afterwards.
	endsTokens, endsCertificate bool
	run                         func(e *episode)
}

var revocations = []revocation{
	{"user delete", true, true, (*episode).deleteUser},
	{"user passwd", true, false, func(e *episode) {
		of(e.root.Auth.UserChangePassword(e.asRoot(), &pb.AuthUserChangePasswordRequest{Name: "ann", Password: "other"})).must(e)
	}},
	{"user delete and add", true, false, func(e *episode) { e.deleteUser(); e.addUser("other") }},
	{"user revoke-role", false, false, func(e *episode) {
		of(e.root.Auth.UserRevokeRole(e.asRoot(), &pb.AuthUserRevokeRoleRequest{Name: "ann", Role: e.role})).must(e)
	}},
	{"role delete", false, false, func(e *episode) {
		of(e.root.Auth.RoleDelete(e.asRoot(), &pb.AuthRoleDeleteRequest{Role: e.role})).must(e)
	}},
	{"role revoke-permission", false, false, func(e *episode) {
		of(e.root.Auth.RoleRevokePermission(e.asRoot(), &pb.AuthRoleRevokePermissionRequest{Role: e.role, Key: e.key, RangeEnd: e.end})).must(e)
	}},
}

// episode is the life of the user ann, from her first call until after a revocation.
type episode struct {
	cluster
	// root calls at one member, and ann at another.
	root      *harness.Client
	member    *harness.Server
	transport transport
	token     string
	role      string
	// ann may use the keys from key to end, and key is also the leader of an election.
	election, key, end []byte
	// ids is the last number that was used for a lease or a name.
	ids *int64
}

// TestRevocations draws revocations, and checks one rule: once a revocation is acknowledged, no open
// stream, token or certificate of that user reads a later write, or changes anything.
func TestRevocations(t *testing.T) {
	secret := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secret, []byte("a key that only this test uses.."), 0o600); err != nil {
		t.Fatal(err)
	}
	for number, kind := range []string{"simple", "signed", "certificate"} {
		t.Run(kind, func(t *testing.T) {
			target := harness.MustTarget(t)
			// An election would fail root's calls.
			args := []string{"--election-timeout=2000"}
			var certs *harness.TLS
			switch kind {
			case "signed":
				args = append(args, "--auth-token=jwt,sign-method=HS256,ttl=1h,priv-key="+secret)
			case "certificate":
				certs = of(harness.NewTLS(t.TempDir(), "ann")).must(t)
			}
			c := cluster{t, harness.StartSecuredCluster(t, certs, args, target, target, target)}
			c.addRoot()
			c.enableAuth()
			leader := c.leader()
			root, member := c.Members[leader].Client(t), c.Members[(leader+1)%3]
			transports := map[string]transport{"gRPC": overGRPC(member.Client(t).Conn)}
			names := []string{"gRPC"}
			if certs == nil {
				proxy := of(harness.Dial(c.proxy(member))).must(t)
				defer proxy.Close()
				transports["gateway"], transports["proxy"] = overGateway(member.Addr), overGRPC(proxy.Conn)
				names = append(names, "gateway", "proxy")
			}
			possible := slices.DeleteFunc(slices.Clone(revocations), func(r revocation) bool {
				return certs != nil && r.endsTokens && !r.endsCertificate
			})
			rng := rand.New(rand.NewPCG(*seedFlag, uint64(number)))
			var ids int64
			for n := range *episodesFlag {
				r, via, isBehind := possible[n%len(possible)], names[rng.IntN(len(names))], rng.IntN(2) == 0
				e := episode{root: root, member: member, transport: transports[via], role: fmt.Sprint("role", n), ids: &ids}
				// The role root can neither be deleted nor lose a permission.
				if r.name[:4] == "user" && rng.IntN(3) > 0 {
					e.role = "root"
				}
				e.election, e.key, e.end = fmt.Append(nil, "e", n), fmt.Append(nil, "e", n, "/"), fmt.Append(nil, "e", n, "0")
				t.Run(fmt.Sprintf("%s,%s,%s,behind=%t", r.name, e.role, via, isBehind), func(t *testing.T) {
					e.cluster = cluster{t, c.Cluster}
					e.run(r, certs == nil, isBehind)
				})
			}
		})
	}
}

func (c cluster) leader() int {
	c.UseLogin(harness.Login{User: "root", Password: password})
	defer c.UseLogin(harness.Login{})
	return of(c.Leader(harness.Context(c, limit))).must(c)
}

func (e *episode) asRoot() context.Context {
	return harness.WithToken(harness.Context(e, limit), e.logIn(e.root, "root"))
}

func (e *episode) addUser(password string) {
	of(e.root.Auth.UserAdd(e.asRoot(), &pb.AuthUserAddRequest{Name: "ann", Password: password})).must(e)
	of(e.root.Auth.UserGrantRole(e.asRoot(), &pb.AuthUserGrantRoleRequest{User: "ann", Role: e.role})).must(e)
}

func (e *episode) deleteUser() {
	of(e.root.Auth.UserDelete(e.asRoot(), &pb.AuthUserDeleteRequest{Name: "ann"})).must(e)
}

func (e *episode) put(value []byte) int64 {
	return of(e.root.KV.Put(e.asRoot(), &pb.PutRequest{Key: e.key, Value: value})).must(e).Header.Revision
}

func (e *episode) nextID() int64 { *e.ids++; return *e.ids }

// calls returns calls that all succeed in this order while ann has her access.
func (e *episode) calls() []call {
	lease, name := e.nextID(), func(kind string) string { return fmt.Sprint(kind, e.nextID()) }
	own := func(suffix string) []byte { return append(slices.Clone(e.key), suffix...) }
	of(e.root.Lease.LeaseGrant(e.asRoot(), &pb.LeaseGrantRequest{ID: lease, TTL: 3600})).must(e)
	of(e.root.KV.Put(e.asRoot(), &pb.PutRequest{Key: own("leased"), Lease: lease})).must(e)
	revision := of(e.root.KV.Put(e.asRoot(), &pb.PutRequest{Key: own("kept")})).must(e).Header.Revision
	put := &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: own("txn")}}}
	all := []call{
		{pb.KV_Range_FullMethodName, "kv/range", &pb.RangeRequest{Key: e.key}, &pb.RangeResponse{}, permission},
		{pb.KV_Range_FullMethodName, "kv/range", &pb.RangeRequest{Key: e.key, Serializable: true}, &pb.RangeResponse{}, nothingLater},
		{pb.KV_Put_FullMethodName, "kv/put", &pb.PutRequest{Key: own("put")}, &pb.PutResponse{}, permission},
		{pb.KV_Txn_FullMethodName, "kv/txn", &pb.TxnRequest{Success: []*pb.RequestOp{put}}, &pb.TxnResponse{}, permission},
		{pb.KV_DeleteRange_FullMethodName, "kv/deleterange", &pb.DeleteRangeRequest{Key: own("kept")}, &pb.DeleteRangeResponse{}, permission},
		{pb.Lease_LeaseRevoke_FullMethodName, "lease/revoke", &pb.LeaseRevokeRequest{ID: lease}, &pb.LeaseRevokeResponse{}, permission},
		{pb.Lease_LeaseGrant_FullMethodName, "lease/grant", &pb.LeaseGrantRequest{ID: e.nextID(), TTL: 3600}, &pb.LeaseGrantResponse{}, credentials},
	}
	if e.role != "root" {
		return all
	}
	return append(all,
		call{pb.Maintenance_Snapshot_FullMethodName, "maintenance/snapshot", &pb.SnapshotRequest{}, &pb.SnapshotResponse{}, roleRoot},
		call{pb.Maintenance_Hash_FullMethodName, "maintenance/hash", &pb.HashRequest{}, &pb.HashResponse{}, roleRoot},
		call{pb.Maintenance_HashKV_FullMethodName, "maintenance/hashkv", &pb.HashKVRequest{}, &pb.HashKVResponse{}, roleRoot},
		call{pb.Maintenance_Defragment_FullMethodName, "maintenance/defragment", &pb.DefragmentRequest{}, &pb.DefragmentResponse{}, roleRoot},
		call{pb.KV_Compact_FullMethodName, "kv/compaction", &pb.CompactionRequest{Revision: revision}, &pb.CompactionResponse{}, roleRoot},
		call{pb.Maintenance_Alarm_FullMethodName, "maintenance/alarm", &pb.AlarmRequest{Action: pb.AlarmRequest_DEACTIVATE}, &pb.AlarmResponse{}, roleRoot},
		call{pb.Cluster_MemberUpdate_FullMethodName, "cluster/member/update", e.sameURLs(), &pb.MemberUpdateResponse{}, roleRoot},
		call{pb.Auth_UserAdd_FullMethodName, "auth/user/add", &pb.AuthUserAddRequest{Name: name("user"), Password: password}, &pb.AuthUserAddResponse{}, roleRoot},
		call{pb.Auth_UserChangePassword_FullMethodName, "auth/user/changepw", &pb.AuthUserChangePasswordRequest{Name: "ann", Password: password}, &pb.AuthUserChangePasswordResponse{}, roleRoot},
	)
}

// sameURLs is a change of membership that does no harm.
func (e *episode) sameURLs() *pb.MemberUpdateRequest {
	first := of(e.root.Cluster.MemberList(e.asRoot(), &pb.MemberListRequest{})).must(e).Members[0]
	return &pb.MemberUpdateRequest{ID: first.ID, PeerURLs: first.PeerURLs}
}

// contents returns the keys, the number of leases, and the revision of users and roles.
func (e *episode) contents() string {
	ctx := e.asRoot()
	keys := of(e.root.KV.Range(ctx, &pb.RangeRequest{Key: e.key, RangeEnd: e.end})).must(e).Kvs
	leases := of(e.root.Lease.LeaseLeases(ctx, &pb.LeaseLeasesRequest{})).must(e).Leases
	return fmt.Sprint(keys, len(leases), of(e.root.Auth.AuthStatus(ctx, &pb.AuthStatusRequest{})).must(e).AuthRevision)
}

// shows reads replies until one has the value, or until the call or its watcher ends.
func shows(next replies, value []byte) (isShown bool, err error) {
	for {
		reply, err := next()
		if watch, ok := reply.(*pb.WatchResponse); err != nil || ok && watch.Canceled {
			return false, err
		}
		if encoded, _ := proto.Marshal(reply); bytes.Contains(encoded, value) {
			return true, nil
		}
	}
}

func (e *episode) run(r revocation, hasToken, isBehind bool) {
	ctx := harness.Context(e, limit)
	if e.role != "root" {
		of(e.root.Auth.RoleAdd(e.asRoot(), &pb.AuthRoleAddRequest{Name: e.role})).must(e)
		keys := &authpb.Permission{PermType: authpb.Permission_READWRITE, Key: e.key, RangeEnd: e.end}
		of(e.root.Auth.RoleGrantPermission(e.asRoot(), &pb.AuthRoleGrantPermissionRequest{Name: e.role, Perm: keys})).must(e)
	}
	e.addUser(password)
	// It may be deleted already.
	defer func() { _, _ = e.root.Auth.UserDelete(e.asRoot(), &pb.AuthUserDeleteRequest{Name: "ann"}) }()
	atMember := e.member.Client(e.T)
	logIn := func() {
		if token := e.logIn(atMember, "ann"); hasToken {
			e.token = token
		}
	}
	earlier, later := fmt.Append(nil, "earlier value ", e.nextID(), "."), fmt.Append(nil, "later value ", e.nextID(), ".")
	e.put(nil)
	rehearsal := e.calls()
	logIn()
	for _, c := range rehearsal {
		if _, err := e.transport(ctx, e.token, c)(); err != nil {
			e.Fatalf("%s before the revocation: %v", c.method, err)
		}
	}
	calls := e.calls()
	create := &pb.WatchCreateRequest{Key: e.key, StartRevision: e.put(earlier)}
	watch := &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}}
	streams := []call{
		{pb.Watch_Watch_FullMethodName, "watch", watch, &pb.WatchResponse{}, nothingLater},
		{v3electionpb.Election_Observe_FullMethodName, "election/observe", &v3electionpb.LeaderRequest{Name: e.election}, &v3electionpb.LeaderResponse{}, nothingLater},
	}
	logIn()
	var open []replies
	for _, c := range streams {
		open = append(open, e.transport(ctx, e.token, c))
		if isShown, err := shows(open[len(open)-1], earlier); !isShown {
			e.Fatalf("%s before the revocation: %v", c.method, err)
		}
	}

	if isBehind {
		of(0, e.member.Pause()).must(e)
		defer e.member.Resume()
	}
	r.run(e)
	e.put(later)
	before := e.contents()
	if isBehind {
		// The calls are then in its sockets, beside the entries.
		time.AfterFunc(50*time.Millisecond, func() { _ = e.member.Resume() })
	}

	var all sync.WaitGroup
	readsNothingLater := func(what string, next replies) {
		if isShown, _ := shows(next, later); isShown {
			e.Errorf("%s has read a later write", what)
		}
	}
	for i, next := range open {
		all.Go(func() { readsNothingLater("the open stream of "+streams[i].method, next) })
	}
	for _, c := range slices.Concat(calls, streams) {
		if c.needs == credentials && !r.endsTokens {
			continue
		}
		all.Go(func() {
			next := e.transport(ctx, e.token, c)
			if c.needs == nothingLater {
				readsNothingLater(c.method, next)
			} else if _, err := next(); err == nil {
				e.Errorf("%s has succeeded", c.method)
			}
		})
	}
	all.Wait()
	if ctx.Err() != nil {
		e.Fatal("a stream or a call has not ended")
	}
	if after := e.contents(); after != before {
		e.Errorf("the store has changed from\n%s to\n%s", before, after)
	}
}

// TestSnapshotOfASurvivor takes a snapshot as root from the last member, which no read barrier may prevent.
func TestSnapshotOfASurvivor(t *testing.T) {
	target := harness.MustTarget(t)
	c := cluster{t, harness.StartCluster(t, nil, target, target, target)}
	c.addRoot()
	c.enableAuth()
	survivor := c.Members[0].Client(t)
	ctx := harness.WithToken(harness.Context(t, limit), c.logIn(survivor, "root"))
	c.Members[1].Kill()
	c.Members[2].Kill()
	// A call that arrives before the member has noticed the loss times out.
	for ctx.Err() == nil {
		if _, err := of(survivor.Maintenance.Snapshot(ctx, &pb.SnapshotRequest{})).must(t).Recv(); err == nil {
			return
		}
	}
	t.Fatal("the survivor gives no snapshot")
}

// TestWatchesResume watches with etcd's client while authentication is enabled, and while the password
// is set again. Both end the stream, and neither may cost an event.
func TestWatchesResume(t *testing.T) {
	target := harness.MustTarget(t)
	c := cluster{t, harness.StartCluster(t, []string{"--election-timeout=2000"}, target, target, target)}
	c.addRoot()
	c.UseLogin(harness.Login{User: "root", Password: password})
	root, ctx := c.Members[0].Client(t), harness.Context(t, limit)
	var watches []clientv3.WatchChan
	for _, addr := range []string{c.Members[1].Addr, c.proxy(c.Members[2])} {
		client := of(clientv3.New(clientv3.Config{Endpoints: []string{addr}, Username: "root", Password: password, Logger: zap.NewNop()})).must(t)
		defer client.Close()
		watches = append(watches, client.Watch(ctx, "k", clientv3.WithRev(1)))
	}
	const puts = 20
	for round, change := range []func(){func() {}, c.enableAuth, func() {
		of(root.Auth.UserChangePassword(ctx, &pb.AuthUserChangePasswordRequest{Name: "root", Password: password})).must(t)
	}} {
		for n := range puts {
			if n == puts/2 {
				change()
			}
			of(root.KV.Put(ctx, &pb.PutRequest{Key: []byte("k")})).must(t)
		}
		for i, watch := range watches {
			for version := int64(round * puts); version < int64((round+1)*puts); {
				reply, ok := <-watch
				if !ok || reply.Err() != nil {
					t.Fatalf("watch %d has ended after version %d: %v", i, version, reply.Err())
				}
				for _, event := range reply.Events {
					if version++; event.Kv.Version != version {
						t.Fatalf("watch %d has version %d instead of %d", i, event.Kv.Version, version)
					}
				}
			}
		}
	}
}
