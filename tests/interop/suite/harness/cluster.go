package harness

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"mainstay.dev/tests/interop/starter"
)

// clusterArgs are flags that make elections fast.
var clusterArgs = []string{"--heartbeat-interval=50", "--election-timeout=500"}

// statusWait is the timeout for the status of one member. A request to a process that has just exited
// may never get a reply.
const statusWait = 2 * time.Second

// Cluster is a group of members, which may use different binaries.
type Cluster struct {
	// Members contains the servers by position. Servers that have exited keep their position.
	Members []*Server

	t    testing.TB
	base Options
	// listed contains the members that have not been removed, for --initial-cluster.
	listed []slot
}

// StartCluster starts one member for each binary and waits until all are healthy. They are killed
// at the end of the test.
func StartCluster(t testing.TB, args []string, bins ...Binary) *Cluster {
	t.Helper()
	return startCluster(t, Options{Args: args}, make([]Placement, len(bins)), bins)
}

// StartPlacedCluster is [StartCluster] with a [Placement] for each member.
func StartPlacedCluster(t testing.TB, args []string, placements []Placement, bins ...Binary) *Cluster {
	t.Helper()
	return startCluster(t, Options{Args: args}, placements, bins)
}

// Restore creates the data directory dir for a member with this name, this peer address, and this
// value of --initial-cluster.
type Restore func(name, peer, initial, dir string) error

// StartRestored is [StartCluster] with data directories that are created before the members start.
func StartRestored(t testing.TB, restore Restore, bins ...Binary) *Cluster {
	t.Helper()
	return startCluster(t, Options{restore: restore}, make([]Placement, len(bins)), bins)
}

// StartSecureCluster is [StartCluster] with TLS for clients and members. Both must present
// certificates.
func StartSecureCluster(t testing.TB, args []string, bins ...Binary) *Cluster {
	t.Helper()
	certs, err := NewTLS(t.TempDir(), "member")
	if err != nil {
		t.Fatal(err)
	}
	return StartSecuredCluster(t, certs, args, bins...)
}

// StartSecuredCluster is [StartSecureCluster] with the given certificates.
func StartSecuredCluster(t testing.TB, certs *TLS, args []string, bins ...Binary) *Cluster {
	t.Helper()
	return startCluster(t, Options{Args: args, TLS: certs, Metrics: true}, make([]Placement, len(bins)), bins)
}

// StartDiscovered is [StartCluster] without --initial-cluster. The flags in args define how the
// members find each other.
func StartDiscovered(t testing.TB, args []string, bins ...Binary) *Cluster {
	t.Helper()
	return startCluster(t, Options{Args: args, discovers: true}, make([]Placement, len(bins)), bins)
}

// StartDiscoveredAt is [StartDiscovered] with a [Placement] for each member.
func StartDiscoveredAt(t testing.TB, args []string, placements []Placement, bins ...Binary) *Cluster {
	t.Helper()
	return startCluster(t, Options{Args: args, discovers: true}, placements, bins)
}

// StartAutoTLSCluster is [StartCluster] with TLS between members. The members use self-signed
// certificates, so they do not authenticate each other.
func StartAutoTLSCluster(t testing.TB, args []string, bins ...Binary) *Cluster {
	t.Helper()
	return startCluster(t, Options{Args: args, autoTLS: true}, make([]Placement, len(bins)), bins)
}

func startCluster(t testing.TB, base Options, placements []Placement, bins []Binary) *Cluster {
	t.Helper()
	base.WorkDir, base.Args = t.TempDir(), append(append([]string{}, clusterArgs...), base.Args...)
	c := &Cluster{t: t, base: base}
	for i := range bins {
		at := c.newSlot(i)
		placements[i].move(&at)
		c.listed = append(c.listed, at)
	}
	for i, at := range c.listed {
		at.initial = starter.InitialCluster(c.listed...)
		if base.restore != nil {
			_, initial, _ := strings.Cut(at.initial, "=")
			c.must(base.restore(at.Name, at.PeerAddr, initial, at.DataDir))
		}
		opts := base
		opts.command = placements[i].Command
		c.Members = append(c.Members, c.spawn(bins[i], opts, at))
	}
	c.waitReady()
	return c
}

