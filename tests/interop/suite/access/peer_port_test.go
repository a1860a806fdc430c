package access

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"mainstay.dev/tests/interop/suite/harness"
)

// sharedAuthority is a cluster with authentication, in which one authority signs members and users.
// Its first member is always the target.
type sharedAuthority struct {
	cluster
	// root is the certificate of the test's clients, and ann that of a user.
	root, ann *harness.TLS
}

// certificates returns the peer flags of the member with this number.
type certificates func(c sharedAuthority, n int) []string

func (c sharedAuthority) flags(side, commonName string, hosts ...string) []string {
	issued := of(c.root.Issue(c.TempDir(), commonName, hosts...)).must(c)
	return []string{"--" + side + "cert-file=" + issued.CertFile, "--" + side + "key-file=" + issued.KeyFile}
}

func oneForAll(sharedAuthority, int) []string { return nil }

func oneEach(c sharedAuthority, n int) []string {
	return c.flags("peer-", fmt.Sprint("m", n), "127.0.0.1")
}

// dialling gives each member a second certificate for its own requests, without hosts.
func dialling(commonName func(n int) string) certificates {
	return func(c sharedAuthority, n int) []string {
		return append(oneEach(c, n), c.flags("peer-client-", commonName(n))...)
	}
}

// unrelated are certificates by which a member cannot be told from a user.
var unrelated = dialling(func(n int) string { return fmt.Sprint("client", n) })

func (c sharedAuthority) binary(bin harness.Binary, certs certificates, n int) harness.Binary {
	bin.Flags = certs(c, n)
	return bin
}

func startShared(t *testing.T, certs certificates) sharedAuthority {
	c := sharedAuthority{cluster: cluster{T: t}, root: of(harness.NewTLS(t.TempDir(), "root")).must(t)}
	c.ann = of(c.root.Issue(t.TempDir(), "ann")).must(t)
	target, etcd := harness.MustTarget(t), harness.MustEtcd(t, "3.7")
	args := []string{"--strict-reconfig-check=false", "--election-timeout=2000"}
	c.Cluster = harness.StartSecuredCluster(t, c.root, args, c.binary(target, certs, 0), c.binary(etcd, certs, 1), c.binary(target, certs, 2))
	c.addRoot()
	c.enableAuth()
	c.logIn(c.Members[0].Client(t), "root")
	return c
}

// ask sends a request without a body, and returns the status and the page.
func ask(ctx context.Context, as *harness.TLS, method, url string, headers ...string) (int, string, error) {
	request, err := http.NewRequestWithContext(ctx, method, url, nil)
	if err != nil {
		return 0, "", err
	}
	for pair := range slices.Chunk(headers, 2) {
		request.Header.Set(pair[0], pair[1])
	}
	response, err := (&http.Transport{TLSClientConfig: as.Config(), DisableKeepAlives: true}).RoundTrip(request)
	if err != nil {
		return 0, "", err
	}
	defer response.Body.Close()
	page, err := io.ReadAll(response.Body)
	return response.StatusCode, string(page), err
}

func (c sharedAuthority) id(n int) uint64 {
	return of(c.Members[n].Client(c.T).Maintenance.Status(c.Context(), &pb.StatusRequest{})).must(c).Header.MemberId
}

// awaitPort waits until the first member refuses ann in etcd's name, or does not, and says so itself.
func (c sharedAuthority) awaitPort(isClosed bool) {
	c.Helper()
	member, etcd := c.Members[0], fmt.Sprintf("%x", c.id(1))
	c.eventually(fmt.Sprint("the peer port is closed: ", isClosed), func(ctx context.Context) error {
		for _, route := range []string{"POST /raft", "POST /raft/snapshot", "POST /leases", "GET /raft/stream/message/" + etcd} {
			method, path, _ := strings.Cut(route, " ")
			status, _, err := ask(ctx, c.ann, method, "https://"+member.PeerAddr+path, "X-Server-From", etcd)
			if err != nil || (status == http.StatusUnauthorized) != isClosed {
				return errors.Join(err, fmt.Errorf("%s gives %d", route, status))
			}
		}
		_, page, err := ask(ctx, c.root, "GET", "https://"+member.Addr+"/mainstay/peer-port")
		if err != nil || strings.Contains(page, `"members"`) != isClosed {
			return errors.Join(err, errors.New(page))
		}
		return nil
	})
}

