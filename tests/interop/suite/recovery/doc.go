// Package recovery tests the recovery of clusters: after the loss of most members, with members
// that add themselves, and with clients that must notice a restore.
package recovery

import (
	"bytes"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"mainstay.dev/tests/interop/starter"
	"mainstay.dev/tests/interop/suite/harness"
)

// limit is the maximum duration of each test.
const limit = 2 * time.Minute

// target returns the binary under test. It skips the test for etcd, which does not have Mainstay's
// commands.
func target(t testing.TB) harness.Binary {
	t.Helper()
	bin := harness.MustTarget(t)
	if !bin.IsMainstay() {
		t.Skip("skipped: it is about commands of mainstay")
	}
	return bin
}

// try runs a command of mainstay, and returns its standard output and standard error.
func try(t testing.TB, args ...string) (string, string, error) {
	t.Helper()
	cmd := exec.CommandContext(harness.Context(t, limit), target(t).Path, args...)
	var stdout, stderr bytes.Buffer
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	err := cmd.Run()
	return stdout.String(), stderr.String(), err
}

// mainstay runs a command that must succeed, and returns its output.
func mainstay(t testing.TB, args ...string) string {
	t.Helper()
	stdout, stderr, err := try(t, args...)
	if err != nil {
		t.Fatalf("mainstay %s: %v\n%s%s", strings.Join(args, " "), err, stdout, stderr)
	}
	return stdout
}

// refused runs a command that must fail with this reason.
func refused(t testing.TB, why string, args ...string) {
	t.Helper()
	stdout, stderr, err := try(t, args...)
	if err == nil || !strings.Contains(stderr, why) {
		t.Fatalf("mainstay %s: %v, without %q\n%s%s", strings.Join(args, " "), err, why, stdout, stderr)
	}
}

// process is a server that was started by a shell command.
type process struct{ *starter.Process }

// serve runs a shell command in a directory, with mainstay on the PATH. The process is killed when the
// test ends.
func serve(t testing.TB, dir, line string) *process {
	t.Helper()
	bin := t.TempDir()
	if err := os.Symlink(target(t).Path, filepath.Join(bin, "mainstay")); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command("sh", "-c", "exec "+line)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), "PATH="+bin+":"+os.Getenv("PATH"))
	return &process{starter.Run(t, cmd)}
}

// waitForLog waits until the log contains a text. The process may have exited since.
func (p *process) waitForLog(t testing.TB, text string) {
	t.Helper()
	until(t, text, func(context.Context) bool { return strings.Contains(p.Log(), text) })
}

// until repeats a check until it returns true.
func until(t testing.TB, what string, ask func(ctx context.Context) bool) {
	t.Helper()
	ctx := harness.Context(t, limit/2)
	for {
		once, cancel := context.WithTimeout(ctx, 2*time.Second)
		yes := ask(once)
		cancel()
		if yes {
			return
		}
		select {
		case <-ctx.Done():
			t.Fatalf("in vain waited for: %s", what)
		case <-time.After(20 * time.Millisecond):
		}
	}
}

// dial connects to an address. The connection is closed at the end of the test.
func dial(t testing.TB, addr string) *harness.Client {
	t.Helper()
	c, err := harness.Dial(addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// waitForMembers waits until the cluster has this number of members, all of which have started and are
// voters, and returns them.
func waitForMembers(t testing.TB, c *harness.Client, size int) []*pb.Member {
	t.Helper()
	var members []*pb.Member
	until(t, "a whole cluster", func(ctx context.Context) bool {
		list, err := c.Cluster.MemberList(ctx, &pb.MemberListRequest{Linearizable: true})
		if err != nil || len(list.Members) != size {
			return false
		}
		for _, m := range list.Members {
			if m.IsLearner || m.Name == "" {
				return false
			}
		}
		members = list.Members
		return true
	})
	return members
}

// waitForKeys waits until the member's own data contains this number of keys with a prefix.
func waitForKeys(t testing.TB, c *harness.Client, prefix string, keys int64) {
	t.Helper()
	end := []byte(prefix)
	end[len(end)-1]++
	ask := &pb.RangeRequest{Key: []byte(prefix), RangeEnd: end, CountOnly: true, Serializable: true}
	until(t, "all keys", func(ctx context.Context) bool {
		found, err := c.KV.Range(ctx, ask)
		return err == nil && found.Count == keys
	})
}

// put writes a key as soon as the cluster accepts it.
func put(t testing.TB, c *harness.Client, key string) {
	t.Helper()
	until(t, "a write", func(ctx context.Context) bool {
		_, err := c.KV.Put(ctx, &pb.PutRequest{Key: []byte(key)})
		return err == nil
	})
}
