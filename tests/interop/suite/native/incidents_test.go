package native

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"mainstay.dev/tests/interop/suite/harness"
)

func mustMainstay(t *testing.T) harness.Binary {
	ours := harness.MustTarget(t)
	if !ours.IsMainstay() {
		t.Skip("skipped: etcd keeps no events")
	}
	return ours
}

// await runs a command until it prints a text, and returns its output in one line.
func (c tool) await(t *testing.T, want string, args ...string) string {
	t.Helper()
	for ctx := harness.Context(t, time.Minute); ; time.Sleep(100 * time.Millisecond) {
		out, _, _ := c.run(t, "", args...)
		if out = strings.Join(strings.Fields(out), " "); strings.Contains(out, want) {
			return out
		}
		if ctx.Err() != nil {
			t.Fatalf("no %q in\n%s", want, out)
		}
	}
}

func eventsFile(member *harness.Server) string {
	return filepath.Join(member.DataDir, "member/mainstay/events.rows")
}

// awaitSaved waits until a member's file has a text.
func awaitSaved(t *testing.T, member *harness.Server, want string) string {
	t.Helper()
	for ctx := harness.Context(t, time.Minute); ; time.Sleep(50 * time.Millisecond) {
		if text, _ := os.ReadFile(eventsFile(member)); strings.Contains(string(text), want) {
			return string(text)
		}
		if ctx.Err() != nil {
			t.Fatalf("%s lacks %q", eventsFile(member), want)
		}
	}
}

// Leaders that crash in turn take their memory with them, so only the files can show the crashes.
func TestCrashesCannotHide(t *testing.T) {
	t.Parallel()
	ours := mustMainstay(t)
	cluster := harness.StartCluster(t, nil, ours, ours, ours)
	c := tool{ours.Path, cluster.Members[0].Addr}
	c.await(t, "healthy", "status")
	for range 8 {
		at, err := cluster.Leader(harness.Context(t, time.Minute))
		if err != nil {
			t.Fatal(err)
		}
		term, err := cluster.Members[at].Client(t).Maintenance.Status(t.Context(), &pb.StatusRequest{})
		if err != nil {
			t.Fatal(err)
		}
		awaitSaved(t, cluster.Members[at], fmt.Sprintf(`"term":%d,`, term.RaftTerm))
		cluster.Members[at].Kill()
		cluster.Revive(at, ours)
	}
	c.endpoint = cluster.Members[0].Addr
	out := c.await(t, "leader-changes: the leader was replaced more than five times", "status", "--since", "1h")
	if !strings.HasPrefix(out, "degraded") || !strings.Contains(out, "crashed or was killed") || !strings.Contains(out, "the leader changed") {
		t.Error(out)
	}
	c.await(t, "has crashed or was killed", "doctor")
	file := filepath.Join(t.TempDir(), "clusters.yaml")
	if err := os.WriteFile(file, fmt.Appendf(nil, "clusters: [{name: shop, endpoints: [%q]}]", c.endpoint), 0o600); err != nil {
		t.Fatal(err)
	}
	c.await(t, "shop amber the leader was replaced", "fleet", file)
}

func TestFileOfEvents(t *testing.T) {
	t.Parallel()
	ours := mustMainstay(t)
	cluster := harness.StartCluster(t, nil, ours)
	// restart stops the member in good order, and changes its file meanwhile.
	restart := func(change func(path string) error) tool {
		t.Helper()
		if err := cluster.Members[0].Stop(); err != nil {
			t.Fatal(err)
		}
		if err := change(eventsFile(cluster.Members[0])); err != nil {
			t.Fatal(err)
		}
		cluster.Revive(0, ours)
		return tool{ours.Path, cluster.Members[0].Addr}
	}

	api := cluster.Members[0].Client(t)
	for id := range int64(2) {
		_, err := api.Lease.LeaseGrant(t.Context(), &pb.LeaseGrantRequest{ID: 0xa1 + id, TTL: 4})
		if err == nil {
			_, err = api.KV.Put(t.Context(), &pb.PutRequest{Key: fmt.Append(nil, "secret-name", id), Lease: 0xa1 + id})
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	renewals, err := api.Lease.LeaseKeepAlive(t.Context())
	if err == nil {
		err = renewals.Send(&pb.LeaseKeepAliveRequest{ID: 0xa2})
	}
	if err != nil {
		t.Fatal(err)
	}
	if text := awaitSaved(t, cluster.Members[0], "expired"); strings.Contains(text, "secret") || strings.Contains(text, "127.0") {
		t.Errorf("the file names a key or a client: %s", text)
	}
	if err := renewals.CloseSend(); err != nil {
		t.Fatal(err)
	}
	c := restart(func(string) error { return nil })
	if out := c.await(t, "lease 00000000000000a2 has expired", "status"); strings.Contains(out, "0a1") {
		t.Errorf("only the lease that was renewed is an event: %s", out)
	}
	out := c.await(t, "m0 was stopped for", "status", "--since", "1h")
	if !strings.Contains(out, "no lease expired") || strings.Contains(out, "crashed") {
		t.Errorf("the lease has expired before the stop, and a stop is no crash: %s", out)
	}

	later := time.Now().Add(time.Minute)
	restart(func(string) error {
		return os.Chtimes(filepath.Join(cluster.Members[0].DataDir, "member/snap/db"), later, later)
	}).await(t, "m0 has no record for", "status", "--since", "1h")

	out = restart(func(path string) error { return os.Truncate(path, 100) }).await(t, "the events of m0 begin only here", "status", "--since", "1h")
	if strings.Contains(out, "was stopped") {
		t.Errorf("a damaged file is started anew: %s", out)
	}
	awaitSaved(t, cluster.Members[0], `"history":[]}`)

	// A named pipe blocks its reader, as a disk that hangs would.
	hangs := restart(func(path string) error {
		_ = os.Remove(path)
		return syscall.Mkfifo(path, 0o600)
	})
	hangs.await(t, "healthy", "status", "--since", "1h")
	if err := cluster.Members[0].Stop(); err != nil {
		t.Errorf("a file that hangs holds up the stop: %v", err)
	}
}
