package health

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"mainstay.dev/tests/interop/starter"
	"mainstay.dev/tests/interop/suite/harness"
)

// mishap is something that happens to the last voter, which runs our binary if any member does.
type mishap struct {
	name string
	// finding is what doctor must come to say.
	finding string
	fits    func(shape) bool
	act     func(*cluster, *member)
	// mend is what a person does where doctor has no cure for programs.
	mend func(*cluster, *member)
	// endsStart is set if the member then runs on, but would end at its next start.
	endsStart bool
	// isSlow is set if members need many checks to notice it.
	isSlow bool
}

// silencing are the mishaps after which a member answers nowhere.
var silencing = []string{"crash", "hang", "majority-crash", "never-started"}

func always(shape) bool        { return true }
func threeOfOurs(s shape) bool { return s.hasThree() && s.isOurs() }
func protected(s shape) bool   { return s.isProtected }
func secured(s shape) bool     { return s.hasTLS }

// unprotected shapes lack the setting that the misspelled variable was meant to give.
func unprotected(s shape) bool { return s.hasOurs() && !s.isProtected }

var mishaps = []mishap{
	{name: "calm", fits: always, act: func(*cluster, *member) {}},
	{name: "crash", finding: "member-down", fits: shape.hasThree, act: func(_ *cluster, m *member) { m.Kill() }},
	{name: "hang", finding: "member-down", fits: shape.hasThree, act: func(c *cluster, m *member) { c.check(m.Pause()) }},
	{name: "cut-off", finding: "no-leader", fits: shape.hasThree, act: func(c *cluster, m *member) { c.links.cut(m) }},
	{name: "majority-crash", finding: "no-quorum", fits: always, act: func(c *cluster, _ *member) {
		for _, m := range c.members[:len(c.voters)/2+1] {
			m.Kill()
		}
	}},
	{name: "never-started", finding: "member-down", fits: shape.hasThree, act: func(c *cluster, _ *member) {
		c.eventually(func() error { return c.says(c.root, "member add m9 "+c.scheme+"127.0.0.1:1 --voter", "added") })
	}},
	{name: "stalled-disk", finding: "disk-stalled", fits: threeOfOurs, act: fault("stalled")},
	{name: "slow-disk", finding: "disk-slow", fits: shape.hasOurs, act: fault("slow"), isSlow: true},
	{name: "hung-directory", finding: "checks-stalled", fits: shape.hasOurs, act: fault("hung"), isSlow: true},
	{name: "full-of-history", finding: "database-full", fits: func(s shape) bool { return !s.hasLearner }, act: fill(1)},
	{name: "full-of-keys", finding: "database-full", fits: always, act: fill(1000)},
	{name: "stale-alarm", finding: "corrupt", fits: func(s shape) bool { return threeOfOurs(s) && !s.hasTLS }, act: accuse},
	{name: "other-quota", finding: "settings-differ", fits: shape.hasThree, act: restartWith("--quota-backend-bytes=9000000")},
	{name: "other-limit", finding: "settings-differ", fits: threeOfOurs, act: restartWith("--max-txn-ops=1000")},
	{name: "other-retention", finding: "settings-differ", fits: protected, act: restartWith("--backup-keep=last=1")},
	{name: "other-backup-key", finding: "settings-differ", fits: protected, act: func(c *cluster, m *member) {
		c.restart(m, c.newBackupKey("other.key"))
	}},
	{name: "misspelled", finding: "setting-ignored", fits: unprotected, act: func(c *cluster, m *member) {
		m.env = []string{"ETCD_BAKUP_TO=backups"}
		c.restart(m)
	}},
	{name: "key-deleted", finding: "encryption-key", fits: protected, endsStart: true, act: func(c *cluster, m *member) {
		c.check(os.Remove(m.path("data.key")))
	}},
	{name: "log-directory-gone", finding: "restart-unsafe", fits: threeOfOurs, endsStart: true, act: func(c *cluster, m *member) {
		if !slices.Contains(m.flags, auditFlag) {
			c.check(os.Mkdir(m.path("audit"), 0o700))
			c.restart(m, auditFlag)
			c.eventually(c.isHealthy)
		}
		c.check(os.RemoveAll(m.path("audit")))
	}},
	{name: "log-deleted", finding: "restart-unsafe", fits: threeOfOurs, act: func(c *cluster, m *member) {
		segments, _ := filepath.Glob(m.path("data/member/wal/*.wal"))
		c.check(os.Remove(segments[0]))
		c.expect(c.root, 3, "member ok-to-stop "+m.name, ".wal")
	}, mend: func(c *cluster, m *member) {
		c.follow(step{"replace", m.name, []string{"--replace-lost-member"}})
	}},
	{name: "backup-unmounted", finding: "backup", fits: protected, isSlow: true, act: func(c *cluster, _ *member) {
		c.check(os.Rename(c.path("backups"), c.path("away")))
		c.check(os.WriteFile(c.path("backups"), nil, 0o600))
	}, mend: func(c *cluster, _ *member) {
		c.check(os.Remove(c.path("backups")))
		c.check(os.Rename(c.path("away"), c.path("backups")))
	}},
	{name: "backup-flag-dropped", finding: "backup-stopped", fits: protected, isSlow: true, act: func(c *cluster, _ *member) {
		c.eventually(func() error { return c.says(c.root, "get --prefix mainstay/backup/ --keys-only", "memory") })
		for _, m := range c.members {
			c.check(m.Stop(limit))
			m.flags = slices.DeleteFunc(m.flags, func(flag string) bool { return strings.HasPrefix(flag, "--backup-") })
			c.launch(m)
			c.check(c.await(m))
		}
		c.eventually(func() error { return c.says(c.root, "doctor", "del mainstay/backup/memory/") })
		c.expect(c.root, 0, "member ok-to-stop m1 --wait")
	}, mend: func(c *cluster, _ *member) {
		c.endBackup()
		// A single backup is no promise of more.
		c.expect(c.root, 0, "backup now --to single --encrypt-to none")
	}},
	{name: "second-backup-ended", finding: "backup-stopped", fits: protected, isSlow: true, act: func(c *cluster, _ *member) {
		writer := starter.Run(c, c.command(c.root, "backup", "run", "--to", "elsewhere", "--encrypt-to", "none"))
		c.eventually(func() error { return c.says(c.root, "get --prefix mainstay/backup/memory/", "elsewhere") })
		c.check(writer.Stop(limit))
	}, mend: func(c *cluster, _ *member) { c.endBackup() }},
	{name: "half-a-certificate", finding: "tls-files", fits: secured, endsStart: true, act: func(c *cluster, m *member) {
		c.check(os.Truncate(m.path("server.crt"), 300))
		// Even before the member's next check.
		c.expect(c.root, 3, "member ok-to-stop "+m.name)
	}},
	{name: "other-authority", finding: "certificate-usage", fits: secured, act: func(c *cluster, m *member) {
		authority{}.issue(c, c.path("other"), "etcd-ca", nil).issue(c, m.path("peer"), "peer", bothUses)
	}},
	{name: "server-only", finding: "certificate-usage", fits: secured, act: func(c *cluster, m *member) {
		c.authority.issue(c, m.path("peer"), "peer", serverOnly)
	}},
}

