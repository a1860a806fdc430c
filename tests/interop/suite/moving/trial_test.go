package moving

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"mainstay.dev/tests/interop/starter"
	"mainstay.dev/tests/interop/suite/harness"
)

type trial struct {
	*starter.Process
	t    *testing.T
	dir  string
	args []string
}

type report struct {
	Verdict   string
	Revisions [2]int64
	Writes    int
	Voters    map[string]struct {
		Equal, Different int
		Obstacle         string
	}
}

func newTrial(t *testing.T, voter *harness.Server, certs *harness.TLS, flags ...string) *trial {
	scheme, dir := "http", t.TempDir()
	if certs != nil {
		scheme = "https"
		flags = append(flags, "--cacert", certs.CAFile, "--cert", certs.CertFile, "--key", certs.KeyFile,
			"--peer-trusted-ca-file", certs.CAFile, "--peer-cert-file", certs.CertFile, "--peer-key-file", certs.KeyFile)
	}
	url := scheme + "://" + starter.KeepAddress(t)
	return &trial{t: t, dir: dir, args: append([]string{
		"trial", "--yes", "--join", voter.Addr, "--data-dir", dir, "--listen-peer-urls", url, "--compare-every=300ms",
	}, flags...)}
}

func (r *trial) start() *trial {
	r.Process = starter.Run(r.t, command(r.t, r.args...))
	return r
}

func (r *trial) await(what string, holds func(report) bool) {
	r.t.Helper()
	await(r.t, what, func() bool {
		if !r.Running() {
			r.t.Fatal("the trial has ended before", what)
		}
		out, _ := command(r.t, "trial", "report", "--data-dir", r.dir, "-o", "json").Output()
		var now report
		return json.Unmarshal(out, &now) == nil && holds(now)
	})
}

// agrees waits for a comparison that includes a new write. None may have found a difference.
func (r *trial) agrees(c *harness.Client) {
	r.t.Helper()
	revision := put(r.t, c, "mark", "")
	r.await("a comparison", func(now report) bool {
		if now.Verdict == "different" {
			r.t.Fatalf("%+v", now)
		}
		return now.Revisions[1] >= revision
	})
}

// ends checks the exit code and the report, and that only the voters are left.
func (r *trial) ends(c *harness.Client, voters, code int, text string) {
	r.t.Helper()
	await(r.t, "the end of the trial", func() bool { return !r.Running() })
	got := 0
	if exit, is := errors.AsType[*exec.ExitError](r.ExitError()); is {
		got = exit.ExitCode()
	}
	if left := members(r.t, c); got != code || !strings.Contains(r.Log(), text) || len(left) != voters {
		r.t.Fatalf("expected %d and %q, got %d with the members %v", code, text, got, left)
	}
	if alarms := ok(c.Maintenance.Alarm(r.t.Context(), &pb.AlarmRequest{}))(r.t).Alarms; len(alarms) > 0 {
		r.t.Fatal(alarms)
	}
}

func learner(t *testing.T, c *harness.Client) *pb.Member {
	t.Helper()
	all := members(t, c)
	at := slices.IndexFunc(all, func(member *pb.Member) bool { return member.IsLearner })
	if at < 0 || len(all[at].ClientURLs) > 0 {
		t.Fatal("no learner without a client URL:", all)
	}
	return all[at]
}

func corruptionChecks(minor string) []string {
	if minor == "3.5" {
		return []string{"--experimental-corrupt-check-time=300ms", "--experimental-initial-corrupt-check",
			"--experimental-compact-hash-check-enabled", "--experimental-compact-hash-check-time=300ms"}
	}
	return []string{"--corrupt-check-time=300ms", "--feature-gates=InitialCorruptCheck=true,CompactHashCheck=true", "--compact-hash-check-time=300ms"}
}

// eachEtcd runs a test with each release, or under -short with one.
func eachEtcd(t *testing.T, short string, test func(t *testing.T, etcd harness.Binary, flags []string)) {
	t.Parallel()
	for _, minor := range []string{"3.5", "3.6", "3.7"} {
		if minor == short || !testing.Short() {
			t.Run(minor, func(t *testing.T) { test(t, harness.MustEtcd(t, minor), corruptionChecks(minor)) })
		}
	}
}

func compact(t *testing.T, c *harness.Client) {
	t.Helper()
	ok(c.KV.Compact(t.Context(), &pb.CompactionRequest{Revision: put(t, c, "mark", ""), Physical: true}))(t)
}

