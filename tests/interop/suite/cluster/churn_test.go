package cluster

import (
	"context"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"mainstay.dev/tests/interop/suite/harness"
)

// changeWait is the maximum duration of one membership change. Our members answer within seven
// seconds.
const changeWait = 15 * time.Second

// churnPause limits the rate of writes, so that etcd can process what is written during 200
// changes.
const churnPause = 40 * time.Millisecond

var (
	changesFlag = flag.Int("changes", 10, "TestChurn: how many changes of membership")
	churnFlag   = flag.Uint64("churnseed", 1, "TestChurn: seed of the changes")
)

// TestChurn changes the membership of a mixed cluster at random under load. Learners and voters are
// added, promoted and removed, including leaders. In between, it requests changes that must be
// refused.
func TestChurn(t *testing.T) {
	t.Parallel() // It mostly waits until members are considered healthy.
	const votersMin, votersMax = 3, 5
	t.Logf("-churnseed %d -changes %d", *churnFlag, *changesFlag)
	rng := rand.New(rand.NewPCG(*churnFlag, 0))
	g := startWithin(t, limit+time.Duration(*changesFlag)*20*time.Second, []string{"--snapshot-count=200", "--snapshot-catchup-entries=50"}, harness.Mix(t, "ett")...)
	l, h := g.pacedLoad(churnPause), g.compareHashes()
	done := map[string]int{}
	for n := range *changesFlag {
		l.await(g, 20)
		voters := len(g.Running())
		bin := harness.Mix(t, string("et"[rng.IntN(2)]))[0]
		switch what := rng.IntN(3); {
		case voters <= votersMin || voters < votersMax && what > 0:
			learner := rng.IntN(3) > 0
			server, id := g.Join(g.ctx, bin, learner)
			if learner {
				g.promote(id)
			}
			g.caughtUp(server.Client(t))
			done[fmt.Sprintf("%s joins, as a learner first: %t", bin.Label, learner)]++
		default:
			running := g.Running()
			i := running[rng.IntN(len(running))]
			leader, err := g.Leader(g.ctx)
			g.must(err)
			done[fmt.Sprintf("%s removed, leading: %t", g.Members[i].Bin.Label, i == leader)]++
			g.Remove(g.ctx, i)
		}
		g.useMembers(l)
		g.refusals()
		if n%5 == 4 {
			h.await(g, 1)
		}
		if n%25 == 24 {
			t.Logf("%d changes", n+1)
		}
	}
	h.await(g, 1)
	h.check(g, max(1, *changesFlag/5))
	l.check(g)
	g.agree()
	for _, what := range slices.Sorted(maps.Keys(done)) {
		t.Logf("%3d × %s", done[what], what)
	}
}

// refusals sends every member the membership changes that any cluster must refuse.
func (g *group) refusals() {
	g.Helper()
	var own []string
	for _, i := range g.Running() {
		own = []string{"http://" + g.Members[i].PeerAddr}
	}
	for _, i := range g.Running() {
		c := g.Members[i].Client(g.T)
		for _, refused := range []struct {
			want string
			do   func(context.Context) error
		}{
			{"etcdserver: Peer URLs already exists", func(ctx context.Context) error {
				_, err := c.Cluster.MemberAdd(ctx, &pb.MemberAddRequest{PeerURLs: own})
				return err
			}},
			{"etcdserver: member not found", func(ctx context.Context) error {
				_, err := c.Cluster.MemberRemove(ctx, &pb.MemberRemoveRequest{ID: 5})
				return err
			}},
			{"etcdserver: member not found", func(ctx context.Context) error {
				_, err := c.Cluster.MemberUpdate(ctx, &pb.MemberUpdateRequest{ID: 5, PeerURLs: []string{"http://127.0.0.1:1"}})
				return err
			}},
		} {
			g.refusedWith(g.Members[i], refused.want, refused.do)
		}
	}
}

// refusedWith repeats a request until the expected error is returned. An etcd leader discards a
// change if an earlier one is not applied yet. A Mainstay follower then returns a timeout after seven
// seconds, and an etcd follower never answers.
func (g *group) refusedWith(s *harness.Server, want string, do func(context.Context) error) {
	g.Helper()
	for g.ctx.Err() == nil {
		ctx, cancel := context.WithTimeout(g.ctx, changeWait)
		err := do(ctx)
		cancel()
		if status.Code(err) == codes.DeadlineExceeded && !s.Bin.IsMainstay() {
			continue
		}
		got := status.Convert(err).Message()
		if strings.HasPrefix(got, "etcdserver: request timed out") {
			continue // The leader may be changing too.
		}
		switch got {
		case want:
			return
		// After a change, the cluster counts as unhealthy for a while and returns only this error.
		// Member ids are hashes of the URLs and the current second, so a request may also collide
		// with a member that was just added.
		case "etcdserver: unhealthy cluster", "etcdserver: member ID already exist":
		default:
			g.Fatalf("%s at %s says %q instead of %q", s.Bin.Label, s.Addr, got, want)
		}
		time.Sleep(20 * time.Millisecond)
	}
	g.Fatal(g.ctx.Err())
}
