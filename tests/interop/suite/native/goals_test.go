package native

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"mainstay.dev/tests/interop/suite/harness"
)

// ends runs a command that must exit with this code, and print these texts.
func (c tool) ends(t *testing.T, code int, stdin, args string, texts ...string) string {
	t.Helper()
	stdout, stderr, found := c.run(t, stdin, words(args)...)
	if found != code {
		t.Fatalf("%s: exit %d, not %d\n%s%s", args, found, code, stdout, stderr)
	}
	for _, text := range texts {
		if !strings.Contains(stdout+stderr, text) {
			t.Errorf("%s: %q is missing in\n%s%s", args, text, stdout, stderr)
		}
	}
	return stdout
}

// fill puts values of 200 kB until the database is full. `key` names the key of each put.
func (c tool) fill(t *testing.T, key func(n int) string) {
	t.Helper()
	for n := range 200 {
		if _, stderr, code := c.run(t, strings.Repeat("x", 200_000), "put", key(n), "-"); code != 0 {
			if !strings.Contains(stderr, "database space exceeded") {
				t.Fatal(stderr)
			}
			return
		}
	}
	t.Fatal("the database does not fill up")
}

const smallQuota = "--quota-backend-bytes=6000000"

// TestCompactOfLiveKeys compacts a database that its keys fill, and follows the advice.
func TestCompactOfLiveKeys(t *testing.T) {
	t.Parallel()
	ours := harness.MustTarget(t)
	for name, bin := range map[string]harness.Binary{"mainstay": ours, "3.5": harness.MustEtcd(t, "3.5"), "3.7": harness.MustEtcd(t, "3.7")} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			member := harness.Start(t, bin, harness.Options{Args: []string{smallQuota}})
			c := tool{ours.Path, member.Addr}
			c.fill(t, func(n int) string { return fmt.Sprint("live/", n) })
			if bin.IsMainstay() {
				c.ends(t, 3, "", "doctor", "the keys themselves fill it")
			} else {
				// A file of etcd has free pages by chance, which would make room under the first quota.
				if err := member.Stop(); err != nil {
					t.Fatal(err)
				}
				smaller := harness.Options{DataDir: member.DataDir, Metrics: true, Args: []string{"--quota-backend-bytes=2000000"}}
				c.endpoint = harness.Start(t, bin, smaller).Addr
			}
			c.ends(t, 1, "", "compact --yes", "not done: the database of", "the alarm NOSPACE remains", "delete keys")
			c.ends(t, 3, "", "health", "NOSPACE")
			c.ends(t, 0, "", "del live/ --prefix --yes")
			c.ends(t, 0, "", "compact --yes", "cleared the alarm")
			c.ends(t, 0, "", "put a b")
		})
	}
}

// TestCompactWithMemberDown must serve the others, and name the member that it has not reached.
func TestCompactWithMemberDown(t *testing.T) {
	t.Parallel()
	ours := harness.MustTarget(t)
	cluster := harness.StartCluster(t, []string{smallQuota}, ours, ours, ours)
	c := tool{ours.Path, cluster.Members[1].Addr}
	c.fill(t, func(int) string { return "busy" })
	if err := cluster.Members[0].Stop(); err != nil {
		t.Fatal(err)
	}
	c.ends(t, 0, "", "compact --dry-run", "defragments 2 members", "m0", "does not answer")
	c.ends(t, 1, "", "member remove m2 --dry-run", "not done", "they are no quorum")
	c.ends(t, 1, "", "compact --yes", "not done: member m0", "again when all members are back", "cleared the alarm")
	c.ends(t, 0, "", "put a b")
	c.ends(t, 1, "", "member remove m2 --yes", "they are no quorum")
	c.ends(t, 1, "", "member lead m0 --timeout 1s")
	cluster.Revive(0, ours)
	c.ends(t, 0, "", "compact --yes")
	tool{ours.Path, cluster.Members[0].Addr}.ends(t, 0, "", "put a c")
}