func (c *Cluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *Cluster) newSlot(i int) slot {
	name := fmt.Sprint("m", i)
	return newSlot(c.base, name, filepath.Join(c.base.WorkDir, name))
}

// spawn starts a member for the rest of the test, and does not wait for it.
func (c *Cluster) spawn(bin Binary, opts Options, at slot) *Server {
	c.t.Helper()
	s, err := spawn(bin, opts, at)
	c.must(err)
	endWith(c.t, s)
	return s
}

func (c *Cluster) waitReady() {
	c.t.Helper()
	for _, s := range c.Members {
		c.must(s.waitReady(c.t.Context()))
	}
}

// Swap stops a member and starts another binary with its directory and ports.
func (c *Cluster) Swap(i int, bin Binary) {
	c.t.Helper()
	c.must(c.Members[i].Stop())
	c.Revive(i, bin)
}

// Revive restarts a member that has exited, with the given binary and the same directory and ports.
func (c *Cluster) Revive(i int, bin Binary) {
	c.t.Helper()
	c.Members[i] = c.spawn(bin, c.Members[i].opts, c.Members[i].at)
	c.must(c.Members[i].waitReady(c.t.Context()))
}

// ReviveAll is [Cluster.Revive] for all members, which must have exited. It starts them together,
// because none becomes ready without the others.
func (c *Cluster) ReviveAll(bins ...Binary) {
	c.t.Helper()
	for i, bin := range bins {
		c.Members[i] = c.spawn(bin, c.Members[i].opts, c.Members[i].at)
	}
	c.waitReady()
}

// Running returns the positions of the running members.
func (c *Cluster) Running() []int {
	var at []int
	for i, s := range c.Members {
		if s.Running() {
			at = append(at, i)
		}
	}
	return at
}

// Remove removes a running member from the cluster through the API of another one, and waits until its
// process exits.
func (c *Cluster) Remove(ctx context.Context, i int) {
	c.t.Helper()
	id := c.ID(ctx, i)
	by := slices.DeleteFunc(c.Running(), func(at int) bool { return at == i })[0]
	c.untilHealthy(ctx, func() error {
		_, err := c.Members[by].Client(c.t).Cluster.MemberRemove(ctx, &pb.MemberRemoveRequest{ID: id})
		return err
	})
	c.listed = slices.DeleteFunc(c.listed, func(at slot) bool { return at.Name == c.Members[i].Name })
	if err := c.Members[i].WaitExit(stopWait); err != nil {
		c.t.Fatal(err, c.Members[i].LogTail(logLines))
	}
}

// untilHealthy retries a membership change as long as the cluster refuses it because of an earlier
// change.
//
// A new etcd leader discards membership changes until it has applied its whole log. The caller gets no
// reply in this case. Therefore this function first waits until all members serve linearizable reads.
func (c *Cluster) untilHealthy(ctx context.Context, change func() error) {
	c.t.Helper()
	for _, i := range c.Running() {
		c.settle(ctx, c.Members[i])
	}
	for {
		err := change()
		if err == nil {
			return
		}
		if ctx.Err() != nil || !strings.Contains(err.Error(), "unhealthy cluster") {
			c.t.Fatal(err)
		}
		time.Sleep(50 * time.Millisecond)
	}
}

// settle waits until a member serves a linearizable read.
func (c *Cluster) settle(ctx context.Context, s *Server) {
	c.t.Helper()
	api := s.Client(c.t)
	err := starter.Retry(ctx, func() error {
		_, err := api.KV.Range(ctx, &pb.RangeRequest{Key: []byte("k")})
		return err
	})
	if err != nil {
		c.t.Fatalf("%s at %s serves no reads: %v", s.Bin.Label, s.Addr, err)
	}
}