// TestTrial has TLS, users and corruption checks. With KUBE_APISERVER, that program is a client too.
func TestTrial(t *testing.T) {
	eachEtcd(t, "3.5", func(t *testing.T, etcd harness.Binary, flags []string) {
		certs := ok(harness.NewTLS(t.TempDir(), "root"))(t)
		cluster := harness.StartSecuredCluster(t, certs, append(flags, "--election-timeout=3000"), etcd, etcd, etcd)
		first := cluster.Members[0]
		c := first.Client(t)
		enableUsers(t, c)
		load := func() func() { return write(t, c) }
		if os.Getenv(apiServerEnv) != "" {
			api := newAPI(t)
			api.start("https://"+first.Addr, "--etcd-cafile="+certs.CAFile, "--etcd-certfile="+certs.CertFile, "--etcd-keyfile="+certs.KeyFile)
			load = api.write
		}
		stop := load()
		r := newTrial(t, first, certs, "--quota-backend-bytes=1").start()
		r.agrees(c)
		id := learner(t, c).ID
		access := []string{"--endpoints=https://" + first.Addr, "--cacert", certs.CAFile, "--cert", certs.CertFile, "--key", certs.KeyFile}
		ok(exec.Command(harness.MustCtl(t, "etcdctl", "3.7"), append(access, "endpoint", "health", "--cluster")...).Output())(t)
		expect(t, 1, "never becomes a voter", append(access, "member", "promote", "mainstay-trial")...)
		expect(t, 1, "another trial", newTrial(t, first, certs).args...)

		must(t, r.Pause())
		compact(t, c)
		must(t, os.Chtimes(filepath.Join(r.dir, "trial.json"), time.Time{}, time.Now().Add(-time.Hour)))
		expect(t, 1, "NO LONGER COMPARED", "trial", "report", "--data-dir", r.dir)
		must(t, r.Resume())
		r.agrees(c)

		// etcd drops proposals during a hand-over, with or without a trial.
		stop()
		leader := ok(cluster.Leader(t.Context()))(t)
		next := ok(cluster.Members[(leader+1)%3].Client(t).Maintenance.Status(t.Context(), &pb.StatusRequest{}))(t).Header.MemberId
		ok(cluster.Members[leader].Client(t).Maintenance.MoveLeader(t.Context(), &pb.MoveLeaderRequest{TargetID: next}))(t)
		await(t, "the new leader", func() bool { return ok(c.Maintenance.Status(t.Context(), &pb.StatusRequest{}))(t).Leader == next })
		stop = load()
		defer stop()
		r.agrees(c)

		r.Kill()
		compact(t, c)
		expect(t, 1, "KILLED", "trial", "report", "--data-dir", r.dir)
		r.start().agrees(c)
		if learner(t, c).ID != id {
			t.Fatal("the trial has not resumed")
		}
		must(t, r.Signal(syscall.SIGTERM))
		verdict := "SURPRISE: the cluster's version rises"
		if strings.HasSuffix(etcd.Label, "3.7") {
			verdict = "No problems were found"
		}
		r.ends(c, 3, 0, verdict)
		t.Log(r.Log())
		if _, err := os.Stat(filepath.Join(r.dir, "member")); err == nil {
			t.Error("the copy of the data is left")
		}

		r.start().agrees(c)
		r.Kill()
		expect(t, 0, "it is not in the cluster", "trial", "remove", "--data-dir", r.dir)
		r.ends(c, 3, -1, "")

		r.start().agrees(c)
		expect(t, 0, "has left the cluster", "trial", "remove", "--data-dir", r.dir)
		r.ends(c, 3, 1, "removed by another program")
	})
}

// TestTrialFindsDifference changes a value in the file of the leader, whose check would then blame the trial.
func TestTrialFindsDifference(t *testing.T) {
	eachEtcd(t, "3.7", func(t *testing.T, etcd harness.Binary, flags []string) {
		voter := alone(t, etcd, flags...)
		c := voter.Client(t)
		put(t, c, "planted", "the first value")
		r := newTrial(t, voter, nil).start()
		r.agrees(c)
		must(t, voter.Stop())
		path := filepath.Join(voter.DataDir, "member/snap/db")
		must(t, os.WriteFile(path, bytes.ReplaceAll(ok(os.ReadFile(path))(t), []byte("the first value"), []byte("the other value")), 0o600))
		voter = voter.StartAgain(t)
		c = voter.Client(t)
		defer write(t, c)()
		r.await("the difference", func(now report) bool { return now.Verdict == "different" })
		checks := func() int { return strings.Count(voter.Log(), "finished peer corruption check") }
		before := checks()
		await(t, "etcd's own check", func() bool { return checks() > before+1 })
		must(t, r.Signal(syscall.SIGINT))
		r.ends(c, 1, 3, "BLOCKS: the data differs")
		expect(t, 1, "went wrong", r.args...)
		expect(t, 1, "the directory of a trial", "server", "--data-dir", r.dir, "--listen-peer-urls=http://127.0.0.1:0",
			"--listen-client-urls=http://127.0.0.1:0", "--advertise-client-urls=http://127.0.0.1:0")
	})
}

