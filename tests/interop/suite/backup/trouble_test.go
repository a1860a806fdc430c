package backup

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"mainstay.dev/tests/interop/suite/harness"
)

// putAndWait writes a key, and waits until it is in the backup. It returns its revision.
func putAndWait(t *testing.T, c *harness.Client, target, key string) int64 {
	t.Helper()
	put, err := c.KV.Put(harness.Context(t, time.Minute), &pb.PutRequest{Key: []byte(key)})
	if err != nil {
		t.Fatal(err)
	}
	reached(t, target, put.Header.Revision)
	return put.Header.Revision
}

func glob(t *testing.T, parts ...string) []string {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(parts...))
	if err != nil || len(paths) == 0 {
		t.Fatal(parts, err)
	}
	return paths
}

// TestRepairs damages the backups of four members while they write. Each must notice, count a failure,
// and repair its backup. All run concurrently, because each waits for its next periodic check.
func TestRepairs(t *testing.T) {
	t.Parallel()
	remove := func(paths ...string) {
		for _, path := range paths {
			if err := os.RemoveAll(path); err != nil {
				t.Fatal(err)
			}
		}
	}
	type repair struct {
		harm   func(target string)
		member *harness.Server
		target string
		last   int64
	}
	repairs := map[string]*repair{
		"full backups removed": {harm: func(target string) { remove(glob(t, target, "*", "full-*")...) }},
		"emptied": {harm: func(target string) {
			if err := os.Rename(target, target+".away"); err != nil {
				t.Fatal(err)
			}
		}},
		"a delta removed": {harm: func(target string) { remove(slices.Max(glob(t, target, "*", "delta-*"))) }},
		"a bit flipped":   {harm: func(target string) { damage(t, target) }},
	}
	for _, r := range repairs {
		r.target = filepath.Join(t.TempDir(), "backup")
		r.member = harness.Start(t, harness.MustTarget(t), harness.Options{Args: []string{"--backup-to", r.target}})
	}
	for _, r := range repairs {
		eventually(t, "the backup is current", func() bool { return status(t, r.member.Addr).Verdict == "current" })
		r.last = putAndWait(t, r.member.Client(t), r.target, "before")
		if failures := metric(t, r.member, "mainstay_backup_failures_total"); failures != 0 {
			t.Fatalf("%v failures without a cause:\n%s", failures, r.member.LogTail(20))
		}
		remembered(t, r.member, "000001-")
		r.harm(r.target)
	}
	for name, r := range repairs {
		eventually(t, name+": a failure is counted", func() bool { return metric(t, r.member, "mainstay_backup_failures_total") > 0 })
		eventually(t, name+": the backup is repaired", func() bool {
			said := status(t, r.member.Addr)
			log := r.member.LogTail(200)
			return strings.Count(log, "stored a full backup") > 1 && said.Revision >= r.last && (said.Verdict == "current" || said.Verdict == "damaged")
		})
		if said := restore(t, "--from", r.target, "--data-dir", filepath.Join(t.TempDir(), "data")); said.Revision < r.last {
			t.Errorf("%s: revision %d was restored, and %d was written", name, said.Revision, r.last)
		}
		// Only the delta can be stored again. What is damaged or gone is reported until an operator accepts the loss.
		eventually(t, name+": verify reports what is lost", func() bool {
			_, _, err := try(t, "backup", "verify", "--from", r.target)
			return (err == nil) == (name == "a delta removed")
		})
		mainstay(t, "backup", "prune", "--to", r.target, "--accept-loss", "--yes")
		mainstay(t, "backup", "verify", "--from", r.target)
	}
}

// TestUnreachable makes the location of a running backup unreachable. The backup must not be reported
// as safe until the location is back.
func TestUnreachable(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	mount, away := filepath.Join(dir, "mount"), filepath.Join(dir, "away")
	// A symlink can be replaced atomically, so the writer has no chance to recreate the directory in between.
	point := func(at string) {
		if err := os.Symlink(at, away); err != nil {
			t.Fatal(err)
		}
		if err := os.Rename(away, mount); err != nil {
			t.Fatal(err)
		}
	}
	disk := t.TempDir()
	point(disk)
	member := harness.Start(t, harness.MustTarget(t), harness.Options{Args: []string{"--backup-to", filepath.Join(mount, "backup")}})
	is := func(verdict string) {
		t.Helper()
		eventually(t, "the backup is "+verdict, func() bool { return status(t, member.Addr).Verdict == verdict })
	}
	is("current")
	point(os.DevNull)
	is("unknown")
	if safe := metric(t, member, "mainstay_backup_safe_timestamp_seconds"); safe != 0 {
		t.Errorf("it is safe until %v", safe)
	}
	if stdout, _, err := try(t, "doctor", "--endpoints", member.Addr); err == nil || !strings.Contains(stdout, "cannot be read") {
		t.Errorf("doctor: %v, %s", err, stdout)
	}
	point(disk)
	is("current")
}

