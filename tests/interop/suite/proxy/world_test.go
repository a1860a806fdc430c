package proxy

import (
	"context"
	"os/exec"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"mainstay.dev/tests/interop/starter"
	"mainstay.dev/tests/interop/suite/harness"
)

// limit is the maximum duration of each test.
const limit = 30 * time.Second

// world is a server, and the program that runs the proxies in front of it.
type world struct {
	server *harness.Server
	proxy  harness.Binary
}

// each runs a test with each combination of server and proxy, in parallel.
func each(t *testing.T, test func(t *testing.T, ctx context.Context, w world)) {
	t.Helper()
	etcd, target := harness.MustEtcd(t, "3.7"), harness.MustTarget(t)
	for _, c := range []struct {
		name          string
		server, proxy harness.Binary
	}{
		{"etcd before etcd", etcd, etcd},
		{"target before etcd", etcd, target},
		{"target before target", target, target},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			test(t, harness.Context(t, limit), world{harness.Start(t, c.server, harness.Options{}), c.proxy})
		})
	}
}

// start runs a proxy of this kind until the end of the test, and returns its address.
func (w world) start(t *testing.T, kind string, args ...string) string {
	t.Helper()
	return start(t, w.proxy, kind, append([]string{"--endpoints=" + w.server.Addr}, args...)...)
}

func start(t *testing.T, bin harness.Binary, kind string, args ...string) string {
	t.Helper()
	addr := starter.KeepAddress(t)
	cmd := exec.Command(bin.Path, append([]string{kind, "start", "--listen-addr=" + addr}, args...)...)
	cmd.Dir = t.TempDir()
	if err := starter.Run(t, cmd).Await(t.Context(), limit, starter.Listens("tcp", addr)); err != nil {
		t.Fatal(err)
	}
	return addr
}

// dial connects etcd's client to a proxy or server.
func dial(t *testing.T, addr string) *clientv3.Client { return login(t, addr, "", "") }

func login(t *testing.T, addr, user, password string) *clientv3.Client {
	t.Helper()
	c, err := clientv3.New(clientv3.Config{
		Endpoints: []string{addr}, DialTimeout: 10 * time.Second, Logger: zap.NewNop(),
		Username: user, Password: password,
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// result is the result of a call.
type result[T any] struct {
	got T
	err error
}

func of[T any](got T, err error) result[T] { return result[T]{got, err} }

// must returns the value. It fails the test if there is an error.
func (r result[T]) must(t *testing.T) T {
	t.Helper()
	succeed(t, r.err)
	return r.got
}

func succeed(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// value returns the value of a key, or "-" if the key does not exist.
func value(t *testing.T, ctx context.Context, c *clientv3.Client, key string, opts ...clientv3.OpOption) string {
	t.Helper()
	if kvs := of(c.Get(ctx, key, opts...)).must(t).Kvs; len(kvs) > 0 {
		return string(kvs[0].Value)
	}
	return "-"
}
