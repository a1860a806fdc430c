package cluster

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"mainstay.dev/tests/interop/suite/harness"
)

// TestReplace removes members of one kind and adds members of the other kind, in clusters with
// either kind as the majority. The leader is one of the removed members. Leases, users and roles
// must be kept.
func TestReplace(t *testing.T) {
	t.Parallel() // It mostly waits until members are considered healthy.
	for _, mix := range []string{"eet", "ett"} {
		t.Run(mix, func(t *testing.T) {
			g := start(t, []string{"--snapshot-count=100"}, harness.Mix(t, mix)...)
			g.addData()
			l, h := g.pacedLoad(loadPause), g.compareHashes()
			for i, kind := range []string{"t", "e", "t"} {
				l.await(g, 50)
				if i > 0 {
					g.Lead(g.ctx, i)
				}
				g.Remove(g.ctx, i)
				if log := g.Members[i].LogTail(100); !strings.Contains(log, "removed from the cluster") && !strings.Contains(log, "has been permanently removed") {
					g.Errorf("a removed member of %s says\n%s", g.Members[i].Bin.Label, log)
				}
				g.useMembers(l)
				server, id := g.Join(g.ctx, harness.Mix(t, kind)[0], true)
				g.promote(id)
				g.caughtUp(server.Client(t))
				g.useMembers(l)
				h.await(g, 1)
			}
			l.await(g, 50)
			h.check(g, 3)
			l.check(g)
			g.agree()
			g.checkData()
		})
	}
}

// addrs returns the addresses of the running members.
func (g *group) addrs() []string {
	var addrs []string
	for _, i := range g.Running() {
		addrs = append(addrs, g.Members[i].Addr)
	}
	return addrs
}

// addData creates leases with keys, users and roles. Authentication stays disabled.
func (g *group) addData() {
	g.Helper()
	c := g.Members[0].Client(g.T)
	for i := range int64(5) {
		_, err := c.Lease.LeaseGrant(g.ctx, &pb.LeaseGrantRequest{ID: 900 + i, TTL: 5000 + i})
		g.must(err)
		_, err = c.KV.Put(g.ctx, &pb.PutRequest{Key: fmt.Appendf(nil, "leased/%d", i), Lease: 900 + i})
		g.must(err)
		role, user := fmt.Sprintf("role%d", i), fmt.Sprintf("user%d", i)
		_, err = c.Auth.RoleAdd(g.ctx, &pb.AuthRoleAddRequest{Name: role})
		g.must(err)
		_, err = c.Auth.UserAdd(g.ctx, &pb.AuthUserAddRequest{Name: user, Password: "secret"})
		g.must(err)
		_, err = c.Auth.UserGrantRole(g.ctx, &pb.AuthUserGrantRoleRequest{User: user, Role: role})
		g.must(err)
	}
}

// checkData checks that every member has the data that [group.addData] created.
func (g *group) checkData() {
	g.Helper()
	for _, i := range g.Running() {
		c, who := g.Members[i].Client(g.T), g.Members[i].Bin.Label
		leases, err := c.Lease.LeaseLeases(g.ctx, &pb.LeaseLeasesRequest{})
		g.must(err)
		var ids []int64
		for _, lease := range leases.Leases {
			ids = append(ids, lease.ID)
		}
		slices.Sort(ids)
		if !slices.Equal(ids, []int64{900, 901, 902, 903, 904}) {
			g.Errorf("%s has the leases %v", who, ids)
		}
		for n := range 5 {
			user, err := c.Auth.UserGet(g.ctx, &pb.AuthUserGetRequest{Name: fmt.Sprintf("user%d", n)})
			g.must(err)
			if !slices.Equal(user.Roles, []string{fmt.Sprintf("role%d", n)}) {
				g.Errorf("%s: user%d has the roles %v", who, n, user.Roles)
			}
		}
	}
}

// TestAutoTLS tests members that create their own certificates.
func TestAutoTLS(t *testing.T) {
	bins := harness.Mix(t, "ett")
	g := groupOf(t, limit, harness.StartAutoTLSCluster(t, nil, bins...))
	for i := range 2 {
		g.Lead(g.ctx, i)
		g.write(20)
	}
	g.Members[1].Kill()
	g.Revive(1, bins[1])
	g.agree()
}

// TestPeerTLS tests members that authenticate each other with certificates. Each kind leads once,
// and each receives a snapshot from the other kind.
func TestPeerTLS(t *testing.T) {
	args := []string{"--snapshot-count=50", "--snapshot-catchup-entries=10"}
	bins := harness.Mix(t, "ett")
	g := groupOf(t, limit, harness.StartSecureCluster(t, args, bins...))
	for i := range 2 {
		g.Lead(g.ctx, 1-i)
		g.write(50)
		g.Members[i].Kill()
		g.write(300)
		g.compact(100)
		g.Revive(i, bins[i])
		g.agree()
		g.gotSnapshot(g.Members[i])
	}
}
