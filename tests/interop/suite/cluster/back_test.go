package cluster

import (
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"mainstay.dev/tests/interop/suite/harness"
)

// backLimit is the maximum duration of the tests for returning to 3.6. Each replaces every member
// at least twice.
const backLimit = 5 * time.Minute

// TestBackTo36Downgraded migrates a cluster from etcd 3.6 to the target, which raises the cluster
// version to 3.7. It then returns to etcd 3.6 through "downgrade enable".
func TestBackTo36Downgraded(t *testing.T) {
	old, target := harness.MustEtcd(t, "3.6"), harness.MustTarget(t)
	g, l, h := startOld(t, old)
	g.takeOver(l, h, old, target)
	g.reaches("3.7.0", "3.7.0", "")

	service := g.serve()
	service.await(g, 100)
	_, err := g.Members[0].Client(t).Maintenance.Downgrade(g.ctx, &pb.DowngradeRequest{Action: pb.DowngradeRequest_ENABLE, Version: "3.6.0"})
	g.must(err)
	g.reaches("3.6.0", "3.6.0", "3.6.0")
	g.replaceBinaries(service, old)
	service.assertNoErrors(g)
	// The downgrade ends when the last member has returned to 3.6.
	g.reaches("3.6.0", "3.6.0", "")
	g.finish(l, h, 9)
}

// TestBackTo36Emulated migrates a cluster from etcd 3.6 to members of the target that emulate
// version 3.6. Returning to etcd then needs no downgrade.
func TestBackTo36Emulated(t *testing.T) {
	old, target := harness.MustEtcd(t, "3.6"), harness.MustTarget(t)
	if !target.IsMainstay() {
		t.Skip("skipped: --emulate-version is a flag of mainstay")
	}
	target.Prefix = append(target.Prefix, "--emulate-version=3.6")
	g, l, h := startOld(t, old)
	g.takeOver(l, h, old, target)
	g.reaches("3.6.0", "3.6.0", "")

	// Restart all members at once with the target binary, so that each must rely on its own
	// directory.
	for _, s := range g.Members {
		s.Kill()
	}
	g.ReviveAll(target, target, target)
	h.await(g, 1)
	service := g.serve()
	g.replaceBinaries(service, old)
	service.assertNoErrors(g)
	g.reaches("3.6.0", "3.6.0", "")
	g.finish(l, h, 9)
}

// startOld starts an etcd 3.6 cluster that contains all kinds of data, and writes to it.
func startOld(t *testing.T, old harness.Binary) (*group, *load, *hashes) {
	t.Helper()
	t.Parallel() // It mostly waits for members to catch up.
	args := []string{"--snapshot-count=500", "--snapshot-catchup-entries=50"}
	g := startWithin(t, backLimit, args, old, old, old)
	g.addData()
	g.reaches("3.6.0", "3.6.0", "")
	return g, g.pacedLoad(loadPause), g.compareHashes()
}

// takeOver replaces the members one after the other. While the cluster is mixed, a member of each
// kind receives a snapshot from the other kind.
func (g *group) takeOver(l *load, h *hashes, old, target harness.Binary) {
	g.Helper()
	g.Swap(0, target)
	h.await(g, 1)
	g.Lead(g.ctx, 1)
	g.snapshotUnderLoad(l, 0, target)
	g.Lead(g.ctx, 0)
	g.snapshotUnderLoad(l, 1, old)
	h.await(g, 1)
	for i := 1; i < len(g.Members); i++ {
		g.Swap(i, target)
		h.await(g, 1)
	}
}

// reaches waits until every member reports the given cluster version, storage version and downgrade
// target (empty if no downgrade is in progress). The cluster version is read from the /version
// page.
func (g *group) reaches(cluster, storage, target string) {
	g.Helper()
	for _, s := range g.Members {
		c := s.Client(g.T)
		for {
			st, err := c.Maintenance.Status(g.ctx, &pb.StatusRequest{})
			if err == nil && st.StorageVersion == storage && st.DowngradeInfo.GetTargetVersion() == target && s.ClusterVersion() == cluster {
				break
			}
			select {
			case <-g.ctx.Done():
				g.Fatalf("%s at %s has cluster version %q instead of %q, and %v, %v", s.Bin.Label, s.Addr, s.ClusterVersion(), cluster, st, err)
			case <-time.After(50 * time.Millisecond):
			}
		}
	}
}

// finish ends the test: it checks the hashes and the writes.
func (g *group) finish(l *load, h *hashes, compared int) {
	g.Helper()
	h.await(g, 1)
	h.check(g, compared)
	l.check(g)
	g.agree()
	g.checkData()
}
