package encryption

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"mainstay.dev/tests/interop/suite/harness"
)

// TestMixedCluster switches encryption on and off member by member, under load. It begins and ends with
// etcd, a plaintext member and an encrypted member.
func TestMixedCluster(t *testing.T) {
	t.Parallel()
	etcd, plain := harness.MustEtcd(t, "3.7"), ours(t)
	keys := []keyFile{newKey(t), newKey(t), newKey(t)}
	c := harness.StartCluster(t, nil, etcd, plain, ours(t, keys[2].flag()))
	var clients []*harness.Client
	for _, s := range c.Members {
		clients = append(clients, s.Client(t))
	}

	// Each pair is repeated until a member has acknowledged it.
	var written atomic.Int64
	var writer sync.WaitGroup
	ctx, stop := context.WithCancel(t.Context())
	writer.Go(func() {
		for round, done := 0, true; !done || ctx.Err() == nil; round++ {
			key, value := pair(int(written.Load()))
			call, cancel := context.WithTimeout(t.Context(), time.Second)
			_, err := clients[round%len(clients)].KV.Put(call, &pb.PutRequest{Key: []byte(key), Value: []byte(value)})
			cancel()
			if done = err == nil || t.Context().Err() != nil; done {
				written.Add(1)
			}
			time.Sleep(5 * time.Millisecond)
		}
	})
	t.Cleanup(writer.Wait)
	defer stop()

	convert := func(i int, how string, next harness.Binary) {
		t.Helper()
		before := written.Load()
		until(t, func() error {
			if written.Load() < before+10 {
				return fmt.Errorf("the cluster takes no writes")
			}
			return nil
		})
		must(t, c.Members[i].Stop())
		run(t, "encryption", how, c.Members[i].DataDir, keys[i].flag())
		found, err := markersIn(c.Members[i].DataDir)
		must(t, err)
		if (len(found) == 0) != (how == "enable") {
			t.Errorf("after %s, the markers are %v", how, found)
		}
		c.Revive(i, next)
	}
	fails(t, "is in use", "encryption", "enable", c.Members[1].DataDir, keys[1].flag())
	doctor, _, _ := attempt(t, nil, "doctor", "--endpoints", c.Members[0].Addr)
	contains(t, doctor, "encryption of m0: off", "encryption of m2: key "+keys[2].id, "some members are not encrypted (m0, m1)")
	convert(0, "enable", ours(t, keys[0].flag()))
	convert(1, "enable", ours(t, keys[1].flag()))
	contains(t, run(t, "encryption", "rotate", "--endpoints", c.Members[0].Addr, "--wait"), keys[0].id, keys[1].id, keys[2].id)
	convert(2, "disable", etcd)
	convert(1, "disable", plain)
	stop()
	writer.Wait()

	status, err := clients[0].KV.Range(harness.Context(t, limit), &pb.RangeRequest{Key: []byte("x")})
	must(t, err)
	hashes := map[uint32]bool{}
	for _, s := range c.Members {
		holds(t, s, int(written.Load()))
		request := &pb.HashKVRequest{Revision: status.Header.Revision}
		reply, err := s.Client(t).Maintenance.HashKV(harness.Context(t, limit), request)
		must(t, err)
		hashes[reply.Hash] = true
	}
	if len(hashes) != 1 {
		t.Errorf("the members have the hashes %v", hashes)
	}
}

// TestRefusals gives an encrypted directory to programs that lack its key.
func TestRefusals(t *testing.T) {
	t.Parallel()
	key, other := newKey(t), newKey(t)
	s := harness.Start(t, ours(t, key.flag()), harness.Options{})
	write(t, s, 0, 20)
	must(t, s.Stop())
	dir, db := s.DataDir, filepath.Join(s.DataDir, "member", "snap", "db")
	before := digest(t, dir)

	half := filepath.Join(t.TempDir(), "half")
	must(t, os.WriteFile(half, []byte(read(t, key.path)[:32]), 0o600))
	for text, flags := range map[string][]string{
		"no key was given":        {"--replace-lost-member"},
		"needs the key " + key.id: {other.flag(), "--replace-lost-member"},
		"No such file":            {key.flag() + ".missing"},
		"has no key on line 1":    {"--encryption-key-file", half},
		"key-file is empty":       {"--encryption-key-file="},
	} {
		refuses(t, ours(t, flags...), dir, text)
	}
	for _, args := range [][]string{
		{"etcdutl", "defrag", "--data-dir", dir},
		{"etcdutl", "migrate", "--data-dir", dir, "--target-version", "3.6"},
		{"etcdutl", "hashkv", db},
		{"etcdutl", "snapshot", "status", db},
		{"etcdutl", "snapshot", "restore", db, "--skip-hash-check", "--data-dir", filepath.Join(t.TempDir(), "new")},
		{"migrate", "check", dir},
		{"repair", "--show-loss", dir},
		{"recover", "plan", dir},
		{"recover", "apply", dir, "--state", "x"},
	} {
		fails(t, "is encrypted", args...)
		fails(t, "wrong encryption key", append(args, other.flag())...)
	}
	fails(t, "is encrypted", "bbolt", "pages", db)
	fails(t, "wrong encryption key", "encryption", "disable", dir, other.flag())
	run(t, "etcdutl", "snapshot", "status", db, key.flag())
	run(t, "etcdutl", "hashkv", db, key.flag())
	run(t, "migrate", "check", dir, key.flag())
	run(t, "repair", "--show-loss", dir, key.flag())
	if found := statusOf(t, dir); found.KeyID != key.id {
		t.Errorf("the directory needs %+v, expected %s", found, key.id)
	}
	if digest(t, dir) != before {
		t.Error("the directory was changed")
	}

	refuses(t, harness.MustEtcd(t, "3.7"), dir, "")
	refuses(t, harness.MustEtcd(t, "3.5"), dir, "")
	secret := strings.TrimSpace(read(t, key.path))
	copied := filepath.Join(t.TempDir(), "copied")
	run(t, "etcdutl", "snapshot", "restore", db, "--skip-hash-check", "--data-dir", copied, key.flag())
	holds(t, harness.Start(t, ours(t, key.flag()), harness.Options{DataDir: copied}), 20)
	again := harness.Start(t, ours(t, "--encryption-key-command", "echo "+secret), harness.Options{DataDir: dir})
	holds(t, again, 20)
	if _, page := harness.Fetch(t, "http://"+again.Addr+"/debug/vars"); strings.Contains(page+read(t, again.LogPath), secret) {
		t.Error("the key command was shown")
	}
	must(t, again.Stop())

	run(t, "encryption", "disable", dir, key.flag())
	refuses(t, ours(t, key.flag()), dir, "mainstay encryption enable")
	fails(t, "is not encrypted", "etcdutl", "defrag", "--data-dir", dir, key.flag())

	must(t, os.Mkdir(filepath.Join(dir, "member.lost-1"), 0o700))
	_, warnings, _ := attempt(t, nil, "encryption", "enable", dir, key.flag())
	contains(t, warnings, "member.lost-1 was not converted")
}
