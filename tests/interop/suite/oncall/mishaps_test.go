package oncall

import (
	"context"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"mainstay.dev/tests/interop/suite/harness"
)

// dispensable is a member without which the cluster works; nil if there is none.
func (c *cluster) dispensable(choice int) *machine {
	if len(c.members) < 3 {
		return nil
	}
	// Members that share a client URL reach their own cluster only through the first.
	if c.sharesURL {
		return c.members[1+choice%2]
	}
	return c.members[choice%3]
}

// down kills a member. It falls behind if the programs go on writing.
func (c *cluster) down(choice int) {
	if m := c.dispensable(choice); m != nil {
		m.kill()
		if choice/3%4 != 0 {
			writing((*cluster).writeKeys)(c, choice)
		}
	}
}

func (c *cluster) hang(choice int) {
	if m := c.dispensable(choice); m != nil {
		c.must(m.process.Pause())
		m.isHung = true
	}
}

func (c *cluster) fill(int) {
	// A command cannot defragment members that share a client URL.
	if c.sharesURL {
		return
	}
	for n := 0; !c.isFull; n++ {
		c.insist(func(ctx context.Context, k *harness.Client) error {
			_, err := k.KV.Put(ctx, &pb.PutRequest{Key: fmt.Append(nil, "junk/", n), Value: make([]byte, 512<<10)})
			c.isFull = err != nil && strings.Contains(err.Error(), "space exceeded")
			return ignoring("space exceeded", err)
		})
	}
	c.insist(func(ctx context.Context, k *harness.Client) error {
		reply, err := k.Maintenance.Alarm(ctx, &pb.AlarmRequest{})
		return unless(len(reply.GetAlarms()) > 0, "there is no alarm: %v", err)
	})
}

// mend starts the members that are down, and makes room. A member that resumes finds revoked clients waiting.
func (c *cluster) mend(int) {
	for _, m := range c.members {
		if m.isHung {
			var clients sync.WaitGroup
			served := make([]bool, len(c.revoked))
			for at, pair := range c.revoked {
				clients.Go(func() { served[at] = works(m, pair) })
			}
			c.must(m.process.Resume())
			m.isHung = false
			if clients.Wait(); slices.Contains(served, true) {
				c.fault("revoked-works", "%s has resumed, and served a revoked certificate", m.name)
			}
		} else if !m.isUp() {
			c.start(m)
		}
	}
	c.settle()
	if c.isFull {
		c.await("the deletion", func() error { return c.do("del", "--prefix", "junk/", "--yes").err })
		c.await("room", func() error {
			said := c.do("compact", "--yes")
			return unless(said.err == nil, "%s", said.text())
		})
		c.isFull = false
		c.put("app/room")
	}
}

// replace loses the disk of a member.
func (c *cluster) replace(choice int) {
	if m := c.dispensable(choice); m != nil {
		c.wipe(m)
		c.start(m, "--replace-lost-member")
		c.settle()
	}
}

// practise restores the backup on a spare machine, which gets the cluster's settings, and keeps running.
func (c *cluster) practise(int) {
	c.awaitBackup()
	c.restore(c.spare)
	c.awaitCopy()
	c.put("app/practised")
	c.awaitBackup()
	c.takeOver()
}

// awaitCopy waits until the spare machine has a lineage of its own. A restore must then ask which one is meant.
func (c *cluster) awaitCopy() {
	id := c.awaitVoters(c.spare, 1)
	c.ids = append(c.ids, id)
	c.await("the backup of the copy", func() error {
		c.checkLocation()
		return unless(slices.ContainsFunc(c.fulls, func(seal string) bool { return strings.Contains(seal, "-"+id+"/") }), "there is none")
	})
	c.wipe(c.scratch)
	said := c.quietly("restore", "--from", c.location(), "--key-file", c.keyFile(), "--data-dir", c.scratch.data())
	if said.err == nil || strings.Count(said.stderr, "--lineage") < 2 {
		c.fault("takeover-unsaid", "a restore beside a copy does not ask: %s", said.text())
	}
}

// takeOver confirms the cluster for its location, if the backup asks for that.
func (c *cluster) takeOver() {
	c.awaitBackup()
	args := []string{"backup", "now", "--to", c.location(), "--take-over"}
	if c.isLocked {
		args = append(args, "--encrypt-to", c.keyFile())
	}
	if strings.Contains(c.quietly("backup", "show", "--from", c.location()).stdout, "--take-over") {
		c.await("the confirmation", func() error { return c.do(args...).err })
	}
}