// TestPromotedTrialLeaves has one voter, which needs the trial's vote for the removal.
func TestPromotedTrialLeaves(t *testing.T) {
	eachEtcd(t, "3.6", func(t *testing.T, etcd harness.Binary, _ []string) {
		voter := alone(t, etcd, "--election-timeout=3000")
		c := voter.Client(t)
		defer write(t, c)()
		r := newTrial(t, voter, nil).start()
		r.agrees(c)
		id := learner(t, c).ID
		await(t, "the promotion", func() bool {
			_, err := c.Cluster.MemberPromote(t.Context(), &pb.MemberPromoteRequest{ID: id})
			return err == nil
		})
		r.ends(c, 1, 1, "promoted it")
		expect(t, 1, "was promoted", r.args...)
	})
}

func TestLargeDatabaseIsNotScanned(t *testing.T) {
	eachEtcd(t, "3.6", func(t *testing.T, etcd harness.Binary, _ []string) {
		// The trial also gets a database with a past, instead of the whole log.
		catchUp := "--snapshot-catchup-entries=1"
		if strings.HasSuffix(etcd.Label, "3.5") {
			catchUp = "--experimental-snapshot-catchup-entries=1"
		}
		voter := alone(t, etcd, "--snapshot-count=2", catchUp)
		c := voter.Client(t)
		for range 5 {
			compact(t, c)
		}
		r := newTrial(t, voter, nil, "--scan-up-to=1kB").start()
		r.await("a round", func(now report) bool { return strings.Contains(fmt.Sprint(now), "waits for a compaction") })
		expect(t, 1, "NOT COMPARED", "trial", "report", "--data-dir", r.dir)
		compact(t, c)
		r.await("a comparison", func(now report) bool { return now.Verdict == "equal" })
		expect(t, 0, "writes compared: 1;", "trial", "report", "--data-dir", r.dir)
		if _, page := harness.Fetch(t, "http://"+voter.Addr+"/metrics"); !strings.Contains(page, "\netcd_mvcc_hash_rev_duration_seconds_count 0\n") {
			t.Error("the voter has read its database for a hash")
		}
		expect(t, 0, "", "member", "remove", "mainstay-trial", "--yes", "--endpoints", voter.Addr)
		r.ends(c, 1, 1, "removed by another program")
		expect(t, 1, "was removed", r.args...)
	})
}

func TestTrialLeavesFullDisk(t *testing.T) {
	if !harness.Inside(t) {
		return
	}
	voter := alone(t, harness.MustEtcd(t, "3.7"))
	c := voter.Client(t)
	defer write(t, c)()
	r := newTrial(t, voter, nil)
	must(t, syscall.Mount("tmpfs", r.dir, "tmpfs", 0, "size=100m"))
	t.Cleanup(func() { _ = syscall.Unmount(r.dir, syscall.MNT_DETACH) })
	expect(t, 1, "the trial needs", r.args...)
	must(t, syscall.Mount("tmpfs", r.dir, "tmpfs", syscall.MS_REMOUNT, "size=600m"))
	r.start().agrees(c)
	must(t, r.Pause())
	filler := ok(os.Create(filepath.Join(r.dir, "filler")))(t)
	defer filler.Close()
	for block, err := make([]byte, 1<<20), error(nil); err == nil; {
		_, err = filler.Write(block)
	}
	must(t, r.Resume())
	r.ends(c, 1, 1, "it is not in the cluster")
}

func TestRefusedTrialChangesNothing(t *testing.T) {
	t.Parallel()
	voter := alone(t, harness.MustEtcd(t, "3.7"))
	c := voter.Client(t)
	tries := func(code int, text string, flags ...string) {
		t.Helper()
		expect(t, code, text, newTrial(t, voter, nil, flags...).args...)
		if strings.Contains(voter.Log(), `"added-peer-is-learner":true`) {
			t.Fatal("a learner was added")
		}
	}
	tries(0, "one seat for a learner", "--dry-run")
	tries(1, "neither empty", "--data-dir", voter.DataDir)
	tries(1, "is an address of member", "--listen-peer-urls=http://"+voter.PeerAddr)
	tries(2, "the same command with --yes", "--yes=false")
	tries(2, "nosuch", "--nosuch")
	put(t, c, "rke2/apiaddresses", "[]")
	tries(1, "RKE2")
	enableUsers(t, c)
	tries(1, "the role root")
	tries(1, "RKE2", "--user=root:secret")
}

func TestTrialIsNoFindingOfMainstay(t *testing.T) {
	t.Parallel()
	voter := alone(t, harness.MustTarget(t))
	newTrial(t, voter, nil).start().agrees(voter.Client(t))
	out, _ := command(t, "doctor", "--endpoints", voter.Addr, "--timeout=1m").Output()
	if !bytes.Contains(out, []byte("is a trial")) || bytes.Contains(out, []byte("--quota-backend-bytes")) {
		t.Fatalf("%s", out)
	}
}