// TestCompactWithLearner must free a learner of ours, and must not stop at one of etcd, which refuses that.
func TestCompactWithLearner(t *testing.T) {
	t.Parallel()
	ours := harness.MustTarget(t)
	for _, bin := range []harness.Binary{ours, harness.MustEtcd(t, "3.7")} {
		cluster := harness.StartCluster(t, []string{smallQuota}, ours)
		c := tool{ours.Path, cluster.Members[0].Addr}
		cluster.Join(harness.Context(t, time.Minute), bin, true)
		for limit := time.Now().Add(time.Minute); !strings.Contains(c.ends(t, 0, "", "member list"), "learner"); {
			if time.Now().After(limit) {
				t.Fatal("the learner does not start")
			}
		}
		if bin.IsMainstay() {
			c.fill(t, func(int) string { return "busy" })
			c.ends(t, 0, "", "compact --yes", "cleared the alarm")
			c.ends(t, 0, "", "put a b")
		} else {
			c.ends(t, 0, "", "put a b")
			c.ends(t, 0, "", "compact --yes", "this learner cannot be defragmented")
		}
	}
}

// TestQuestions checks that each question names the cluster, and that neither it nor a dry run changes anything.
func TestQuestions(t *testing.T) {
	t.Parallel()
	ours := harness.MustTarget(t)
	cluster := harness.StartCluster(t, nil, ours)
	member := cluster.Members[0]
	c := tool{ours.Path, member.Addr}
	lease := strings.TrimSpace(c.ends(t, 0, "", "lease grant 1h"))
	c.ends(t, 0, "", "put k old")
	c.ends(t, 0, "", "put k v")
	c.ends(t, 0, "", "member add spare http://127.0.0.1:1")
	list, err := member.Client(t).Cluster.MemberList(t.Context(), &pb.MemberListRequest{})
	if err != nil {
		t.Fatal(err)
	}
	name := fmt.Sprintf("cluster %x (m0) at %s", list.Header.ClusterId, member.Addr)
	spare := list.Members[0]
	if !spare.IsLearner {
		spare = list.Members[1]
	}
	state := func() string {
		return c.ends(t, 0, "", "get k -o json") + c.ends(t, 0, "", "get k --rev 2") + c.ends(t, 0, "", "lease list -o name") + c.ends(t, 0, "", "member list -o name")
	}
	before := state()
	for _, command := range []string{
		"del k", "compact", "lease revoke " + lease, "kv import -",
		"member remove " + strconv.FormatUint(spare.ID, 16), "member add second http://127.0.0.1:2 --voter",
	} {
		c.ends(t, 2, `{"key":"k","value":"new"}`, command, name, "not done")
		c.ends(t, 0, `{"key":"k","value":"new"}`, command+" --dry-run --yes", name, "dry run")
	}
	if after := state(); after != before {
		t.Errorf("before:\n%s\nafter:\n%s", before, after)
	}
}

// TestDeletionOfLocks expects the question to name a lock only while its lease lives.
func TestDeletionOfLocks(t *testing.T) {
	t.Parallel()
	ours := harness.MustTarget(t)
	c := tool{ours.Path, harness.Start(t, ours, harness.Options{}).Addr}
	lease := strings.TrimSpace(c.ends(t, 0, "", "lease grant 1h"))
	c.ends(t, 0, "", "put app/data/1f v")
	if _, said, _ := c.run(t, "", "del", "app/", "--prefix"); strings.Contains(said, "lock") {
		t.Errorf("data counts as a lock: %s", said)
	}
	c.ends(t, 0, "", "put app/jobs/"+lease+" v --lease "+lease)
	c.ends(t, 2, "", "del app/ --prefix", `the lock "app/jobs" is in use`)
}

