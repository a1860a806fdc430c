package moving

import (
	"context"
	"fmt"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"mainstay.dev/tests/interop/starter"
	"mainstay.dev/tests/interop/suite/harness"
)

// limit is the longest wait for anything.
const limit = 3 * time.Minute

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// ok is for calls whose failure ends the test: ok(call())(t).
func ok[T any](value T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		must(t, err)
		return value
	}
}

func await(t *testing.T, what string, holds func() bool) {
	t.Helper()
	starter.Until(t, limit, what, holds)
}

func command(t *testing.T, args ...string) *exec.Cmd {
	t.Helper()
	target := harness.MustTarget(t)
	if !target.IsMainstay() {
		t.Skip("skipped: the target is no mainstay")
	}
	return exec.CommandContext(harness.Context(t, 5*limit), target.Path, args...)
}

// expect runs a command of mainstay, and checks its exit code and a part of its output.
func expect(t *testing.T, code int, text string, args ...string) {
	t.Helper()
	cmd := command(t, args...)
	out, _ := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() != code || !strings.Contains(string(out), text) {
		t.Fatalf("%q: expected %d and %q, got %d and\n%s", args, code, text, cmd.ProcessState.ExitCode(), out)
	}
}

func put(t *testing.T, c *harness.Client, key, value string) int64 {
	t.Helper()
	return ok(c.KV.Put(t.Context(), &pb.PutRequest{Key: []byte(key), Value: []byte(value)}))(t).Header.Revision
}

func members(t *testing.T, c *harness.Client) []*pb.Member {
	t.Helper()
	return ok(c.Cluster.MemberList(t.Context(), &pb.MemberListRequest{Linearizable: true}))(t).Members
}

// enableUsers adds root with the password "secret".
func enableUsers(t *testing.T, c *harness.Client) {
	t.Helper()
	ok(c.Auth.UserAdd(t.Context(), &pb.AuthUserAddRequest{Name: "root", Password: "secret"}))(t)
	ok(c.Auth.UserGrantRole(t.Context(), &pb.AuthUserGrantRoleRequest{User: "root", Role: "root"}))(t)
	ok(c.Auth.AuthEnable(t.Context(), &pb.AuthEnableRequest{}))(t)
}

// repeat makes a request again and again until it is stopped. Each failure fails the test.
func repeat(t *testing.T, request func(n int) error) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		for n := 0; ctx.Err() == nil; n++ {
			if err := request(n); err != nil && t.Context().Err() == nil {
				t.Error("a request has failed:", err)
				return
			}
			time.Sleep(50 * time.Millisecond)
		}
	})
	stop = func() { cancel(); running.Wait() }
	t.Cleanup(stop)
	return stop
}

// write keeps putting and deleting a few keys.
func write(t *testing.T, c *harness.Client) (stop func()) {
	return repeat(t, func(n int) (err error) {
		key := fmt.Append(nil, "load/", n%7)
		if n%3 == 2 {
			_, err = c.KV.DeleteRange(t.Context(), &pb.DeleteRangeRequest{Key: key})
		} else {
			_, err = c.KV.Put(t.Context(), &pb.PutRequest{Key: key, Value: fmt.Append(nil, n)})
		}
		return err
	})
}

// alone starts a cluster of one. Unlike a server of harness.Start, it advertises its own peer port.
func alone(t *testing.T, bin harness.Binary, flags ...string) *harness.Server {
	t.Helper()
	return harness.StartCluster(t, flags, bin).Members[0]
}