// Join adds a new member through the API of the first running member, as a learner if requested,
// and starts it.
func (c *Cluster) Join(ctx context.Context, bin Binary, learner bool) (*Server, uint64) {
	c.t.Helper()
	at := c.newSlot(len(c.Members))
	api := c.Members[c.Running()[0]].Client(c.t)
	var added *pb.MemberAddResponse
	c.untilHealthy(ctx, func() (err error) {
		added, err = api.Cluster.MemberAdd(ctx, &pb.MemberAddRequest{PeerURLs: []string{at.PeerURL()}, IsLearner: learner})
		return err
	})
	c.listed = append(c.listed, at)
	at.initial, at.state = starter.InitialCluster(c.listed...), "existing"
	s := c.spawn(bin, c.base, at)
	c.Members = append(c.Members, s)
	if !learner {
		c.must(s.waitReady(ctx))
	}
	return s, added.Member.ID
}

// Leader returns the position of the leader.
func (c *Cluster) Leader(ctx context.Context) (int, error) {
	for {
		for i, s := range c.Members {
			if !s.Running() {
				continue
			}
			st, err := s.status(ctx)
			if err == nil && st.Leader != 0 && st.Leader == st.Header.MemberId {
				return i, nil
			}
		}
		select {
		case <-ctx.Done():
			return 0, errors.Join(errors.New("no leader"), ctx.Err())
		case <-time.After(20 * time.Millisecond):
		}
	}
}

// ID returns the id of a running member.
func (c *Cluster) ID(ctx context.Context, i int) uint64 {
	c.t.Helper()
	st, err := c.Members[i].Client(c.t).Maintenance.Status(ctx, &pb.StatusRequest{})
	c.must(err)
	return st.Header.MemberId
}

// Lead transfers the leadership to a member, and waits until all members that answer know it.
func (c *Cluster) Lead(ctx context.Context, i int) {
	c.t.Helper()
	id := c.ID(ctx, i)
	c.must(starter.Retry(ctx, func() error {
		now, err := c.Leader(ctx)
		if err != nil {
			return err
		}
		if now != i {
			_, err = c.Members[now].Client(c.t).Maintenance.MoveLeader(ctx, &pb.MoveLeaderRequest{TargetID: id})
			return errors.Join(fmt.Errorf("member %d leads instead of %d", now, i), err)
		}
		for _, other := range c.Running() {
			if st, err := c.Members[other].status(ctx); err == nil && st.Leader != id {
				return fmt.Errorf("member %d does not know that %d leads", other, i)
			}
		}
		return nil
	}))
}

// ClusterVersion returns the cluster version from the member's /version page, or an error text.
func (s *Server) ClusterVersion() string {
	resp, err := http.Get("http://" + s.MetricsAddr + "/version")
	if err != nil {
		return err.Error()
	}
	defer resp.Body.Close()
	var page struct{ Etcdcluster string }
	if err := json.NewDecoder(resp.Body).Decode(&page); err != nil {
		return err.Error()
	}
	return page.Etcdcluster
}

// status requests the status over a new connection.
func (s *Server) status(ctx context.Context) (*pb.StatusResponse, error) {
	c, err := s.Dial()
	if err != nil {
		return nil, err
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(ctx, statusWait)
	defer cancel()
	return c.Maintenance.Status(ctx, &pb.StatusRequest{})
}

// Respawn starts member i again with further flags, and does not wait until it serves.
func (c *Cluster) Respawn(i int, args ...string) *Server {
	c.t.Helper()
	old := c.Members[i]
	opts := old.opts
	opts.Args = append(append([]string{}, opts.Args...), args...)
	c.Members[i] = c.spawn(old.Bin, opts, old.at)
	return c.Members[i]
}
