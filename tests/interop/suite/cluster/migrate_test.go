package cluster

import (
	"testing"
	"time"

	"mainstay.dev/tests/interop/suite/harness"
)

// TestMigration replaces the binary of one member at a time, to the target and back, while clients
// log in and send requests. No client may see an error, except for requests that etcd itself loses.
func TestMigration(t *testing.T) {
	etcd, target := harness.MustEtcd(t, "3.7"), harness.MustTarget(t)
	g := start(t, []string{"--snapshot-count=100", fastLogins}, etcd, etcd, etcd)
	g.enableAuth()
	l, h := g.pacedLoad(loadPause), g.compareHashes()
	service := g.serve()
	g.replaceBinaries(service, target)
	g.replaceBinaries(service, etcd)
	service.assertNoErrors(g)
	h.check(g, 6)
	l.check(g)
	g.agree()
}

// TestMigrationFrom36 migrates a cluster from etcd 3.6 to the target. Before that, two members are
// switched to the target and back, which needs no downgrade while a 3.6 member remains.
func TestMigrationFrom36(t *testing.T) {
	old, target := harness.MustEtcd(t, "3.6"), harness.MustTarget(t)
	g := start(t, []string{"--snapshot-count=100", fastLogins}, old, old, old)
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
	service.assertNoErrors(g)
	h.check(g, 7)
	l.check(g)
	g.agree()
}

// replaceBinaries replaces the binaries of all members. The leader comes last, so that the leadership
// changes only once.
func (g *group) replaceBinaries(service *service, bin harness.Binary) {
	g.Helper()
	leader, err := g.Leader(g.ctx)
	g.must(err)
	for i := 1; i <= len(g.Members); i++ {
		g.replaceBinary(service, (leader+i)%len(g.Members), bin)
	}
}

// replaceBinary replaces the binary of one member while clients send requests.
//
// While an etcd leader transfers its leadership, it silently drops requests that followers forward to
// it, and their clients time out. If the member is such a leader, the leadership is therefore
// transferred first, and errors during the transfer are excused. Mainstay is stopped directly, and no
// errors are excused.
func (g *group) replaceBinary(service *service, i int, bin harness.Binary) {
	g.Helper()
	service.await(g, 200)
	leader, err := g.Leader(g.ctx)
	g.must(err)
	if leader == i && !g.Members[i].Bin.IsMainstay() {
		from := time.Now()
		g.Lead(g.ctx, (i+1)%len(g.Members))
		for _, s := range g.Members {
			g.caughtUp(s.Client(g.T))
		}
		service.excuse(from, time.Now())
	}
	g.Swap(i, bin)
	g.caughtUp(g.Members[i].Client(g.T))
	if g.user.User != "" {
		g.tokensWorkEverywhere()
	}
	service.await(g, 100)
	g.agreeNow()
}
