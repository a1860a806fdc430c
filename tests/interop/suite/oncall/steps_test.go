package oncall

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"mainstay.dev/tests/interop/suite/harness"
)

type action func(c *cluster, choice int)

// kinds are the steps. The weight says how often each is drawn, for a cluster with at least so many members.
var kinds = []struct {
	name            string
	weight, members int
	do              action
}{
	{"write", 3, 1, writing((*cluster).writeKeys)},
	{"user", 1, 1, serving((*cluster).changeUser)},
	{"lock", 1, 1, writing((*cluster).handOverLock)},
	{"delete", 2, 1, serving((*cluster).deleteKeys)},
	{"undo", 2, 1, writing((*cluster).undo)},
	{"revoke", 2, 1, serving((*cluster).revoke)},
	{"rekey", 2, 1, func(c *cluster, _ int) { c.do("cert", "user", "root", "--overwrite") }},
	{"command", 4, 1, (*cluster).anyCommand},
	{"interrupt", 1, 1, (*cluster).interrupt},
	{"back-up", 2, 1, serving((*cluster).backUp)},
	{"prune", 2, 1, func(c *cluster, _ int) {
		c.do("backup", "prune", "--to", c.location(), "--key-file", c.keyFile(), "--yes")
	}},
	{"gate", 1, 3, whole((*cluster).gate)},
	{"retire", 1, 3, serving((*cluster).retire)},
	{"paste", 0, 1, (*cluster).paste},

	{"down", 3, 3, whole((*cluster).down)},
	{"hang", 1, 3, whole((*cluster).hang)},
	{"fill", 1, 1, writing((*cluster).fill)},
	{"mend", 1, 1, (*cluster).mend},
	{"wipe", 1, 3, whole((*cluster).replace)},
	{"practise", 2, 1, writing((*cluster).practise)},
	{"practise-in-outage", 1, 1, writing((*cluster).practiseInOutage)},
	{"outage", 2, 1, serving((*cluster).outage)},
	{"roll-back", 2, 1, writing(whole((*cluster).rollBack))},
	{"lose-quorum", 3, 3, writing((*cluster).loseQuorum)},
	{"lose-cluster", 2, 1, writing((*cluster).loseCluster)},
	{"restore-twice", 2, 1, writing(whole((*cluster).restoreTwice))},
	{"copy-db", 1, 1, writing(whole((*cluster).copyDatabase))},
	{"recover-hastily", 1, 3, whole((*cluster).recoverHastily)},
	{"refound", 1, 3, writing(whole((*cluster).refound))},
}

func kindOf(name string) action {
	for _, kind := range kinds {
		if kind.name == name {
			return kind.do
		}
	}
	return nil
}

func only(condition func(*cluster) bool, do action) action {
	return func(c *cluster, choice int) {
		if condition(c) {
			do(c, choice)
		}
	}
}

func serving(do action) action { return only((*cluster).hasQuorum, do) }
func whole(do action) action   { return only((*cluster).isWhole, do) }
func writing(do action) action { return serving(only(func(c *cluster) bool { return !c.isFull }, do)) }

func (c *cluster) next() int { c.serial++; return c.serial }

func (c *cluster) put(key string) {
	value := fmt.Sprint(c.name, c.next())
	c.insist(func(ctx context.Context, k *harness.Client) error {
		reply, err := k.KV.Put(ctx, &pb.PutRequest{Key: []byte(key), Value: []byte(value)})
		c.reached = max(c.reached, reply.GetHeader().GetRevision())
		return err
	})
	c.expected.keys[key], c.lastValues[key] = value, value
}

func (c *cluster) writeKeys(choice int) {
	for n := range 3 {
		c.put(fmt.Sprint("app/", choice%2+n))
	}
}

// ignoring takes an error with this text for the answer to a repeated request.
func ignoring(text string, err error) error {
	if err != nil && strings.Contains(err.Error(), text) {
		return nil
	}
	return err
}

func (c *cluster) addUser(name string) {
	c.insist(func(ctx context.Context, k *harness.Client) error {
		_, err := k.Auth.UserAdd(ctx, &pb.AuthUserAddRequest{Name: name, Options: &authpb.UserAddOptions{NoPassword: true}})
		return ignoring("already exists", err)
	})
	c.expected.users = slices.Sorted(slices.Values(append(c.expected.users, name)))
}

// changeUser deletes a user, or adds one.
func (c *cluster) changeUser(choice int) {
	at := slices.IndexFunc(c.expected.users, func(name string) bool { return name != "root" && name != "judge" })
	if at < 0 || choice%2 == 1 {
		c.addUser(fmt.Sprint("user", c.next()))
		return
	}
	c.insist(func(ctx context.Context, k *harness.Client) error {
		_, err := k.Auth.UserDelete(ctx, &pb.AuthUserDeleteRequest{Name: c.expected.users[at]})
		return ignoring("not found", err)
	})
	c.expected.users = slices.Delete(c.expected.users, at, at+1)
}