// TestSingleRequestsNotDone has the commands whose change is one request, which the cluster refuses here.
func TestSingleRequestsNotDone(t *testing.T) {
	t.Parallel()
	ours := harness.MustTarget(t)
	harness.EachServer(t, func(t *testing.T, bin harness.Binary) {
		member := harness.StartCluster(t, nil, bin).Members[0]
		c := tool{ours.Path, member.Addr}
		lease := strings.TrimSpace(c.ends(t, 0, "", "lease grant 1h"))
		c.ends(t, 0, "", "put k v --lease "+lease)
		c.ends(t, 1, "", "lease revoke 12 --yes", "there is no lease 12")
		c.ends(t, 1, "", "lease keep-alive 12 --once")
		c.ends(t, 1, "", "lease grant 9000000001", "too large")
		c.ends(t, 1, "", "member add m0 http://127.0.0.1:1", `is called "m0" already`)
		spare := strings.TrimSpace(c.ends(t, 0, "", "member add spare http://127.0.0.1:1 -o name"))
		c.ends(t, 1, "", "member promote "+spare, "in sync with leader")
		c.ends(t, 1, "", "member update "+spare+" http://"+member.PeerAddr, "already exists")
		c.ends(t, 1, "", "quota remove app/", "has no limit")
		for _, line := range []string{"user add root:p", "user grant-role root root", "user add ann:p", "role add reader",
			"role grant-permission reader read k", "user grant-role ann reader", "auth enable"} {
			c.ends(t, 0, "", "etcdctl "+line)
		}
		c.ends(t, 1, "", "--user ann:p put k w", `permission denied: this needs the permission write for the key "k"`)
		c.ends(t, 1, "", "--user ann:p del k --yes", `permission denied: this needs the permission readwrite for the key "k"`)
		c.ends(t, 1, "", "--user ann:p get --prefix k", `permission denied: this needs the permission read for the prefix "k"`)
		for _, command := range []string{"txn then del k", "lease revoke --yes " + lease, "lock k true", "elect k me"} {
			c.ends(t, 1, "", "--user ann:p "+command, "permission denied")
		}
		c.ends(t, 0, "", "get k --user ann:p", "v\n")
	})
}

// TestBenchNotDone runs the benchmarks on a database that refuses writes, and on a directory that cannot exist.
func TestBenchNotDone(t *testing.T) {
	t.Parallel()
	ours := harness.MustTarget(t)
	c := tool{ours.Path, harness.Start(t, ours, harness.Options{Args: []string{smallQuota}}).Addr}
	c.fill(t, func(n int) string { return fmt.Sprint("live/", n) })
	for _, kind := range []string{"put", "get", "list", "txn", "watch", "lease", "everyday"} {
		c.ends(t, 1, "", "bench "+kind)
	}
	c.ends(t, 1, "", "bench disk "+ours.Path+"/below")
}

// TestImportNotDone imports a value that is too large, and a key that the user may not write.
func TestImportNotDone(t *testing.T) {
	t.Parallel()
	ours := harness.MustTarget(t)
	harness.EachServer(t, func(t *testing.T, bin harness.Binary) {
		c := tool{ours.Path, harness.Start(t, bin, harness.Options{Args: []string{"--max-request-bytes=10000", "--bcrypt-cost=4"}}).Addr}
		line := func(key string, size int) string {
			return fmt.Sprintf("{\"key\":%q,\"value\":%q}\n", key, strings.Repeat("v", size))
		}
		for _, flag := range []string{"--dry-run", "--yes"} {
			c.ends(t, 1, line("a", 1)+line("huge", 100_000), "kv import - "+flag, "not done", "for key huge")
		}
		if bin.IsMainstay() {
			c.ends(t, 0, "", "quota set few/ --keys 1")
			c.ends(t, 1, line("a", 1)+line("few/1", 1)+line("few/2", 1), "kv import -", "not done", " quota set --keys")
		}
		c.ends(t, 1, "", "get a", "there is no key")
		// A value of this size is not tried beforehand.
		c.ends(t, 1, line("a", 6000)+line("large", 20_000)+line("z", 6000), "kv import -", "2 keys written", "not done", "for key large")
		for _, line := range []string{"user add root:p", "user grant-role root root", "user add ann:p", "role add r",
			"role grant-permission r read k --prefix", "role grant-permission r readwrite k0 --prefix", "user grant-role ann r", "auth enable"} {
			c.ends(t, 0, "", "etcdctl "+line)
		}
		var lines strings.Builder
		for n := range 128 {
			lines.WriteString(line(fmt.Sprint("k0", n), 1))
		}
		c.ends(t, 1, lines.String()+line("k1", 1), "kv import - --user ann:p", "128 keys written", "stopped with 1 key to write", "writes the rest")
	})
}

