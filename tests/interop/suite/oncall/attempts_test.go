package oncall

import (
	"context"
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"mainstay.dev/tests/interop/suite/harness"
)

// restoreTwice loses the cluster, and gives up attempts that clients have used, but that never wrote to the backup. The first is a
// restore or a recovery, and each further one a recovery of the one before.
func (c *cluster) restoreTwice(choice int) {
	c.awaitBackup()
	c.killAll()
	first, all, stored := c.members[0], c.members, c.expected.clone()
	first.lacksBackup = true
	for attempt := range 1 + choice/2%2 {
		first.kill()
		if attempt > 0 || choice%2 == 1 && len(all) > 1 {
			if said := c.recoverFrom(first, acceptLoss); said.err != nil {
				c.fault("stuck", "the recovery is refused: %s", said.text())
			}
			c.start(first)
		} else {
			c.restore(first)
		}
		c.awaitVoters(first, 1)
		c.members = all[:1]
		c.writeKeys(choice)
		if attempt == 0 && choice/2%2 == 1 {
			// A plan has a recovery only for a cluster that has lost its quorum.
			c.insist(func(ctx context.Context, k *harness.Client) error {
				_, err := k.Cluster.MemberAdd(ctx, &pb.MemberAddRequest{PeerURLs: []string{c.scratch.peerURL()}})
				return err
			})
		}
		// Nobody gives a cluster up within a second of its making.
		time.Sleep(time.Second)
	}
	c.members, c.expected, first.lacksBackup = all, stored, false

	said := c.restore(first)
	c.rejoin(first)
	found := c.observe()
	if !found.equal(stored) {
		c.fault("lost-unsaid", "%s is restored with %v instead of %v", c.name, found, stored)
	}
	c.accept(said, found, false)
}

// copyDatabase copies the database file of a member soon after a write, as etcd's guide and Talos offer, and restores it.
func (c *cluster) copyDatabase(choice int) {
	m, spare := c.members[0], c.scratch
	restart := func(flags ...string) {
		c.must(m.process.Stop(patience))
		c.start(m, flags...)
		c.awaitVoters(m, len(c.members))
	}
	// Near its quota, a member commits each write at once.
	restart("--quota-backend-bytes=2147483648")
	c.writeKeys(choice)
	// The promise is one of time: a tenth of a second after the last write.
	time.Sleep(2 * time.Second)
	copied := c.path(fmt.Sprint(c.name, c.next(), ".db"))
	c.must(m.process.Pause())
	c.write(copied, c.read(m.data()+"/member/snap/db"))
	c.must(m.process.Resume())
	restart()

	c.wipe(spare)
	command := [][]string{{"etcdutl", "snapshot", "restore", "--skip-hash-check"}, {"restore", "--from"}}[choice%2]
	said := c.run(append(command, copied, "--data-dir", spare.data(), "--name", spare.name,
		"--initial-cluster", spare.alone(), "--initial-advertise-peer-urls", spare.peerURL())...)
	if said.err != nil {
		c.fault("not-restored", "%s", said.text())
	}
	c.start(spare)
	defer spare.kill()
	c.awaitVoters(spare, 1)
	var found state
	c.await("the restored state", func() error { return spare.call(found.read) })
	if !found.equal(c.expected) {
		c.fault("copy-stale", "the database file of %s has %v instead of %v", m.name, found, c.expected)
	}
}
