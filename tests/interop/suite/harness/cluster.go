package harness

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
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
	// placements contains the [Placement] of each initial member. Members that are added later use the default
	// placement.
	placements []Placement
	// peers contains the entries of --initial-cluster by position. The entry of a removed member is
	// empty.
	peers []string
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
	for try := range portTries {
		c := &Cluster{t: t, base: base, placements: placements}
		err := c.bring(bins)
		if err != nil && try < portTries-1 && slices.ContainsFunc(c.Members, (*Server).portTaken) {
			for _, s := range c.Members {
				s.Kill()
				_ = os.RemoveAll(s.DataDir)
			}
			continue
		}
		for _, s := range c.Members {
			endWith(t, s)
		}
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	panic("unreachable")
}

// bring starts all members of a new cluster.
func (c *Cluster) bring(bins []Binary) error {
	at, err := freePortsFor(len(bins))
	if err != nil {
		return err
	}
	for i := range bins {
		c.placements[i].move(&at[i])
		c.peers = append(c.peers, c.entry(i, at[i]))
	}
	for i, bin := range bins {
		opts := c.options(i, "new")
		if opts.restore != nil {
			if err := opts.restore(opts.member.name, at[i].announced(), opts.member.initial, opts.DataDir); err != nil {
				return err
			}
		}
		s, err := spawn(bin, opts, at[i])
		if err != nil {
			return err
		}
		c.Members = append(c.Members, s)
	}
	for _, s := range c.Members {
		if err := s.waitReady(c.t.Context()); err != nil {
			return err
		}
	}
	return nil
}

func (c *Cluster) options(i int, state string) Options {
	opts := c.base
	if i < len(c.placements) {
		opts.command = c.placements[i].Command
	}
	opts.DataDir = filepath.Join(opts.WorkDir, fmt.Sprintf("m%d", i))
	present := slices.DeleteFunc(slices.Clone(c.peers), func(entry string) bool { return entry == "" })
	opts.member = &membership{name: fmt.Sprintf("m%d", i), initial: strings.Join(present, ","), state: state}
	return opts
}

// entry returns a member's part of --initial-cluster.
func (c *Cluster) entry(i int, at ports) string {
	return fmt.Sprintf("m%d=%s%s", i, c.base.peerScheme(), at.announced())
}

// Swap stops a member and starts another binary with its directory and ports.
func (c *Cluster) Swap(i int, bin Binary) {
	c.t.Helper()
	if err := c.Members[i].Stop(); err != nil {
		c.t.Fatal(err)
	}
	c.Revive(i, bin)
}

// Revive restarts a member that has exited, with the given binary and the same directory and ports.
func (c *Cluster) Revive(i int, bin Binary) {
	c.t.Helper()
	old := c.Members[i]
	s, err := launchAt(c.t.Context(), bin, old.opts, old.at)
	if err != nil {
		c.t.Fatal(err)
	}
	endWith(c.t, s)
	c.Members[i] = s
}

// ReviveAll is [Cluster.Revive] for all members, which must have exited. It starts them together,
// because none becomes ready without the others.
func (c *Cluster) ReviveAll(bins ...Binary) {
	c.t.Helper()
	for i, bin := range bins {
		s, err := spawn(bin, c.Members[i].opts, c.Members[i].at)
		if err != nil {
			c.t.Fatal(err)
		}
		endWith(c.t, s)
		c.Members[i] = s
	}
	for _, s := range c.Members {
		if err := s.waitReady(c.t.Context()); err != nil {
			c.t.Fatal(err)
		}
	}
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
	st, err := c.Members[i].status(ctx)
	if err != nil {
		c.t.Fatal(err)
	}
	by := slices.DeleteFunc(c.Running(), func(at int) bool { return at == i })[0]
	c.untilHealthy(ctx, func() error {
		_, err := c.Members[by].Client(c.t).Cluster.MemberRemove(ctx, &pb.MemberRemoveRequest{ID: st.Header.MemberId})
		return err
	})
	c.peers[i] = ""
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
	for {
		_, err := api.KV.Range(ctx, &pb.RangeRequest{Key: []byte("k")})
		if err == nil {
			return
		}
		if ctx.Err() != nil {
			c.t.Fatalf("%s at %s serves no reads: %v", s.Bin.Label, s.Addr, err)
		}
		time.Sleep(20 * time.Millisecond)
	}
}

// Join adds a new member through the API of the first running member, as a learner if requested,
// and starts it.
func (c *Cluster) Join(ctx context.Context, bin Binary, learner bool) (*Server, uint64) {
	c.t.Helper()
	at, err := freePorts()
	if err != nil {
		c.t.Fatal(err)
	}
	api := c.Members[c.Running()[0]].Client(c.t)
	var added *pb.MemberAddResponse
	c.untilHealthy(ctx, func() (err error) {
		added, err = api.Cluster.MemberAdd(ctx, &pb.MemberAddRequest{PeerURLs: []string{c.base.peerScheme() + at.peer}, IsLearner: learner})
		return err
	})
	i := len(c.peers)
	c.peers = append(c.peers, c.entry(i, at))
	s, err := spawn(bin, c.options(i, "existing"), at)
	if err != nil {
		c.t.Fatal(err)
	}
	endWith(c.t, s)
	c.Members = append(c.Members, s)
	if !learner {
		if err := s.waitReady(ctx); err != nil {
			c.t.Fatal(err)
		}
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
	s, err := spawn(old.Bin, opts, old.at)
	if err != nil {
		c.t.Fatal(err)
	}
	endWith(c.t, s)
	c.Members[i] = s
	return s
}