// TestImportOfSecrets imports Secrets into a new cluster, and then one whose key the live ones no longer have.
func TestImportOfSecrets(t *testing.T) {
	t.Parallel()
	each(t, func(t *testing.T, c tool) {
		secret := func(name, key string) string {
			return fmt.Sprintf(`{"key":"/registry/secrets/pay/%s","value":"k8s:enc:aescbc:v1:%s:data"}`, name, key)
		}
		c.ends(t, 0, secret("a", "new"), "kv import -", "Not checked", "1 key written")
		c.ends(t, 1, secret("b", "old"), "kv import -", "not done", "--assume-readable aescbc:old")
		c.ends(t, 1, "", "get /registry/secrets/pay/b", "there is no key")
		c.ends(t, 0, secret("b", "old"), "kv import - --assume-readable aescbc:old", "1 key written")
		c.ends(t, 1, secret("c", "new"), "kv import -", "not done", "may have another secret")
	})
}

// TestClassesOfKeys exports, imports and deletes all keys of a store with a claim and with Mainstay's own keys.
func TestClassesOfKeys(t *testing.T) {
	t.Parallel()
	each(t, func(t *testing.T, c tool) {
		own := "mainstay/backup/0a/1\nmainstay/quota/prefix/app/\nmainstay/removed/db3\nmainstay/restart/hold\n"
		for _, key := range strings.Fields(own + "app/a mainstay/mine") {
			c.ends(t, 0, "", "put "+key+" keys=100")
		}
		c.ends(t, 0, "", "put lock/1 me --ttl 1h")
		keys := func(wanted string) {
			t.Helper()
			if found, _, _ := c.run(t, "", "get", "", "--prefix", "--keys-only"); found != wanted {
				t.Errorf("the keys are\n%s\nnot\n%s", found, wanted)
			}
		}
		exported := c.ends(t, 0, "", "kv export", "3 keys at revision", " kv export mainstay/quota/`")
		limits := c.ends(t, 0, "", "kv export mainstay/quota/", "1 key at revision")
		// Earlier releases have exported every key in this form.
		everything, _, _ := c.run(t, "", "get", "", "--prefix", "-o", "jsonl")
		if _, stderr, code := c.run(t, "", "del", "", "--prefix", "--yes"); code != 0 || !strings.Contains(stderr, "this keeps 1 key below mainstay/quota/") {
			t.Errorf("%d %s", code, stderr)
		}
		keys(own)
		for _, kind := range []string{"backup", "quota", "removed", "restart"} {
			c.ends(t, 0, "", "del --yes --prefix mainstay/"+kind+"/", "deleted 1 key")
		}
		c.ends(t, 0, everything, "kv import -", "2 keys written", "left out 1 key with a lease", "left out 1 key below mainstay/backup/")
		keys("app/a\nmainstay/mine\n")
		c.ends(t, 0, exported, "kv import - --include-leased", "1 key written")
		c.ends(t, 0, limits, "kv import -", "1 key written")
		keys("app/a\nlock/1\nmainstay/mine\nmainstay/quota/prefix/app/\n")

		c.ends(t, 1, c.ends(t, 0, "", "etcdctl get app/a --keys-only -w json"), "kv import - --yes", "would empty 1 key")
		c.ends(t, 0, "", "put app/a claimed --ttl 1h")
		c.ends(t, 0, exported, "kv import - --yes", "0 keys written", "left out 2 keys with a lease")
	})
}

// TestCopiedLock takes a lock whose key has no lease, but not while the owner of that key lives.
func TestCopiedLock(t *testing.T) {
	t.Parallel()
	each(t, func(t *testing.T, c tool) {
		c.ends(t, 0, "", "put job/694d71ddacfda227 gone")
		c.ends(t, 1, "", "elect job --once", "has no leader")
		c.ends(t, 0, "", "lock job true")

		lease := strings.TrimSpace(c.ends(t, 0, "", "lease grant 3"))
		c.ends(t, 0, "", "put job/"+lease+" overwritten")
		c.ends(t, 1, "", "lock job -- "+c.path+" lease get "+lease, "there is no lease")
	})
}