// practiseInOutage starts a practice copy while the cluster is down. Nothing tells it from a successor, until
// the operator confirms the cluster that is back.
func (c *cluster) practiseInOutage(int) {
	c.awaitBackup()
	c.killAll()
	c.restore(c.spare)
	c.awaitCopy()
	c.await("the practice", func() error {
		return c.spare.call(func(ctx context.Context, k *harness.Client) error {
			_, err := k.KV.Put(ctx, &pb.PutRequest{Key: []byte("app/practice"), Value: []byte("of the copy")})
			if err == nil {
				_, err = k.KV.DeleteRange(ctx, &pb.DeleteRangeRequest{Key: []byte("app/practice")})
			}
			return err
		})
	})
	c.mend(0)
	c.takeOver()
	c.spare.kill()
	c.put("app/returned")
	c.checkBackup()
}

// outage stops all members. Beside a practice copy it lasts longer than a writer's silence and its next attempt.
func (c *cluster) outage(int) {
	c.killAll()
	if c.spare.isUp() {
		// Nothing shows that the copy has given up for good.
		_ = retry(80*time.Second, func() error { c.checkLocation(); return context.DeadlineExceeded })
	}
	c.mend(0)
}

// rollBack saves a snapshot, makes a mistake, and restores the snapshot with etcd's tool and the old flags.
func (c *cluster) rollBack(choice int) {
	c.awaitBackup()
	snapshot, saved := c.path(fmt.Sprint(c.name, c.next(), ".db")), c.expected.clone()
	c.await("a snapshot", func() error {
		return c.run("etcdctl", "snapshot", "save", snapshot, "--endpoints", c.members[0].clientURL(),
			"--cacert", c.certs()+"/ca.crt", "--cert", c.certs()+"/judge.crt", "--key", c.certs()+"/judge.key").err
	})
	[]action{(*cluster).changeUser, (*cluster).changeUser, (*cluster).writeKeys}[choice%3](c, choice/3)
	c.awaitBackup()
	c.killAll()
	for _, m := range c.members {
		c.wipe(m)
		c.need("etcdutl", "snapshot", "restore", snapshot, "--data-dir", m.data(), "--name", m.name,
			"--initial-cluster", c.founders, "--initial-advertise-peer-urls", m.peerURL())
	}
	c.mend(0)
	c.expected, c.reached = saved, 0
	maps.Copy(c.lastValues, saved.keys)
	c.put("app/rolled-back")
	c.checkBackup()
}

// rejoin lets the other members join a new cluster of one.
func (c *cluster) rejoin(first *machine) {
	c.ids = append(c.ids, c.awaitVoters(first, 1))
	voters := 1
	for _, m := range c.members {
		if m != first {
			c.wipe(m)
			c.start(m, "--join", first.clientURL())
			voters++
			c.awaitVoters(m, voters)
		}
	}
	c.takeOver()
}

var stateFlag = regexp.MustCompile(`--state (\S+)`)

// recoverFrom follows the plan for a stopped member, and answers a refusal with one of the `choices`.
func (c *cluster) recoverFrom(m *machine, choices ...string) result {
	plan := c.do("recover", "plan", m.data())
	state := stateFlag.FindStringSubmatch(plan.stdout)
	if state == nil {
		return result{err: fmt.Errorf("the plan has no recovery: %s", plan.text())}
	}
	said := c.choose(c.do("recover", "apply", m.data(), "--state", state[1]), choices...)
	if said.chosen == "restore" && said.err == nil {
		c.wipe(m)
		c.must(os.Rename(m.data()+".restored", m.data()))
	}
	return said
}

// loseQuorum loses all members but one. That is the one that was down, if there is one: its machine was not in the fire.
func (c *cluster) loseQuorum(choice int) {
	if len(c.members) == 1 {
		return
	}
	c.awaitBackup()
	survivor := c.members[choice%len(c.members)]
	if at := slices.IndexFunc(c.members, func(m *machine) bool { return !m.isUp() }); at >= 0 {
		survivor = c.members[at]
	}
	c.killAll()
	said := c.recoverFrom(survivor, []string{"restore", acceptLoss}[choice/3%2])
	if said.err != nil {
		c.fault("stuck", "the recovery is refused")
	}
	// The survivor may not be the member whose URL all have advertised.
	c.sharesURL = false
	c.start(survivor)
	c.rejoin(survivor)
	found := c.observe()
	if !(maps.Equal(found.keys, c.expected.keys) && slices.Equal(found.users, c.expected.users)) && said.chosen != acceptLoss {
		c.fault("lost-unsaid", "%s has %v, and its backup has %v", c.name, found, c.expected)
	}
	c.accept(said, found, false)
}

