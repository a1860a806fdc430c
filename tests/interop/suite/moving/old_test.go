package moving

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"mainstay.dev/tests/interop/starter"
	"mainstay.dev/tests/interop/suite/harness"
)

// oldEtcd returns the server whose path is in an environment variable.
func oldEtcd(t *testing.T, variable string) harness.Binary {
	if os.Getenv(variable) == "" {
		t.Skip("it needs an old etcd: set", variable)
	}
	return harness.Binary{Label: strings.ToLower(variable), Path: os.Getenv(variable)}
}

// addAnn adds a user with the password "secret", who has a permission for all keys.
func addAnn(t *testing.T, address, permission string) {
	for _, words := range []string{"role add ann", "role grant-permission ann " + permission + " --from-key \x01", "user add ann:secret", "user grant-role ann ann"} {
		expect(t, 0, "", slices.Concat([]string{"etcdctl", "--endpoints", address}, strings.Fields(words))...)
	}
}

// TestBornOnOldEtcd follows the manual from etcd 3.5.16 with users to Mainstay, and back to 3.6.
func TestBornOnOldEtcd(t *testing.T) {
	old := oldEtcd(t, "ETCD_3516")
	cluster := harness.StartCluster(t, []string{"--bcrypt-cost=4", "--auth-token-ttl=2", "--election-timeout=3000"}, old, old, old)
	addAnn(t, cluster.Members[0].Addr, "readwrite")
	enableUsers(t, cluster.Members[0].Client(t))
	as := func(user string, member int, words ...string) []string {
		return append(words, "--endpoints", cluster.Members[member].Addr, "--user", user+":secret")
	}
	written := 0
	writeAndRead := func(member int) {
		t.Helper()
		written++
		expect(t, 0, "", as("ann", member, "put", fmt.Sprint("key/", written), "value", "--timeout=1m")...)
		for i := range cluster.Members {
			expect(t, 0, fmt.Sprintf("\"Count\" : %d\n", written), as("ann", i, "etcdctl", "get", "key/", "--prefix", "--write-out=fields", "--command-timeout=1m")...)
		}
	}
	// Its token expires between two comparisons.
	try := func() string {
		r := newTrial(t, cluster.Members[0], nil, "--user=root:secret", "--compare-every=5s").start()
		r.await("a comparison", func(now report) bool { return now.Verdict == "equal" })
		writeAndRead(0)
		r.await("later comparisons", func(now report) bool {
			for _, voter := range now.Voters {
				if voter.Equal < 3 {
					return false
				}
			}
			return now.Writes == 1
		})
		must(t, r.Signal(syscall.SIGTERM))
		await(t, "the end of the trial", func() bool { return !r.Running() })
		must(t, r.ExitError())
		return r.Log()
	}
	const tooOld = "upgrade to 3.5.30"
	if said := try(); !strings.Contains(said, tooOld) {
		t.Fatal(said)
	}
	for i := range cluster.Members {
		cluster.Swap(i, harness.MustEtcd(t, "3.5"))
		writeAndRead(i)
	}
	if said := try(); strings.Contains(said, tooOld) || strings.Count(said, "rises from 3.5") != 1 {
		t.Fatal(said)
	}

	held := harness.MustTarget(t)
	held.Prefix = append(held.Prefix, "--emulate-version=3.6")
	// The member that was upgraded last knows least about the others.
	for i := range slices.Backward(cluster.Members) {
		must(t, cluster.Members[i].Stop())
		expect(t, 0, "at least etcd 3.5.30", "migrate", "check", cluster.Members[i].DataDir)
		cluster.Revive(i, held)
		writeAndRead(i)
		// It may know no client URL of the others. They are then unknown, and not down.
		if out, _ := command(t, as("root", i, "status")...).CombinedOutput(); strings.Contains(string(out), "recover plan") {
			t.Fatalf("%s", out)
		}
		all := strings.Join([]string{cluster.Members[0].Addr, cluster.Members[1].Addr, cluster.Members[2].Addr}, ",")
		await(t, "a status of all members", func() bool {
			out, _ := command(t, "status", "--endpoints", all, "--user=root:secret").Output()
			return strings.Contains(string(out), "3/3 members")
		})
	}
	await(t, "the version 3.6", func() bool { return strings.HasPrefix(cluster.Members[0].ClusterVersion(), "3.6") })
	for i := range cluster.Members {
		cluster.Swap(i, harness.MustEtcd(t, "3.6"))
		writeAndRead(i)
	}
}

// TestCopyWithFewRights has an etcd that cannot say whether authentication is on, and a user who may not list users.
func TestCopyWithFewRights(t *testing.T) {
	// etcd 3.4 lacks some flags of the harness.
	etcd, member := oldEtcd(t, "ETCD_34"), starter.NewMember(t, "default", t.TempDir())
	source, dir := member.Addr, member.DataDir
	server := starter.Run(t, exec.Command(etcd.Path, member.FlagsAlone()...))
	must(t, server.Await(t.Context(), limit, starter.Listens("tcp", source)))
	c := ok(harness.Dial(source))(t)
	defer c.Close()
	put(t, c, "k", "v")
	from := func(flags ...string) []string {
		return append([]string{"migrate", "from", source, "--data-dir", t.TempDir(), "--quiet-for=0s"}, flags...)
	}
	expect(t, 0, "copied and verified", from()...)
	addAnn(t, source, "read")
	ok(c.Auth.RoleAdd(t.Context(), &pb.AuthRoleAddRequest{Name: "root"}))(t)
	enableUsers(t, c)
	expect(t, 1, "--without-users", from("--user=ann:secret")...)
	server.End(syscall.SIGTERM)
	expect(t, 0, "no downgrade leads back to 3.4", "migrate", "check", dir)
}
