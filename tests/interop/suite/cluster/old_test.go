package cluster

import (
	"flag"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"mainstay.dev/tests/interop/suite/harness"
)

var roundsFlag = flag.Int("rounds", 0, "TestMigrationFrom35: how often members go to 3.7 and back, before all end at 3.6")

// TestMigrationFrom35 migrates a cluster from etcd 3.5 to the target. Before that, two members are
// switched to the target and back. With -rounds, the cluster then changes to etcd 3.7 and back this
// many times, and finally to etcd 3.6 through "downgrade enable".
func TestMigrationFrom35(t *testing.T) {
	t.Parallel() // It mostly waits for members to catch up.
	old, target := harness.MustEtcd(t, "3.5"), harness.MustTarget(t)
	g := startWithin(t, limit*time.Duration(1+*roundsFlag), []string{"--snapshot-count=100", fastLogins}, old, old, old)
	g.enableAuth()
	l, h := g.pacedLoad(loadPause), g.compareHashes()
	service := g.serve()
	leader, err := g.Leader(g.ctx)
	g.must(err)
	others := []int{(leader + 1) % 3, (leader + 2) % 3}
	for _, bin := range []harness.Binary{target, old} {
		for _, i := range others {
			g.replaceBinary(service, i, bin)
		}
	}
	g.replaceBinaries(service, target)
	if *roundsFlag > 0 {
		g.journey(service, target, *roundsFlag)
	}
	service.assertNoErrors(g)
	h.check(g, 7)
	l.check(g)
	g.agree()
}

// journey replaces all members by etcd 3.7 and back, rounds times, and ends with etcd 3.6.
func (g *group) journey(service *service, target harness.Binary, rounds int) {
	g.Helper()
	current, last := harness.MustEtcd(g.T, "3.7"), harness.MustEtcd(g.T, "3.6")
	for range rounds {
		g.replaceBinaries(service, current)
		g.replaceBinaries(service, target)
	}
	g.reaches("3.7.0", "3.7.0", "")
	_, err := g.Members[0].Client(g.T).Maintenance.Downgrade(g.ctx, &pb.DowngradeRequest{Action: pb.DowngradeRequest_ENABLE, Version: "3.6.0"})
	g.must(err)
	g.reaches("3.6.0", "3.6.0", "3.6.0")
	g.replaceBinaries(service, last)
	g.reaches("3.6.0", "3.6.0", "")
}

// TestBeside35 adds the target to a new etcd 3.5 cluster, whose log still contains the first entry.
// The target must keep working when the 3.5 member restarts, because that member publishes its name
// through the v2 API each time.
func TestBeside35(t *testing.T) {
	t.Parallel()
	old, target := harness.MustEtcd(t, "3.5"), harness.MustTarget(t)
	g := start(t, nil, old)
	g.putByAll("before")
	g.Join(g.ctx, target, false)
	g.putByAll("joined")
	g.Members[0].Kill()
	g.Revive(0, old)
	for _, s := range g.Members {
		g.caughtUp(s.Client(t))
	}
	g.putByAll("restarted")
	g.named()
	g.agree()
}

// TestSnapshotFrom35 joins a cluster of etcd 3.5 that has discarded the first entries of its log,
// so that the new member receives the leader's database.
func TestSnapshotFrom35(t *testing.T) {
	t.Parallel()
	old, target := harness.MustEtcd(t, "3.5"), harness.MustTarget(t)
	g := start(t, []string{"--snapshot-count=100"}, old)
	l := g.load()
	l.await(g, 5500) // etcd 3.5 keeps 5,000 entries before the last snapshot.
	l.end()
	s, _ := g.Join(g.ctx, target, false)
	g.gotSnapshot(s)
	s.Kill()
	g.Revive(1, target)
	g.putByAll("joined")
	g.named()
	l.check(g)
	g.agree()
}

// TestKilled35 starts on the files of an etcd 3.5 server that was killed before its database
// contained the first entries of its log.
func TestKilled35(t *testing.T) {
	t.Parallel()
	old, target := harness.MustEtcd(t, "3.5"), harness.MustTarget(t)
	g := start(t, nil, old)
	g.Members[0].Kill()
	g.Revive(0, target)
	g.putByAll("after")
	g.named()
}

// putByAll writes the key through each member.
func (g *group) putByAll(key string) {
	g.Helper()
	for _, s := range g.Members {
		c := s.Client(g.T)
		g.insist(func() error {
			_, err := c.KV.Put(g.ctx, &pb.PutRequest{Key: []byte(key), Value: []byte(s.Addr)})
			return err
		})
	}
}

// named waits until every member knows the names of all members.
func (g *group) named() {
	g.Helper()
	for _, s := range g.Members {
		c := s.Client(g.T)
		for {
			r, err := c.Cluster.MemberList(g.ctx, &pb.MemberListRequest{})
			nameless := 0
			for _, m := range r.GetMembers() {
				if m.Name == "" || len(m.ClientURLs) == 0 {
					nameless++
				}
			}
			if err == nil && len(r.Members) == len(g.Members) && nameless == 0 {
				break
			}
			select {
			case <-g.ctx.Done():
				g.Fatalf("%s at %s lists %v, %v", s.Bin.Label, s.Addr, r, err)
			case <-time.After(50 * time.Millisecond):
			}
		}
	}
}
