package cluster

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"mainstay.dev/tests/interop/suite/harness"
)

// fastLogins is the flag for the cheapest password hashes.
const fastLogins = "--bcrypt-cost=4"

// userPrefix contains the keys that the user may read and write.
const userPrefix = "service/"

// TestLogins logs in at each member of a mixed cluster, and uses the token at every member. It does
// so with simple tokens, with signed ones, and with a certificate. MAINSTAY_RELEASED adds an earlier
// release.
func TestLogins(t *testing.T) {
	t.Parallel()
	target := harness.MustTarget(t)
	others := []harness.Binary{harness.MustEtcd(t, "3.5"), harness.MustEtcd(t, "3.6"), harness.MustEtcd(t, "3.7")}
	if released := released(); released.Path != "" {
		others = append(others, released)
	}
	key := filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(key, []byte("a key that only this test uses.."), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, other := range others {
		t.Run(other.Label+"/simple", func(t *testing.T) {
			g := start(t, []string{fastLogins}, other, target)
			g.enableAuth()
			for leader := range g.Members {
				g.Lead(g.ctx, leader)
				g.tokensWorkEverywhere()
			}
		})
		t.Run(other.Label+"/signed", func(t *testing.T) {
			g := start(t, []string{fastLogins, "--auth-token=jwt,sign-method=HS256,ttl=1h,priv-key=" + key}, other, target)
			g.enableAuth()
			g.tokensWorkEverywhere()
		})
		t.Run(other.Label+"/certificate", func(t *testing.T) {
			certs, err := harness.NewTLS(t.TempDir(), "ann")
			if err != nil {
				t.Fatal(err)
			}
			g := groupOf(t, limit, harness.StartSecuredCluster(t, certs, []string{fastLogins}, other, target))
			g.addUsers()
			for _, s := range g.Members {
				g.actsAsUser(g.ctx, s.Client(t), "a certificate at "+s.Bin.Label)
			}
		})
	}
}

func released() harness.Binary {
	return harness.Binary{Label: "released", Path: os.Getenv("MAINSTAY_RELEASED"), Prefix: []string{"server"}}
}

// addUsers adds root and ann, whose password is "secret", and enables authentication.
func (g *group) addUsers() {
	g.Helper()
	auth := g.Members[0].Client(g.T).Auth
	must := func(_ any, err error) { g.must(err) }
	for _, name := range []string{"root", "ann"} {
		must(auth.UserAdd(g.ctx, &pb.AuthUserAddRequest{Name: name, Password: "secret"}))
		must(auth.RoleAdd(g.ctx, &pb.AuthRoleAddRequest{Name: name}))
		must(auth.UserGrantRole(g.ctx, &pb.AuthUserGrantRoleRequest{User: name, Role: name}))
	}
	permission := &authpb.Permission{PermType: authpb.Permission_READWRITE, Key: []byte(userPrefix), RangeEnd: []byte(userPrefix + "~")}
	must(auth.RoleGrantPermission(g.ctx, &pb.AuthRoleGrantPermissionRequest{Name: "ann", Perm: permission}))
	must(auth.AuthEnable(g.ctx, &pb.AuthEnableRequest{}))
	// A login waits until its member has applied all earlier entries.
	for _, s := range g.Members {
		must(s.Client(g.T).Auth.Authenticate(g.ctx, &pb.AuthenticateRequest{Name: "root", Password: "secret"}))
	}
}

// enableAuth is [group.addUsers], after which all clients of the group log in.
func (g *group) enableAuth() {
	g.Helper()
	g.addUsers()
	g.admin = harness.Login{User: "root", Password: "secret"}
	g.user = harness.Login{User: "ann", Password: "secret"}
	g.UseLogin(g.admin)
}

func (g *group) tokensWorkEverywhere() {
	g.Helper()
	for _, from := range g.Members {
		for _, at := range g.Members {
			g.tokenWorks(from, at)
		}
	}
}

// tokenWorks logs in at one member, and uses the token at another.
func (g *group) tokenWorks(from, at *harness.Server) {
	g.Helper()
	var token string
	issuer := from.Client(g.T)
	g.insist(func() error {
		login, err := issuer.Auth.Authenticate(g.ctx, &pb.AuthenticateRequest{Name: g.user.User, Password: g.user.Password})
		token = login.GetToken()
		return err
	})
	if !at.Bin.IsMainstay() {
		// etcd waits only for the entry before the login, and then refuses the token.
		g.caughtUp(at.Client(g.T))
	}
	// This client does not log in again.
	c, err := harness.Dial(at.Addr)
	g.must(err)
	defer c.Close()
	g.actsAsUser(harness.WithToken(g.ctx, token), c, fmt.Sprintf("a token of %s at %s", from.Bin.Label, at.Bin.Label))
}

// actsAsUser checks that a caller can watch and write the user's keys, and no others.
func (g *group) actsAsUser(ctx context.Context, c *harness.Client, who string) {
	g.Helper()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	key := []byte(userPrefix + "login")
	stream, err := c.Watch.Watch(ctx)
	g.must(err)
	g.must(stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{Key: key}}}))
	if created, err := stream.Recv(); err != nil || created.Canceled {
		g.Fatalf("%s cannot watch: %v, %v", who, created, err)
	}
	g.insist(func() error {
		_, err := c.KV.Put(ctx, &pb.PutRequest{Key: key})
		return err
	})
	if event, err := stream.Recv(); len(event.GetEvents()) == 0 {
		g.Fatalf("%s gets no event: %v, %v", who, event, err)
	}
	if _, err := c.KV.Range(ctx, &pb.RangeRequest{Key: []byte("other"), Serializable: true}); status.Code(err) != codes.PermissionDenied {
		g.Fatalf("%s reads another key: %v", who, err)
	}
}
