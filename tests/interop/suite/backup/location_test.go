package backup

import (
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"mainstay.dev/tests/interop/starter"
	"mainstay.dev/tests/interop/suite/harness"
)

// The tests in this file are about a directory on a file server: it hangs, or the machines that
// mount it have different user numbers.

// hindrance is what `status` says about an error of the location.
type hindrance struct{ Cause, Text string }

func hindered(t *testing.T, member *harness.Server, cause string) {
	t.Helper()
	eventually(t, "status reports "+cause, func() bool {
		stdout, _, _ := try(t, "status", "--endpoints", member.Addr, "-o", "json")
		return stdout != "" && parse[[]struct{ Backup struct{ Error hindrance } }](t, stdout)[0].Backup.Error.Cause == cause
	})
}

// hangingMount returns the environment of a process for which mount hangs while the file away exists.
func hangingMount(t *testing.T, mount string) (env []string, away string) {
	cc, err := exec.LookPath("cc")
	if err != nil || runtime.GOOS != "linux" {
		harness.Missing(t, "Linux, and a C compiler (cc)")
	}
	dir := t.TempDir()
	library, away := filepath.Join(dir, "away.so"), filepath.Join(dir, "away")
	if out, err := exec.Command(cc, "-shared", "-fPIC", "-o", library, "testdata/away.c", "-ldl").CombinedOutput(); err != nil {
		t.Fatal(err, string(out))
	}
	return []string{"LD_PRELOAD=" + library, "AWAY_PATH=" + mount, "AWAY_WHILE=" + away}, away
}

// TestHangingFullGivesWay rewrites all keys while a full backup hangs in the middle of its snapshot. The
// quota has no room for both the old and the new values.
func TestHangingFullGivesWay(t *testing.T) {
	t.Parallel()
	mount := t.TempDir()
	target := filepath.Join(mount, "backup")
	env, away := hangingMount(t, mount)
	rewrite := func(member *harness.Server) {
		c := member.Client(t)
		for key := range 240 {
			put, err := c.KV.Put(t.Context(), &pb.PutRequest{Key: fmt.Append(nil, key), Value: make([]byte, 100_000)})
			must(t, err)
			if key%20 == 0 {
				_, err = c.KV.Compact(t.Context(), &pb.CompactionRequest{Revision: put.Header.Revision, Physical: true})
				must(t, err)
			}
		}
	}
	options := harness.Options{DataDir: filepath.Join(t.TempDir(), "data"), Args: []string{fmt.Sprint("--quota-backend-bytes=", 44<<20)}}
	member := harness.Start(t, harness.MustTarget(t), options)
	rewrite(member)
	must(t, member.Stop())

	options.Args = append(options.Args, "--backup-to", target)
	options.Env = append(env, "AWAY_AT=1000000")
	member = harness.Start(t, harness.MustTarget(t), options)
	eventually(t, "the full backup hangs", func() bool { _, err := os.Stat(away); return err == nil })
	rewrite(member)
	_, err := member.AwaitLog(t.Context(), time.Minute, "(ended slow reads)")
	must(t, err)
	must(t, os.Remove(away))
	eventually(t, "the full backup fails", func() bool { return metric(t, member, "mainstay_backup_failures_total") > 0 })
	// The next attempt comes after half a minute.
	if !testing.Short() {
		becomes(t, member, "current")
		reached(t, target, newest(t, member.Client(t)))
	}
}

// TestLocationHangs starts and stops a member while no call to its location, or to its temporary
// directory, returns.
func TestLocationHangs(t *testing.T) {
	t.Parallel()
	dir, mount := t.TempDir(), t.TempDir()
	target := filepath.Join(mount, "backup")
	env, away := hangingMount(t, mount)
	// An encrypted backup uses the temporary directory.
	public := strings.Fields(mainstay(t, "backup", "new-key", filepath.Join(dir, "key")))[0]
	options := harness.Options{
		DataDir: filepath.Join(dir, "data"),
		Args:    []string{"--backup-to", target, "--backup-encrypt-to", public},
		Env:     append(env, "TMPDIR="+mount),
	}
	must(t, os.WriteFile(away, nil, 0o600))
	waiting := options
	waiting.WorkDir = dir
	member, err := harness.Spawn(harness.MustTarget(t), waiting)
	must(t, err)
	defer member.Kill()
	_, err = member.AwaitLog(t.Context(), time.Minute, "(will not create a cluster.*does not answer)")
	must(t, err)
	must(t, member.Stop())
	must(t, os.Remove(away))
	member = harness.Start(t, harness.MustTarget(t), options)
	becomes(t, member, "current")

	must(t, os.WriteFile(away, nil, 0o600))
	must(t, member.Stop())
	member = harness.Start(t, harness.MustTarget(t), options)
	mainstay(t, "put", "of", "an old member", "--endpoints", member.Addr)
	hindered(t, member, "timeout")
	mustSay(t, "check the file server", "doctor", "--endpoints", member.Addr)
	must(t, os.Remove(away))
	becomes(t, member, "current")
	reached(t, target, newest(t, member.Client(t)))
}

