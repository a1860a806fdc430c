package service

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"mainstay.dev/tests/interop/suite/harness"
)

// Of five voters two are down, and the preferred one is cut off from a third. Only m1 reaches a quorum.
func TestPreferredMemberCannotWin(t *testing.T) {
	long(t)
	t.Parallel()
	bin := mainstay(t)
	if !harness.Inside(t) {
		return
	}
	ip := func(line string) {
		if out, err := exec.Command("ip", strings.Fields(line)...).CombinedOutput(); err != nil {
			t.Fatalf("ip %s: %v: %s", line, err, out)
		}
	}
	placements := make([]harness.Placement, 5)
	for i := range placements {
		placements[i].Host = fmt.Sprint("10.69.0.", 10+i)
		ip("address add " + placements[i].Host + "/32 dev lo")
	}
	placements[0].Command = []string{"env", "ETCD_LEADER_PRIORITY=1"}
	c := harness.StartPlacedCluster(t, []string{"--feature-gates=SetMemberLocalAddr=true"}, placements, bin, bin, bin, bin, bin)
	awaitPage(t, c.Members[0], "/metrics", "etcd_server_is_leader 1")
	c.Members[3].Kill()
	c.Members[4].Kill()
	// The rule for local addresses must come after those that cut the link.
	ip("rule add pref 100 lookup local")
	ip("rule del pref 0")
	ip("rule add pref 10 from 10.69.0.10 to 10.69.0.12 blackhole")
	ip("rule add pref 10 from 10.69.0.12 to 10.69.0.10 blackhole")
	awaitPage(t, c.Members[1], "/metrics", "etcd_server_is_leader 1")

	client := c.Members[1].Client(t)
	lease, err := client.Lease.LeaseGrant(t.Context(), &pb.LeaseGrantRequest{TTL: 5})
	check(t, err)
	first, err := client.KV.Put(t.Context(), &pb.PutRequest{Key: []byte("leased"), Lease: lease.ID})
	check(t, err)
	last := first
	for end := time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(200 * time.Millisecond) {
		last, err = client.KV.Put(t.Context(), &pb.PutRequest{Key: []byte("probe")})
		check(t, err)
	}
	wantKeys(t, c.Members[1], "leased", 0)
	terms := last.Header.RaftTerm - first.Header.RaftTerm
	t.Logf("%d new terms", terms)
	// One hand-over can fail before m0 has noticed that its link is dead.
	if terms > 2 {
		t.Fail()
	}
}