const auditFlag = "--mainstay-audit-log=audit/log"

func fault(file string) func(*cluster, *member) {
	return func(c *cluster, m *member) { c.check(os.WriteFile(m.path(file), nil, 0o600)) }
}

func restartWith(flag string) func(*cluster, *member) {
	return func(c *cluster, m *member) { c.restart(m, flag) }
}

// fill writes to this many keys in turn, until the database is full.
func fill(keys int) func(*cluster, *member) {
	return func(c *cluster, _ *member) {
		for i := range 200 {
			put := c.command(c.viewer, "put", fmt.Sprint("shop/", i%keys), "-")
			put.Stdin = strings.NewReader(strings.Repeat("x", 400_000))
			if out, _ := put.CombinedOutput(); strings.Contains(string(out), "database space exceeded") {
				return
			}
		}
		c.Fatal("the database does not fill")
	}
}

func accuse(c *cluster, m *member) {
	client, err := harness.Dial(m.client)
	c.check(err)
	defer client.Close()
	ctx := harness.Context(c.T, limit)
	status, err := client.Maintenance.Status(ctx, &pb.StatusRequest{})
	c.check(err)
	_, err = client.Maintenance.Alarm(ctx, &pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, MemberID: status.Header.MemberId, Alarm: pb.AlarmType_CORRUPT})
	c.check(err)
}

// endBackup runs the command with which doctor lets an operator say that a backup has ended.
func (c *cluster) endBackup() {
	c.expect(c.root, 0, regexp.MustCompile(`del mainstay/backup/memory/\w+`).FindString(c.expect(c.root, 3, "doctor"))+" --yes")
}