// asUser returns the binary as a user of this number runs it, with the strictest umask.
func asUser(t *testing.T, dir string, user int, groups string) harness.Binary {
	t.Helper()
	bin := harness.MustTarget(t)
	// The user may not enter the directory of the binary, so root opens it.
	script := fmt.Sprintf("#!/bin/sh\numask 077\nexec 9<%q\nexec setpriv --reuid %d --regid %[2]d %s --pdeathsig keep /proc/self/fd/9 \"$@\"\n", bin.Path, user, groups)
	bin.Path = filepath.Join(dir, fmt.Sprint("as-", user))
	must(t, exec.Command("install", saved(t, script), bin.Path).Run())
	return bin
}

// memberAs returns a function that starts the same member each time, with these flags and no others.
func memberAs(t *testing.T, bin harness.Binary, dataDir string) func(flags ...string) *harness.Server {
	member := starter.NewMember(t, "default", dataDir)
	return func(flags ...string) *harness.Server {
		process := starter.Run(t, exec.Command(bin.Path, append([]string{"server"}, member.FlagsAlone(flags...)...)...))
		must(t, process.Await(t.Context(), time.Minute, starter.Listens("tcp", member.Addr)))
		return &harness.Server{Process: process, Member: member}
	}
}

// TestSharedDirectory lets users of different numbers, with a common group, take turns as the writer.
func TestSharedDirectory(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("setpriv"); err != nil || os.Geteuid() != 0 {
		t.Skip("only root can run processes as other users, with setpriv")
	}
	dir, err := os.MkdirTemp("/tmp", "shared")
	must(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	target := filepath.Join(dir, "backup")
	must(t, os.Chmod(dir, 0o777))
	must(t, os.Mkdir(target, 0o700))
	must(t, os.Chown(target, 0, 4700))
	must(t, os.Chmod(target, fs.ModeSetgid|0o770))
	first, second := asUser(t, dir, 4701, "--groups 4700"), asUser(t, dir, 4702, "--groups 4700")
	third, outsider := asUser(t, dir, 4703, "--groups 4700"), asUser(t, dir, 4704, "--clear-groups")
	runs := func(bin harness.Binary, args ...string) {
		t.Helper()
		if out, err := exec.Command(bin.Path, args...).CombinedOutput(); err != nil {
			t.Fatalf("%v: %v, %s", args, err, out)
		}
	}
	startMember := memberAs(t, second, filepath.Join(dir, "data"))
	member := startMember()
	run := func() *starter.Process {
		return starter.Run(t, exec.Command(first.Path, "backup", "run", "--endpoints", member.Addr, "--to", target))
	}
	writer := run()
	putAndWait(t, member.Client(t), target, "by the first")
	writer.End(syscall.SIGTERM)
	must(t, member.Stop())

	// Release 1.0 has kept everything private.
	must(t, exec.Command("find", target, "-mindepth", "1", "-exec", "chmod", "go=", "{}", "+").Run())
	member = startMember("--backup-to", target)
	hindered(t, member, "permission-denied")
	mustSay(t, "chmod -R g+rwX", "status", "--endpoints", member.Addr)
	if public := page(t, member, "/mainstay/backup"); !strings.Contains(public, "Permission denied") || strings.Contains(public, dir) {
		t.Errorf("anyone may read %s", public)
	}
	out, _ := exec.Command(third.Path, "backup", "show", "--from", target).CombinedOutput()
	if command := fmt.Sprintf("chgrp -R 4700 %s && chmod -R g+rwX %[1]s", target); !strings.Contains(string(out), command) {
		t.Errorf("%q is not in %s", command, out)
	}
	writer = run()
	becomes(t, member, "current")
	writer.End(syscall.SIGTERM)
	putAndWait(t, member.Client(t), target, "by the second")

	for range 2 {
		runs(third, "backup", "now", "--endpoints", member.Addr, "--to", target)
	}
	runs(first, "backup", "prune", "--to", target, "--keep", "last=1", "--yes")
	putAndWait(t, member.Client(t), target, "after the full backups")
	runs(third, "backup", "verify", "--from", target)
	if found := spans(t, target); len(found) != 1 {
		t.Errorf("the backup has gaps: %v", found)
	}
	if out, err := exec.Command(outsider.Path, "backup", "verify", "--from", target).CombinedOutput(); err == nil {
		t.Errorf("a user outside the group reads the backup: %s", out)
	}
	must(t, member.Stop())
	if out, err := exec.Command("find", target, "-mindepth", "1", "-perm", "/007").Output(); err != nil || len(out) > 0 {
		t.Errorf("open to others: %s %v", out, err)
	}
}
