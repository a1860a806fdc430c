package costly

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"mainstay.dev/tests/interop/starter"
	"mainstay.dev/tests/interop/suite/harness"
)

func succeeded[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// TestMemorySettles has SETTLING_ROUNDS times 200 users come and go, each with a connection, logins, leases and a watch.
// The member's own memory in the last quarter must be that of the second. Its cache of passwords grows until round 82.
func TestMemorySettles(t *testing.T) {
	rounds, err := strconv.Atoi(os.Getenv("SETTLING_ROUNDS"))
	if err != nil {
		t.Skip("skipped: SETTLING_ROUNDS is not set")
	}
	s := harness.Start(t, harness.MustTarget(t), harness.Options{Args: []string{"--auth-token-ttl=2"}})
	ctx, root := harness.Context(t, time.Hour), s.Client(t)
	succeeded(root.Auth.UserAdd(ctx, &pb.AuthUserAddRequest{Name: "root", Password: "secret"}))
	succeeded(root.Auth.UserGrantRole(ctx, &pb.AuthUserGrantRoleRequest{User: "root", Role: "root"}))
	succeeded(root.Auth.AuthEnable(ctx, &pb.AuthEnableRequest{}))
	login := func(client *harness.Client, name string) string {
		return succeeded(client.Auth.Authenticate(ctx, &pb.AuthenticateRequest{Name: name, Password: "secret"})).Token
	}
	var sizes []int
	for round := range rounds {
		for index := range 200 {
			name := fmt.Sprint("user-", round, "-", index)
			asRoot, key := harness.WithToken(ctx, login(root, "root")), []byte(name)
			succeeded(root.Auth.RoleAdd(asRoot, &pb.AuthRoleAddRequest{Name: name}))
			succeeded(root.Auth.RoleGrantPermission(asRoot, &pb.AuthRoleGrantPermissionRequest{Name: name, Perm: &authpb.Permission{PermType: authpb.Permission_READWRITE, Key: key}}))
			succeeded(root.Auth.UserAdd(asRoot, &pb.AuthUserAddRequest{Name: name, Password: "secret"}))
			succeeded(root.Auth.UserGrantRole(asRoot, &pb.AuthUserGrantRoleRequest{User: name, Role: name}))
			client := succeeded(s.Dial())
			asUser := harness.WithToken(ctx, login(client, name))
			// It ends with the connection, so an error here does not matter.
			_ = succeeded(client.Watch.Watch(asUser)).Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{Key: key}}})
			var revision int64
			for range 3 {
				lease := succeeded(client.Lease.LeaseGrant(asUser, &pb.LeaseGrantRequest{TTL: 2}))
				revision = succeeded(client.KV.Put(asUser, &pb.PutRequest{Key: key, Lease: lease.ID})).Header.Revision
			}
			client.Close()
			succeeded(root.Auth.UserDelete(asRoot, &pb.AuthUserDeleteRequest{Name: name}))
			succeeded(root.Auth.RoleDelete(asRoot, &pb.AuthRoleDeleteRequest{Role: name}))
			if index == 0 {
				succeeded(root.KV.Compact(asRoot, &pb.CompactionRequest{Revision: revision}))
			}
		}
		sizes = append(sizes, succeeded(starter.Anonymous(s.Pid())))
	}
	second, last := slices.Max(sizes[rounds/4:rounds/2]), slices.Max(sizes[rounds*3/4:])
	t.Logf("peak of the second quarter %d, of the last %d; all: %v", second, last, sizes)
	if last > second*11/10 {
		t.Error("the memory has grown by more than a tenth")
	}
}