func (c *cluster) handOverLock(int) {
	lease := int64(c.next())
	c.insist(func(ctx context.Context, k *harness.Client) error {
		_, err := k.Lease.LeaseGrant(ctx, &pb.LeaseGrantRequest{ID: lease, TTL: 7200})
		if err = ignoring("already exists", err); err == nil {
			_, err = k.KV.Put(ctx, &pb.PutRequest{Key: []byte(lockKey), Lease: lease})
		}
		return err
	})
	c.expected.holder = lease
}

func (c *cluster) deleteKeys(choice int) {
	// The prefix is deleted in one of three cases.
	key := []string{"app/0", "app/1", "app/"}[choice%3]
	said := c.do("del", "--prefix", key, "--yes")
	found := c.observe().keys
	for name := range c.expected.keys {
		// A command that has failed may have acted or not.
		if _, isLeft := found[name]; strings.HasPrefix(name, key) && (said.err == nil || !isLeft) {
			delete(c.expected.keys, name)
		}
	}
}

// undo takes a deletion back, or only reads the plan and its advice.
func (c *cluster) undo(choice int) {
	c.do([]string{"undo", "--prefix", "app/", "--yes"}[:4-choice%2]...)
	c.checkUndone()
}

func (c *cluster) revoke(int) {
	name := fmt.Sprint("guest", c.next())
	c.need("cert", "user", name, "--dir", c.certs())
	pair := c.pair(name)
	if said := c.do("cert", "revoke", name); said.err == nil || strings.Contains(said.stderr, "the list is stored") {
		c.revoked = append(c.revoked, pair)
	}
}

// commands change none of the programs' keys and users, and nothing in the other cluster.
var commands = []string{
	"status", "status", "doctor", "health", "fleet", "member list", "du", "lease list", "quota list", "cert show", "cert sync",
	"cert renew", "get app/ --prefix", "history app/1", "kv export --prefix app/", "backup list", "backup show", "backup verify",
	"backup drill", "compact --yes", "put note x", "quota set other/ --bytes 10%", "member lead db1", "recover plan",
}

var healthy = regexp.MustCompile(`(?m)^(context \w+: )?(cluster \w+ . )?healthy\b`)

func (c *cluster) anyCommand(choice int) {
	line := commands[choice%len(commands)]
	said := c.do(strings.Fields(line)...)
	if line == "status" && healthy.MatchString(said.stdout) && (!c.isWhole() || c.isFull) {
		c.fault("false-health", "%s", said.text())
	}
	if strings.Contains(said.stdout, "can be restored up to now") && c.hasQuorum() {
		c.checkBackup()
	}
}

// interrupt kills a command soon after its start.
func (c *cluster) interrupt(choice int) {
	line := []string{"backup drill", "backup verify", "compact --yes", "cert sync", "undo --prefix app/ --yes"}[choice%5]
	ctx, cancel := context.WithTimeout(c.Context(), time.Duration(choice+1)*10*time.Millisecond)
	defer cancel()
	cmd := c.command(ctx, append([]string{"--context", c.name}, strings.Fields(line)...)...)
	// A drill has started a member, which must not outlive the test.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	c.Logf("$ mainstay %s: %v", line, cmd.Run())
	if c.hasQuorum() {
		c.checkUndone()
	}
}

func (c *cluster) backUp(choice int) {
	args := []string{"backup", "now", "--to", c.location()}
	if c.isLocked {
		args = append(args, "--encrypt-to", c.keyFile())
	}
	for range 1 + choice%8 {
		c.checkLocation()
		before := len(c.fulls)
		said := c.do(args...)
		if c.checkLocation(); said.err == nil && len(c.fulls) == before {
			c.fault("false-success", "there is no new full backup")
		}
	}
}

// gate restarts a member if the gate agrees. Before that, the operator may leave an old pair of keys beside the member's.
func (c *cluster) gate(choice int) {
	m := c.members[choice%len(c.members)]
	var spares []string
	for _, kind := range []string{".crt", ".key"}[:2*(choice/3%2)] {
		spares = append(spares, m.dir+"/certs/old"+kind)
		c.write(spares[len(spares)-1], c.read(m.dir+"/certs/"+m.name+kind))
	}
	if c.do("member", "ok-to-stop", m.name).err == nil {
		c.must(m.process.Stop(patience))
		c.start(m)
		c.await("the start", func() error {
			if !m.isUp() {
				c.fault("gate-false", "%s may be stopped, but does not start", m.name)
			}
			_, err := m.listMembers()
			return err
		})
	}
	for _, spare := range spares {
		c.must(os.Remove(spare))
	}
}

// retire removes the last of three members.
func (c *cluster) retire(int) {
	if len(c.members) == 3 && c.members[0].isUp() && c.members[1].isUp() {
		said := c.do("member", "remove", c.members[2].name, "--yes")
		if c.dropRemoved(); said.err == nil && len(c.members) == 3 {
			c.fault("false-success", "the member is still listed")
		}
	}
}
