package encryption

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"mainstay.dev/tests/interop/suite/harness"
)

// TestMarkers runs data with markers through every operation that writes files. With a key, no file
// contains a marker. Without a key, every marker is found.
func TestMarkers(t *testing.T) {
	t.Parallel()
	for _, encrypted := range []bool{true, false} {
		t.Run(fmt.Sprint("encrypted=", encrypted), func(t *testing.T) {
			t.Parallel()
			j := &journey{T: t, encrypted: encrypted, temp: t.TempDir(), backups: t.TempDir()}
			if encrypted {
				j.key = []string{newKey(t).flag()}
				private := filepath.Join(t.TempDir(), "backup-key")
				j.encryptTo = strings.TrimSpace(run(t, "backup", "new-key", private, "-o", "name"))
				j.backupKey = []string{"--key-file", private}
				defer j.watchTemp()()
			}
			j.cluster()
		})
	}
}

type journey struct {
	*testing.T
	encrypted bool
	// temp is the TMPDIR of all processes.
	temp, backups  string
	key, backupKey []string
	encryptTo      string
}

func (j *journey) run(args ...[]string) string {
	j.Helper()
	all := slices.Concat(args...)
	out, errs, code := attempt(j, []string{"TMPDIR=" + j.temp}, all...)
	if code != 0 {
		j.Fatalf("%v: exit code %d\n%s%s", all, code, out, errs)
	}
	return out
}

func words(all ...string) []string { return all }

// check searches a directory.
func (j *journey) check(after, dir string) {
	j.Helper()
	found, err := markersIn(dir)
	must(j, err)
	if j.encrypted && len(found) > 0 || !j.encrypted && len(found) != len(markers) {
		j.Errorf("after %s, the markers below %s are %v", after, dir, found)
	}
}

// watchTemp searches TMPDIR again and again, because its files exist only for a moment. The returned
// function stops the search.
func (j *journey) watchTemp() func() {
	ctx, cancel := context.WithCancel(j.Context())
	var watcher sync.WaitGroup
	watcher.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(10 * time.Millisecond) {
			if found, err := markersIn(j.temp); err != nil || len(found) > 0 {
				j.Errorf("in TMPDIR: %v, %v", found, err)
				return
			}
		}
	})
	return func() { cancel(); watcher.Wait() }
}

// encryption returns the flag with the backup's public key, or nothing without encryption.
func (j *journey) encryption(flag string) []string {
	if j.encryptTo == "" {
		return nil
	}
	return words(flag, j.encryptTo)
}

func (j *journey) cluster() {
	bin := ours(j, j.key...)
	keeper := ours(j, slices.Concat(j.key, words("--backup-to="+j.backups), j.encryption("--backup-encrypt-to"))...)
	placement := harness.Placement{Command: words("env", "TMPDIR="+j.temp)}
	flags := words("--snapshot-count=20", "--snapshot-catchup-entries=5", "--replace-lost-member", "--strict-reconfig-check=false")
	c := harness.StartPlacedCluster(j, flags, []harness.Placement{placement, placement, placement}, keeper, bin, bin)
	first, endpoints := c.Members[0], words("--endpoints", c.Members[0].Addr)

	client, ctx := first.Client(j), harness.Context(j, limit)
	write(j, first, 0, 20)
	_, err := client.Auth.UserAdd(ctx, &pb.AuthUserAddRequest{Name: userMarker, Password: "password"})
	must(j, err)
	lease, err := client.Lease.LeaseGrant(ctx, &pb.LeaseGrantRequest{TTL: 600})
	must(j, err)
	_, err = client.KV.Put(ctx, &pb.PutRequest{Key: []byte("leased-" + keyMarker), Lease: lease.ID})
	must(j, err)

	c.Members[2].Kill()
	write(j, first, 20, 100)
	c.Revive(2, bin)
	holds(j, c.Members[2], 100)
	logs(j, c.Members[2], "applied snapshot")
	j.check("a crash and a leader's snapshot", c.Members[2].DataDir)

	c.Members[1].Kill()
	must(j, os.RemoveAll(filepath.Join(c.Members[1].DataDir, "member", "wal")))
	c.Revive(1, bin)
	until(j, func() error {
		list, err := client.Cluster.MemberList(ctx, &pb.MemberListRequest{})
		if err == nil && (len(list.Members) != 3 || slices.ContainsFunc(list.Members, (*pb.Member).GetIsLearner)) {
			err = fmt.Errorf("the members are %v", list.Members)
		}
		return err
	})
	holds(j, c.Members[1], 100)
	j.check("a replacement", c.Members[1].DataDir)

	j.backup(endpoints)
	snapshot, restored := filepath.Join(j.TempDir(), "snapshot"), filepath.Join(j.TempDir(), "data")
	j.run(words("etcdctl", "snapshot", "save", snapshot), endpoints)
	if out, err := command(j, harness.MustCtl(j, "etcdutl", "3.7"), "snapshot", "status", snapshot); err != nil {
		j.Errorf("etcd's etcdutl cannot read the snapshot: %v\n%s", err, out)
	}
	j.run(words("etcdutl", "snapshot", "restore", snapshot, "--data-dir", restored), j.key)
	j.run(words("etcdutl", "defrag", "--data-dir", restored), j.key)
	j.serves("etcdutl's restore and defrag", restored)

	for _, s := range c.Members {
		s.Kill()
	}
	j.check("the load", first.DataDir)
	var survivor struct{ State string }
	plan := j.run(words("recover", "plan", first.DataDir, "-o", "jsonl"), j.key)
	must(j, json.Unmarshal([]byte(plan), &survivor))
	next := j.run(words("recover", "apply", first.DataDir, "--state", survivor.State), j.key)
	if strings.Contains(next, "--encryption-key-file") != j.encrypted {
		j.Errorf("the next steps are\n%s", next)
	}
	j.serves("a recovery", first.DataDir)
}

// backup uses the backup that the first member keeps.
func (j *journey) backup(endpoints []string) {
	from := slices.Concat(words("--from", j.backups), j.backupKey)
	j.run(words("backup", "now", "--to", j.backups), j.encryption("--encrypt-to"), endpoints)
	j.check("a backup", j.backups)
	j.run(words("backup", "drill"), from)

	restored := filepath.Join(j.TempDir(), "data")
	var result struct{ Revision int64 }
	must(j, json.Unmarshal([]byte(j.run(words("restore", "--data-dir", restored, "-o", "json"), from, j.key)), &result))
	j.serves("a restore", restored)

	added, _ := pair(100)
	j.run(words("put", added, "x"), endpoints)
	j.run(words("undo", "--yes", "--prefix", keyMarker, "--revision", fmt.Sprint(result.Revision)), from, j.key, endpoints)
}

// serves checks a directory that a command has made, and starts a member on it.
func (j *journey) serves(after, dir string) {
	j.Helper()
	j.check(after, dir)
	s := harness.Start(j, ours(j, j.key...), harness.Options{DataDir: dir})
	defer s.Kill()
	holds(j, s, 100)
}