// TestUsers restores points in time before and after changes of users.
func TestUsers(t *testing.T) {
	t.Parallel()
	harness.EachServer(t, func(t *testing.T, bin harness.Binary) {
		server := harness.Start(t, bin, harness.Options{})
		c, target, ctx := server.Client(t), t.TempDir(), harness.Context(t, 3*time.Minute)
		if _, err := c.Auth.RoleAdd(ctx, &pb.AuthRoleAddRequest{Name: "leaver"}); err != nil {
			t.Fatal(err)
		}
		run := start(t, server.Addr, target)
		putAndWait(t, c, target, "first")
		// Restoring a point in time needs an earlier full backup.
		before := time.Now()
		putAndWait(t, c, target, "second")
		if _, err := c.Auth.RoleDelete(ctx, &pb.AuthRoleDeleteRequest{Role: "leaver"}); err != nil {
			t.Fatal(err)
		}
		after := putAndWait(t, c, target, "third")
		// The next full backup may have a later revision than the one that is restored.
		putAndWait(t, c, target, "fourth")
		eventually(t, "a full backup has the change", func() bool { return fulls(t, target) > 1 })
		run.end(syscall.SIGKILL)

		hasRole := func(args ...string) (bool, string) {
			t.Helper()
			dir := filepath.Join(t.TempDir(), "data")
			_, stderr, err := try(t, append([]string{"restore", "--from", target, "--data-dir", dir}, args...)...)
			if err != nil {
				t.Fatal(err, stderr)
			}
			roles := mainstay(t, "bbolt", "keys", filepath.Join(dir, "member", "snap", "db"), "authRoles")
			return strings.Contains(roles, "leaver"), stderr
		}
		if has, stderr := hasRole("--revision", fmt.Sprint(after)); has || strings.Contains(stderr, "Warning") {
			t.Errorf("after the change the role exists: %v; %s", has, stderr)
		}
		if has, stderr := hasRole("--at", before.UTC().Format(time.RFC3339Nano), "--users", "old"); !has {
			t.Errorf("before the change the role is missing: %s", stderr)
		}
		// As if the writer had been killed before it took the full backup.
		for _, path := range glob(t, target, "*", "full-*")[2:] {
			if err := os.Remove(path); err != nil {
				t.Fatal(err)
			}
		}
		refusal(t, "the backup lacks this change", "restore", "--from", target, "--data-dir", filepath.Join(t.TempDir(), "data"))
		if has, stderr := hasRole("--accept-loss"); !has || !strings.Contains(stderr, "Warning: users, roles or permissions were changed") {
			t.Errorf("without the full backup the role exists: %v; %s", has, stderr)
		}
	})
}

// TestFullDatabase starts two writers beside a cluster that refuses leases and puts. One of them must
// store what operators delete meanwhile, and the backup must continue when there is room again.
func TestFullDatabase(t *testing.T) {
	t.Parallel()
	harness.EachServer(t, func(t *testing.T, bin harness.Binary) {
		server := harness.Start(t, bin, harness.Options{})
		c, target, ctx := server.Client(t), t.TempDir(), harness.Context(t, 3*time.Minute)
		first := start(t, server.Addr, target)
		putAndWait(t, c, target, "large")
		first.end(syscall.SIGTERM)
		alarm := func(action pb.AlarmRequest_AlarmAction) {
			status, err := c.Maintenance.Status(ctx, &pb.StatusRequest{})
			if err == nil {
				_, err = c.Maintenance.Alarm(ctx, &pb.AlarmRequest{Action: action, MemberID: status.Header.MemberId, Alarm: pb.AlarmType_NOSPACE})
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		alarm(pb.AlarmRequest_ACTIVATE)
		start(t, server.Addr, target)
		start(t, server.Addr, target)
		deleted, err := c.KV.DeleteRange(ctx, &pb.DeleteRangeRequest{Key: []byte("large")})
		if err != nil || deleted.Deleted != 1 {
			t.Fatal(deleted, err)
		}
		reached(t, target, deleted.Header.Revision)
		alarm(pb.AlarmRequest_DEACTIVATE)
		eventually(t, "a writer asks for the lock again", func() bool { return newest(t, c) > deleted.Header.Revision })
		putAndWait(t, c, target, "room")
		if found := spans(t, target); len(found) != 1 {
			t.Errorf("the backup has gaps: %v", found)
		}
	})
}

// TestNoQuorum backs up the two survivors of a five-member cluster. Each must supply the changes that
// its backup lacks, and must allow a full backup to be taken.
func TestNoQuorum(t *testing.T) {
	t.Parallel()
	ours := harness.MustTarget(t)
	cluster := harness.StartCluster(t, nil, ours, harness.MustEtcd(t, "3.7"), ours, ours, ours)
	survivors := cluster.Members[:2]
	var targets []string
	for _, survivor := range survivors {
		target := t.TempDir()
		run := start(t, survivor.Addr, target)
		putAndWait(t, survivor.Client(t), target, "stored")
		run.end(syscall.SIGTERM)
		targets = append(targets, target)
	}
	put, err := survivors[0].Client(t).KV.Put(harness.Context(t, time.Minute), &pb.PutRequest{Key: []byte("only in the cluster")})
	if err != nil {
		t.Fatal(err)
	}
	eventually(t, "both have it", func() bool { return newest(t, survivors[1].Client(t)) >= put.Header.Revision })
	for _, member := range cluster.Members[2:] {
		member.Kill()
	}
	for n, survivor := range survivors {
		start(t, survivor.Addr, targets[n], "--timeout", "2s")
	}
	for n, survivor := range survivors {
		reached(t, targets[n], put.Header.Revision)
		other := t.TempDir()
		_, stderr, err := try(t, "backup", "now", "--to", other, "--endpoints", survivor.Addr, "--timeout", "2s")
		if err != nil || !strings.Contains(stderr, "no quorum") {
			t.Fatalf("%v: %s", err, stderr)
		}
		said := parse[struct{ Backup report }](t, mainstay(t, "backup", "verify", "--from", other, "-o", "json")).Backup
		if said.Revision < put.Header.Revision || said.Verdict != "late" {
			t.Errorf("one member does not know whether it has every write, and its backup gets %+v", said)
		}
	}
}
