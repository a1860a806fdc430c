package packages

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"syscall"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"mainstay.dev/tests/interop/starter"
	"mainstay.dev/tests/interop/suite/harness"
)

// start runs a command until the end of the test, or until the returned function is called. It
// prints the log if the test has failed.
func start(t *testing.T, cmd *exec.Cmd) (stop func(syscall.Signal)) {
	t.Helper()
	return starter.Run(t, cmd).End
}

// putAndGet writes a key through one member and reads it through another, as soon as both are
// ready.
func putAndGet(ctx context.Context, t *testing.T, writer, reader *harness.Client, key string) {
	t.Helper()
	insist(ctx, t, func() error {
		_, err := writer.KV.Put(ctx, &pb.PutRequest{Key: []byte(key), Value: []byte(key)})
		return err
	})
	insist(ctx, t, func() error {
		reply, err := reader.KV.Range(ctx, &pb.RangeRequest{Key: []byte(key)})
		if err == nil && (len(reply.Kvs) != 1 || string(reply.Kvs[0].Value) != key) {
			return fmt.Errorf("%s holds %v", key, reply.Kvs)
		}
		return err
	})
}

// insist retries a call until it succeeds.
func insist(ctx context.Context, t *testing.T, call func() error) {
	t.Helper()
	check(t, starter.Retry(ctx, call))
}

// dial connects to a member. The connection is closed at the end of the test.
func dial(t *testing.T, host string) *harness.Client {
	t.Helper()
	client, err := harness.Dial(net.JoinHostPort(host, "2379"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = client.Close() })
	return client
}

// needsRoot skips a test unless it runs as root, which is necessary to run processes as different
// users.
func needsRoot(t *testing.T) {
	t.Helper()
	if os.Geteuid() != 0 {
		harness.Missing(t, "this test needs root")
	}
}
