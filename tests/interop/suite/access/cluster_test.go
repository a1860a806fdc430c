// Package access tests that access which was taken away ends, and that a user is not a member.
package access

import (
	"context"
	"os/exec"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"mainstay.dev/tests/interop/starter"
	"mainstay.dev/tests/interop/suite/harness"
)

// limit is the maximum duration of each wait.
const limit = time.Minute

const password = "secret"

type cluster struct {
	*testing.T
	*harness.Cluster
}

// result is the result of a call.
type result[T any] struct {
	got T
	err error
}

func of[T any](got T, err error) result[T] { return result[T]{got, err} }

func (r result[T]) must(t testing.TB) T {
	t.Helper()
	if r.err != nil {
		t.Fatal(r.err)
	}
	return r.got
}

// eventually repeats a check until it succeeds.
func (c cluster) eventually(what string, check func(ctx context.Context) error) {
	c.Helper()
	starter.Eventually(c, limit, what, func() error {
		ctx, cancel := context.WithTimeout(c.Context(), 10*time.Second)
		defer cancel()
		return check(ctx)
	})
}

// addRoot adds the user that authentication needs.
func (c cluster) addRoot() {
	c.Helper()
	auth := c.Members[0].Client(c.T).Auth
	of(auth.UserAdd(c.Context(), &pb.AuthUserAddRequest{Name: "root", Password: password})).must(c)
	of(auth.UserGrantRole(c.Context(), &pb.AuthUserGrantRoleRequest{User: "root", Role: "root"})).must(c)
}

func (c cluster) enableAuth() {
	c.Helper()
	of(c.Members[0].Client(c.T).Auth.AuthEnable(c.Context(), &pb.AuthEnableRequest{})).must(c)
}

// logIn returns a token. The member has then applied all earlier entries.
func (c cluster) logIn(at *harness.Client, user string) (token string) {
	c.Helper()
	c.eventually("the login of "+user, func(ctx context.Context) error {
		// A login ignores the token that comes with it.
		reply, err := at.Auth.Authenticate(harness.WithToken(ctx, "revoked.1"), &pb.AuthenticateRequest{Name: user, Password: password})
		token = reply.GetToken()
		return err
	})
	return token
}

// proxy starts a gRPC proxy in front of one member, and returns its address.
func (c cluster) proxy(member *harness.Server) string {
	c.Helper()
	addr := starter.KeepAddress(c)
	cmd := exec.Command(member.Bin.Path, "grpc-proxy", "start", "--listen-addr="+addr, "--endpoints="+member.Addr)
	cmd.Dir = c.TempDir()
	if err := starter.Run(c, cmd).Await(c.Context(), limit, starter.Listens("tcp", addr)); err != nil {
		c.Fatal(err)
	}
	return addr
}
