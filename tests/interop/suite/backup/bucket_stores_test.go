package backup

import (
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"mainstay.dev/tests/interop/suite/harness"
)

// source is a cluster whose keys do not change while it is backed up.
type source struct {
	address string
	keys    *pb.RangeResponse
}

// keysOf returns the keys of the test. A backup adds its own keys to the cluster.
func keysOf(t *testing.T, c *harness.Client) *pb.RangeResponse {
	t.Helper()
	list, err := c.KV.Range(harness.Context(t, 30*time.Second), &pb.RangeRequest{Key: []byte("key-"), RangeEnd: []byte("key.")})
	must(t, err)
	return &pb.RangeResponse{Kvs: list.Kvs}
}

// startSource starts a cluster with this many values of one MiB, and one small value.
func startSource(t *testing.T, large int) source {
	t.Helper()
	server := harness.Start(t, harness.MustTarget(t), harness.Options{})
	c, random := server.Client(t), rand.NewChaCha8([32]byte{})
	for n := range large + 1 {
		value := make([]byte, max(min(n, 1)<<20, 10))
		_, _ = random.Read(value)
		_, err := c.KV.Put(harness.Context(t, 30*time.Second), &pb.PutRequest{Key: fmt.Appendf(nil, "key-%02d", n), Value: value})
		must(t, err)
	}
	return source{server.Addr, keysOf(t, c)}
}

// now is the command that takes a full backup.
func (s source) now(target string, args ...string) []string {
	return append([]string{"backup", "now", "--endpoints", s.address, "--to", target}, args...)
}

// roundTrip takes a full backup and restores it.
func (s source) roundTrip(t *testing.T, target string) {
	t.Helper()
	mainstay(t, s.now(target)...)
	s.restores(t, target)
}

// restores starts a member on the newest state of a backup, and compares the keys.
func (s source) restores(t *testing.T, target string) {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "data")
	restore(t, "--from", target, "--data-dir", dir, "--name", "m0", "--initial-cluster", "m0=http://127.0.0.1:2380")
	server := harness.Start(t, harness.MustTarget(t), harness.Options{DataDir: dir})
	defer server.Kill()
	if keys := keysOf(t, server.Client(t)); len(keys.Kvs) == 0 || !proto.Equal(keys, s.keys) {
		t.Errorf("%s: the %d restored keys differ from the cluster's %d", target, len(keys.Kvs), len(s.keys.Kvs))
	}
}

func listing(target string, args ...string) []string {
	return append([]string{"backup", "list", "--to", target}, args...)
}

// denied runs a command that must fail with all these texts, and returns its error.
func denied(t *testing.T, args []string, parts ...string) string {
	t.Helper()
	_, stderr, err := try(t, args...)
	for _, part := range parts {
		if err == nil || !strings.Contains(stderr, part) {
			t.Errorf("%v: %v, and %q is not in %q", args, err, part, stderr)
		}
	}
	return stderr
}

// stores is what the tests of all providers share.
type stores struct {
	minio upstream
	// The full backup of large is uploaded in parts.
	small, large source
}

// TestObjectStores keeps backups on real servers, and behind mocks that add provider-specific rules which
// those servers do not implement.
func TestObjectStores(t *testing.T) {
	s := stores{startMinIO(t), startSource(t, 0), startSource(t, 8)}
	t.Run("ObjectLock", s.objectLock)
	t.Run("Encryption", s.encryption)
	t.Run("HostStyleAndProxies", s.hostStyleAndProxies)
	t.Run("Rights", s.rights)
	t.Run("UnfinishedUploads", s.unfinishedUploads)
	t.Run("OddServers", s.oddServers)
	t.Run("SlowCompletion", s.slowCompletion)
	t.Run("Rclone", s.rclone)
	t.Run("Keys", s.keys)
	t.Run("Roles", s.roles)
	t.Run("Azure", s.azure)
	t.Run("Google", s.google)
	t.Run("Release", s.release)
}
