package discovery

import (
	"fmt"
	"net"
	"os/exec"
	"regexp"
	"strconv"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"mainstay.dev/tests/interop/starter"
	"mainstay.dev/tests/interop/suite/harness"
)

// TestProxiesByDNS checks that proxies find the members through the SRV records of a domain.
// Records of members without TLS are used only if a flag permits that.
func TestProxiesByDNS(t *testing.T) {
	etcd, target := harness.MustEtcd(t, "3.7"), harness.MustTarget(t)
	if !harness.Inside(t) {
		return
	}
	certs, err := harness.NewTLS(t.TempDir(), "somebody")
	if err != nil {
		t.Fatal(err)
	}
	strangers, err := harness.NewTLS(t.TempDir(), "somebody")
	if err != nil {
		t.Fatal(err)
	}
	plain := harness.Start(t, target, harness.Options{})
	secure := harness.Start(t, target, harness.Options{TLS: certs, Metrics: true})
	at := func(s *harness.Server) []service {
		_, port, _ := net.SplitHostPort(s.Addr)
		number, _ := strconv.ParseUint(port, 10, 16)
		return []service{{"localhost.", uint16(number)}}
	}
	serveNames(t, &names{
		hosts: map[string][4]byte{"localhost.": {127, 0, 0, 1}},
		services: map[string][]service{
			"_etcd-client-x._tcp.proxy.test.":   at(plain),
			"_etcd-client-ssl._tcp.proxy.test.": at(secure),
		},
	})
	port := 23790
	for _, c := range []struct {
		name  string
		bin   harness.Binary
		args  []string
		dial  []grpc.DialOption
		found bool
	}{
		{"etcd's gateway", etcd, []string{"gateway", "start", "--discovery-srv-name=x", "--insecure-discovery"}, nil, true},
		{"gateway", target, []string{"gateway", "start", "--discovery-srv-name=x", "--insecure-discovery"}, nil, true},
		{"gateway, insecure", target, []string{"gateway", "start", "--discovery-srv-name=x"}, nil, false},
		{"gateway, secure", target, []string{"gateway", "start", "--trusted-ca-file=" + certs.CAFile}, []grpc.DialOption{certs.Dial()}, true},
		{"gateway, strangers", target, []string{"gateway", "start", "--trusted-ca-file=" + strangers.CAFile}, []grpc.DialOption{certs.Dial()}, false},
		{"grpc-proxy", target, []string{"grpc-proxy", "start", "--discovery-srv-name=x", "--insecure-discovery"}, nil, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			port++
			addr := fmt.Sprintf("127.0.0.1:%d", port)
			cmd := exec.Command(c.bin.Path, append(c.args, "--listen-addr="+addr, "--discovery-srv=proxy.test", "--endpoints=127.0.0.1:1")...)
			proxy := starter.Run(t, cmd)
			client, err := harness.Dial(addr, c.dial...)
			if err != nil {
				t.Fatal(err)
			}
			defer client.Close()
			ctx := harness.Context(t, limit)
			if !c.found {
				// The proxy falls back to --endpoints, where no server listens.
				for _, text := range []string{"failed to validate discovered endpoints", `"endpoints":["127.0.0.1:1"]`} {
					if _, err := proxy.AwaitLog(ctx, limit, regexp.QuoteMeta(text)); err != nil {
						t.Fatal(err)
					}
				}
				return
			}
			// Wait until the port is open, because a client that is refused waits a second
			// before it tries again.
			if err := proxy.Await(ctx, limit, starter.Listens("tcp", addr)); err != nil {
				t.Fatal(err)
			}
			if _, err := client.KV.Range(ctx, &pb.RangeRequest{Key: []byte("k")}); err != nil {
				t.Fatal(err)
			}
		})
	}
}