// loseCluster loses all members, right after a last change, and restores the newest state or that before a mistake.
func (c *cluster) loseCluster(choice int) {
	goesBack, last, isStopped := choice%2 == 1, choice/2%3, choice/6%2 == 1 && len(c.members) == 1
	stored := c.expected.clone()
	var flags []string
	if goesBack {
		// In its first minute a restored cluster has no backup, and says so. No revision of that time can be restored.
		c.awaitBackup()
		flags = []string{"--revision", fmt.Sprint(c.header().Revision)}
		c.put("app/mistake")
		// The users of a revision are known only as exactly as the writer looks at them.
		c.awaitBackup()
		c.put("app/mistake")
	}
	c.awaitBackup()
	[]action{(*cluster).handOverLock, (*cluster).changeUser, func(c *cluster, _ int) { c.put("app/last") }}[last](c, 0)
	if isStopped {
		c.must(c.members[0].process.Stop(patience))
	}
	c.killAll()
	var choices []string
	if goesBack {
		choices = []string{[]string{"--users=newest", "--users=old"}[choice/12%2]}
	}
	said := c.restoreChoosing(c.members[0], choices, flags...)
	c.rejoin(c.members[0])
	found := c.observe()
	// A member that is killed takes the changes of its last second with it.
	mayLose := goesBack || !isStopped
	if !maps.Equal(found.keys, c.expected.keys) && !(mayLose && maps.Equal(found.keys, stored.keys)) || goesBack && !maps.Equal(found.keys, stored.keys) {
		c.fault("lost-unsaid", "%s is restored with %v, from %v and then %v", c.name, found, stored, c.expected)
	}
	isLastChangeLost := !isStopped && slices.Equal(found.users, stored.users)
	isChosen := said.chosen == "--users=old" && slices.Equal(found.users, stored.users)
	if !slices.Equal(found.users, c.expected.users) && !isLastChangeLost && !isChosen {
		c.fault("users-unsaid", "%s is restored with %v instead of %v", c.name, found.users, c.expected.users)
	}
	c.accept(said, found, !isStopped)
}

// recoverHastily takes one stopped member for the last, while the others work.
func (c *cluster) recoverHastily(choice int) {
	if len(c.members) < 3 {
		return
	}
	m := c.members[choice%2]
	m.kill()
	c.observe()
	if c.recoverFrom(m, acceptLoss).err == nil {
		c.fault("two-clusters", "%s is recovered beside a cluster that works", m.name)
	}
	c.mend(0)
}

// refound starts two emptied members with their old flags, with which they must wait. Under the name etcd and without a backup,
// they found a cluster, and the third then starts as a cluster of its own.
func (c *cluster) refound(int) {
	if len(c.members) < 3 {
		return
	}
	c.isOver = true
	c.killAll()
	for _, m := range c.members[1:] {
		c.wipe(m)
		c.start(m)
	}
	for _, m := range c.members[1:] {
		c.await("the refusal of "+m.name, func() error {
			return unless(strings.Contains(m.process.Log(), "this member has no data"), "it has not said that it waits")
		})
	}
	for _, m := range c.members[1:] {
		c.wipe(m)
		m.isNamedEtcd, m.lacksBackup = true, true
		c.start(m)
	}
	c.await("the emptied members", func() error { _, err := c.members[1].listMembers(); return err })
	c.start(c.members[0], "--force-new-cluster")
	c.awaitVoters(c.members[0], 1)
	write := func(m *machine) (id uint64) {
		_ = m.call(func(ctx context.Context, k *harness.Client) error {
			reply, err := k.KV.Put(ctx, &pb.PutRequest{Key: []byte("app/split")})
			id = reply.GetHeader().GetClusterId()
			return err
		})
		return id
	}
	// The pair may serve until it has heard of the survivor.
	var sightings []time.Time
	_ = retry(time.Minute, func() error {
		pair := c.members[1]
		if !pair.isUp() || !c.members[2].isUp() {
			return nil
		}
		if id := write(pair); id != 0 && id == write(c.members[0]) {
			sightings = append(sightings, time.Now())
		}
		if len(sightings) == 0 || sightings[len(sightings)-1].Sub(sightings[0]) < 30*time.Second {
			return context.DeadlineExceeded
		}
		if said := c.do("status"); healthy.MatchString(said.stdout) {
			c.fault("two-clusters", "two clusters accept writes under one id, and the status is healthy")
		}
		return nil
	})
}
