package backup

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"mainstay.dev/tests/interop/suite/harness"
)

// TestRefusals runs commands that must fail. The message must contain the reason, and nothing may
// be written.
func TestRefusals(t *testing.T) {
	server := harness.Start(t, harness.MustTarget(t), harness.Options{})
	target, dir := t.TempDir(), t.TempDir()
	full := filepath.Join(dir, "full")
	if err := os.MkdirAll(full, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(full, "file"), []byte("of somebody"), 0o600); err != nil {
		t.Fatal(err)
	}
	empty := filepath.Join(dir, "empty")
	refused := func(part string, args ...string) {
		t.Helper()
		stdout, stderr, err := try(t, args...)
		if err == nil || !strings.Contains(stderr, part) {
			t.Errorf("%v: %v, and %q is not in %q", args, err, part, stdout+stderr)
		}
		if _, err := os.Stat(empty); err == nil {
			t.Errorf("%v has made the directory", args)
		}
	}
	refused("no full backup", "restore", "--from", target, "--data-dir", empty)
	refused("is not supported", "restore", "--from", "ftp://x/y", "--data-dir", empty)
	refused("every 12h", "backup", "run", "--to", target, "--schedule", "daily")
	refused("always kept", "backup", "run", "--to", target, "--keep", "last=0")

	mainstay(t, "put", "a", "b", "--endpoints", server.Addr)
	mainstay(t, "backup", "now", "--to", target, "--endpoints", server.Addr)
	refused("not empty", "restore", "--from", target, "--data-dir", full)
	refused("revision 99 is not in the backup", "restore", "--from", target, "--data-dir", empty, "--revision", "99")
	refused("begins at", "restore", "--from", target, "--data-dir", empty, "--at", "2001-01-01")
	refused("is not a time", "restore", "--from", target, "--data-dir", empty, "--at", "lately")
	refused("cannot be given together", "restore", "--from", target, "--data-dir", empty, "--at", "1m ago", "--revision", "2")
	refused("no plan", "restore", "--from", target, "--data-dir", empty, "--plan", "nosuch")

	// Changes a byte of the only full backup.
	name := strings.TrimSpace(damage(t, target))
	refused(name, "backup", "verify", "--to", target)
	refused("damaged", "restore", "--from", target, "--data-dir", empty)
}

// damage changes a byte in the middle of a full backup, and returns the name of its file.
func damage(t testing.TB, target string) string {
	t.Helper()
	found, err := filepath.Glob(filepath.Join(target, "*", "full-*.db"))
	if err != nil || len(found) != 1 {
		t.Fatal(found, err)
	}
	bytes, err := os.ReadFile(found[0])
	if err != nil {
		t.Fatal(err)
	}
	bytes[len(bytes)/2] ^= 1
	if err := os.WriteFile(found[0], bytes, 0o600); err != nil {
		t.Fatal(err)
	}
	return filepath.Base(found[0])
}

// TestOwner has three clusters write to one folder: the second is refused, but the third is accepted, because
// it was restored from that folder.
func TestOwner(t *testing.T) {
	ours, target := harness.MustTarget(t), t.TempDir()
	now := func(server *harness.Server) (string, error) {
		_, stderr, err := try(t, "backup", "now", "--to", target, "--endpoints", server.Addr)
		return stderr, err
	}
	first := harness.Start(t, ours, harness.Options{})
	mainstay(t, "put", "a", "b", "--endpoints", first.Addr)
	if stderr, err := now(first); err != nil {
		t.Fatal(err, stderr)
	}
	first.Kill()
	other := harness.Start(t, ours, harness.Options{})
	if stderr, err := now(other); err == nil || !strings.Contains(stderr, "belongs to another cluster") {
		t.Errorf("another cluster may write: %v, %q", err, stderr)
	}
	dir := filepath.Join(t.TempDir(), "data")
	restore(t, "--from", target, "--data-dir", dir, "--name", "m0", "--initial-cluster", "m0=http://127.0.0.1:2380")
	if stderr, err := now(harness.Start(t, ours, harness.Options{DataDir: dir})); err != nil {
		t.Errorf("a restored cluster may not write: %v, %q", err, stderr)
	}
}

// TestNoSpace takes a full backup of a cluster that has reached its quota and refuses writes.
func TestNoSpace(t *testing.T) {
	server := harness.Start(t, harness.MustTarget(t), harness.Options{Args: []string{"--quota-backend-bytes=8388608"}})
	c, ctx, target := server.Client(t), harness.Context(t, time.Minute), t.TempDir()
	var err error
	for puts := 0; err == nil; puts++ {
		if puts == 40 {
			t.Fatal("40 MB fit into 8")
		}
		_, err = c.KV.Put(ctx, &pb.PutRequest{Key: []byte("k"), Value: make([]byte, 1<<20)})
	}
	if !strings.Contains(err.Error(), "database space exceeded") {
		t.Fatal(err)
	}
	mainstay(t, "backup", "now", "--to", target, "--endpoints", server.Addr)
	if found := spans(t, target); len(found) != 1 {
		t.Errorf("the backup has %v", found)
	}
}

// TestStaleTarget runs a backup into a directory that is not writable for a while.
func TestStaleTarget(t *testing.T) {
	server := harness.Start(t, harness.MustTarget(t), harness.Options{})
	parent := t.TempDir()
	target := filepath.Join(parent, "mount")
	// A file in place of the directory has the same effect as a disk that is not mounted.
	if err := os.WriteFile(target, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	backup := start(t, server.Addr, target)
	mainstay(t, "put", "a", "b", "--endpoints", server.Addr)
	if err := os.Remove(target); err != nil {
		t.Fatal(err)
	}
	reached(t, target, 2)
	backup.end(syscall.SIGTERM)
	if code := backup.Cmd.ProcessState.ExitCode(); code != 0 {
		t.Errorf("it ended with %d", code)
	}
}