// works checks Raft and the forwarding of lease calls at all members, while this one leads.
func (c sharedAuthority) works(leader int) {
	c.Helper()
	id := c.id(leader)
	c.eventually("the change of leader", func(ctx context.Context) error {
		now, err := c.Leader(ctx)
		if err == nil && now != leader {
			_, err = c.Members[now].Client(c.T).Maintenance.MoveLeader(ctx, &pb.MoveLeaderRequest{TargetID: id})
		}
		return err
	})
	for _, n := range c.Running() {
		c.serves(n)
	}
}

func (c sharedAuthority) serves(n int) {
	c.Helper()
	leases := c.Members[n].Client(c.T).Lease
	c.eventually(fmt.Sprint("a lease at member ", n), func(ctx context.Context) error {
		granted, err := leases.LeaseGrant(ctx, &pb.LeaseGrantRequest{TTL: 600})
		if err == nil {
			_, err = leases.LeaseTimeToLive(ctx, &pb.LeaseTimeToLiveRequest{ID: granted.ID})
		}
		return err
	})
}

// TestPeerCertificates checks that members work together with all kinds of certificates, and that a
// user is refused wherever the certificates allow it.
func TestPeerCertificates(t *testing.T) {
	for _, test := range []struct {
		name     string
		certs    certificates
		isClosed bool
	}{
		{"one for all", oneForAll, true},
		{"one each", oneEach, true},
		{"one subject for all requests", dialling(func(int) string { return "peer" }), true},
		{"the subject of the listener", dialling(func(n int) string { return fmt.Sprint("m", n) }), true},
		{"unrelated", unrelated, false},
	} {
		t.Run(test.name, func(t *testing.T) {
			c := startShared(t, test.certs)
			c.works(0)
			c.awaitPort(test.isClosed)
			c.works(1)
		})
	}
}

// TestLeaderThatJoinedMeanwhile starts a member whose leader it does not know, by id or by certificate.
func TestLeaderThatJoinedMeanwhile(t *testing.T) {
	c := startShared(t, oneEach)
	c.works(2)
	c.awaitPort(true)
	first := c.Members[0]
	first.Kill()
	c.Join(harness.Context(t, limit), c.binary(harness.MustEtcd(t, "3.7"), unrelated, 3), false)
	c.works(3)
	// The others must be recognised before the leader's first message arrives.
	of(0, c.Members[3].Pause()).must(t)
	first = c.Respawn(0)
	for n := range 2 {
		pattern := fmt.Sprintf(`established TCP streaming connection with remote peer.*"stream-writer-type".*%x`, c.id(n+1))
		of(first.AwaitLog(t.Context(), limit, pattern)).must(t)
	}
	of(0, c.Members[3].Resume()).must(t)
	c.serves(0)
	if leader := of(c.Leader(harness.Context(t, limit))).must(t); leader != 3 {
		t.Logf("member %d has been elected meanwhile", leader)
	}
	if strings.Contains(first.Log(), "the certificate is a user's") {
		t.Error("the new member was refused")
	}
}

// TestMemberWithAnotherCertificate restarts a member with a certificate that looks like a user's.
func TestMemberWithAnotherCertificate(t *testing.T) {
	c := startShared(t, oneEach)
	c.works(0)
	c.awaitPort(true)
	c.Swap(1, c.binary(harness.MustEtcd(t, "3.7"), unrelated, 1))
	c.works(0)
	c.awaitPort(false)
	c.Swap(1, c.binary(harness.MustEtcd(t, "3.7"), oneEach, 1))
	c.awaitPort(true)
}
