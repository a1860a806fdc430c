package cluster

import (
	"flag"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"mainstay.dev/tests/interop/suite/harness"
)

var thousandsFlag = flag.Int("thousands", 1, "TestHashes: how many thousands of revisions go between any two disturbances")

// TestHashes compares the hashes of members in a mixed cluster under load, while the leader changes
// and members are paused, killed, and sent snapshots.
func TestHashes(t *testing.T) {
	for _, mix := range []string{"eet", "ett"} {
		t.Run(mix, func(t *testing.T) {
			bins := harness.Mix(t, mix)
			g := startWithin(t, limit+time.Duration(*thousandsFlag)*time.Minute, []string{"--snapshot-count=500", "--snapshot-catchup-entries=50"}, bins...)
			g.addData()
			l, h := g.pacedLoad(loadPause), g.compareHashes()
			for i := range bins {
				h.await(g, *thousandsFlag)
				g.Lead(g.ctx, (i+1)%len(bins))
				g.snapshotUnderLoad(l, i, bins[i])
				h.await(g, *thousandsFlag)
				g.must(g.Members[i].Pause())
				l.await(g, 100)
				g.must(g.Members[i].Resume())
				// Wait until the member has caught up. Otherwise the next leader could send it a snapshot and then
				// keep the whole log for a while, which would delay the snapshot that the next round needs.
				g.caughtUp(g.Members[i].Client(t))
			}
			h.await(g, *thousandsFlag)
			h.check(g, 7**thousandsFlag)
			l.check(g)
			g.agree()
			g.checkData()
		})
	}
}

// TestSelfHashes checks that the comparison detects a member with different data.
func TestSelfHashes(t *testing.T) {
	g := start(t, nil, harness.Mix(t, "e")...)
	other := start(t, nil, harness.Mix(t, "e")...)
	for _, each := range []*group{g, other} {
		c := each.Members[0].Client(t)
		for n := range hashEvery + 1 {
			value := "same"
			if each == other && n == hashEvery/2 {
				value = "different"
			}
			each.put(c, "k", []byte(value))
		}
		r, err := c.KV.Range(each.ctx, &pb.RangeRequest{Key: []byte("k"), CountOnly: true})
		g.must(err)
		if r.Header.Revision <= hashEvery {
			t.Fatalf("the revision is %d only", r.Header.Revision)
		}
	}
	// The comparison treats both servers as members of one cluster.
	h := g.compareHashes()
	h.use(append(g.addrs(), other.addrs()...))
	select {
	case <-h.grown:
	case <-g.ctx.Done():
	}
	h.wait.Wait()
	if h.fault == nil || !strings.Contains(h.fault.Error(), "revision 1000") {
		t.Fatalf("a different value in the history of revision 1000 gives %v", h.fault)
	}
}
