package backup

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"mainstay.dev/tests/interop/suite/harness"
)

// TestStaleSnapshot backs up through a load balancer that sends the Snapshot call to a member that
// is behind. Stored with the current time, that snapshot would pass for the newest state.
func TestStaleSnapshot(t *testing.T) {
	current := harness.Start(t, harness.MustTarget(t), harness.Options{})
	behind := harness.Start(t, harness.MustTarget(t), harness.Options{})
	mainstay(t, "put", "a", "old", "--endpoints", behind.Addr)
	mainstay(t, "put", "a", "old", "--endpoints", current.Addr)
	mainstay(t, "put", "a", "new", "--endpoints", current.Addr)

	target := t.TempDir()
	_, stderr, err := try(t, "backup", "now", "--to", target, "--endpoints", balancer(t, current, behind))
	if err == nil || !strings.Contains(stderr, "is behind") {
		t.Errorf("the stale snapshot was not refused: %v, %q", err, stderr)
	}
	if offered := spans(t, target); len(offered) != 0 {
		t.Errorf("the backup offers %v", offered)
	}

	mainstay(t, "backup", "now", "--to", target, "--endpoints", balancer(t, current, current))
	reached(t, target, 3)
}

// balancer returns the URL of a gRPC proxy that takes snapshots from one server, and sends all other
// calls to the usual one.
func balancer(t *testing.T, usual, snapshots *harness.Server) string {
	t.Helper()
	var protocols http.Protocols
	protocols.SetUnencryptedHTTP2(true)
	proxy := httptest.NewUnstartedServer(&httputil.ReverseProxy{
		Transport: &http.Transport{Protocols: &protocols},
		Rewrite: func(r *httputil.ProxyRequest) {
			to := usual
			if r.In.URL.Path == pb.Maintenance_Snapshot_FullMethodName {
				to = snapshots
			}
			r.SetURL(&url.URL{Scheme: "http", Host: to.Addr})
		},
	})
	proxy.Config.Protocols = &protocols
	proxy.Start()
	t.Cleanup(proxy.Close)
	return proxy.URL
}
