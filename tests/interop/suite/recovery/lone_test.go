package recovery

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"mainstay.dev/tests/interop/suite/files"
	"mainstay.dev/tests/interop/suite/harness"
)

// loneKeys is the number of keys of a lone member. Its log gets two snapshot records.
const loneKeys = 130

// lone is a cluster of one member that was killed right after its last write.
type lone struct {
	*testing.T
	server  *harness.Server
	dir     string
	db, wal string
	// flags are those that the server and the tools need alike.
	flags []string
	// old is the database before the first key.
	old []byte
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func value(n int) []byte { return bytes.Repeat(fmt.Appendf(nil, "value-%03d ", n), 20) }

func crashed(t *testing.T, flags ...string) *lone {
	l := &lone{T: t, dir: filepath.Join(t.TempDir(), "it's data"), flags: flags}
	l.db, l.wal = filepath.Join(l.dir, "member/snap/db"), filepath.Join(l.dir, "member/wal")
	if at := slices.Index(flags, "--wal-dir"); at >= 0 {
		l.wal = flags[at+1]
	}
	args := append([]string{"--snapshot-count=50", "--backend-batch-interval=1h"}, flags...)
	l.server = harness.Start(t, target(t), harness.Options{DataDir: l.dir, Args: args})
	must(t, l.server.Stop())
	l.old = l.read(l.db)
	l.server = l.server.StartAgain(t)
	c := l.server.Client(t)
	for n := range loneKeys {
		_, err := c.KV.Put(harness.Context(t, limit), &pb.PutRequest{Key: fmt.Appendf(nil, "k%03d", n), Value: value(n)})
		must(t, err)
	}
	until(t, "the snapshots", func(context.Context) bool { return strings.Count(l.server.Log(), "saved snapshot to disk") >= 2 })
	l.server.Kill()
	return l
}

func (l *lone) read(path string) []byte {
	content, err := os.ReadFile(path)
	must(l, err)
	return content
}

func (l *lone) write(path string, content []byte) { must(l, os.WriteFile(path, content, 0o600)) }

func (l *lone) segment() string {
	return filepath.Join(l.wal, "0000000000000000-0000000000000000.wal")
}

// flip changes a byte of each copy of the value of key n.
func (l *lone) flip(path string, n int) {
	l.write(path, bytes.ReplaceAll(l.read(path), value(n), append([]byte("V"), value(n)[1:]...)))
}

// cutAt ends the log within the entry of key n.
func (l *lone) cutAt(n int) {
	must(l, os.Truncate(l.segment(), int64(bytes.Index(l.read(l.segment()), value(n)))))
}

func (l *lone) zero(path string) { l.write(path, make([]byte, len(l.read(path)))) }

// cure starts the member, which must refuse, and returns the last command in its error.
func (l *lone) cure() string {
	l.Helper()
	s, err := l.server.Restart(harness.Context(l, limit))
	if err == nil {
		s.Kill()
		l.Fatal("the member starts")
	}
	var fatal struct{ Level, Error string }
	for line := range strings.Lines(s.Log()) {
		if json.Unmarshal([]byte(line), &fatal) == nil && fatal.Level == "fatal" {
			break
		}
	}
	commands := regexp.MustCompile("`(mainstay [^`]*)`").FindAllStringSubmatch(fatal.Error, -1)
	if fatal.Level != "fatal" || len(commands) == 0 {
		l.Fatalf("no command is named in: %s", fatal.Error)
	}
	return commands[len(commands)-1][1]
}

// shell runs a printed command, and returns all its output and its exit code.
func (l *lone) shell(line string) (string, int) {
	p := serve(l, l.TempDir(), line+" >&2")
	until(l, "the end of "+line, func(context.Context) bool { return !p.Running() })
	return p.Log(), p.Cmd.ProcessState.ExitCode()
}

// has starts the member, and checks that it has exactly the first keys.
func (l *lone) has(keys int) *harness.Client {
	l.Helper()
	l.server = l.server.StartAgain(l.T)
	c := l.server.Client(l)
	found, err := c.KV.Range(harness.Context(l, limit), &pb.RangeRequest{Key: []byte("k"), RangeEnd: []byte("l")})
	must(l, err)
	if len(found.Kvs) != keys {
		l.Fatalf("the member has %d keys, not %d", len(found.Kvs), keys)
	}
	for n, kv := range found.Kvs {
		if !bytes.Equal(kv.Value, value(n)) {
			l.Fatalf("%s is %q", kv.Key, kv.Value)
		}
	}
	return c
}

func says(t testing.TB, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Fatalf("%q is not in\n%s", part, text)
		}
	}
}

// TestLoneMember damages the files of a killed member in many ways, and follows the advice of its
// error. `repair --show-loss`, the plan and the new cluster must agree on what is left.
func TestLoneMember(t *testing.T) {
	t.Parallel()
	target(t)
	encrypted := func(t *testing.T) []string {
		key := filepath.Join(t.TempDir(), "the key")
		mainstay(t, "encryption", "new-key", key)
		return []string{"--encryption-key-file", key}
	}
	separateLog := func(t *testing.T) []string { return []string{"--wal-dir", filepath.Join(t.TempDir(), "the log")} }
	withoutSums := func(l *lone) { must(l, os.RemoveAll(filepath.Join(l.dir, "member/mainstay"))) }
	const every = "a recovery drops no entry"
	for _, c := range []struct {
		name   string
		flags  func(*testing.T) []string
		damage func(*lone)
		// keys is -1 if it depends on how far the database had got.
		keys int
		loss string
	}{
		{"old database", nil, func(l *lone) { l.write(l.db, l.old) }, loneKeys, every},
		{"missing database", separateLog, func(l *lone) { must(l, os.Remove(l.db)) }, loneKeys, every},
		{"empty database", nil, func(l *lone) { l.write(l.db, nil) }, loneKeys, every},
		{"zeroed database", nil, func(l *lone) { l.zero(l.db) }, loneKeys, every},
		{"zeroed encrypted database", encrypted, func(l *lone) { l.zero(l.db) }, loneKeys, every},
		{"missing encrypted database", encrypted, func(l *lone) { must(l, os.Remove(l.db)) }, loneKeys, every},
		{"changed database", nil, func(l *lone) { l.flip(l.db, 7) }, loneKeys, every},
		{"cut log", nil, func(l *lone) { l.cutAt(loneKeys - 1) }, loneKeys - 1, "drops 1 entry"},
		{"changed applied entry", nil, func(l *lone) { l.flip(l.segment(), 7) }, loneKeys, every},
		{"changed applied entry, no checksums", nil, func(l *lone) { l.flip(l.segment(), 7); withoutSums(l) }, loneKeys, every},
		{"changed last entry, no checksums", nil, func(l *lone) { l.flip(l.segment(), loneKeys-1); withoutSums(l) }, loneKeys - 1, ""},
		{"changed new entry", nil, func(l *lone) { l.flip(l.segment(), loneKeys-3) }, loneKeys - 3, "drops 3 entries"},
		{"cut log, missing database", nil, func(l *lone) { l.cutAt(20); must(l, os.Remove(l.db)) }, 20, "drops 110 entries"},
		{"log behind database", nil, func(l *lone) { l.cutAt(20); withoutSums(l) }, -1, "later entries is unknown"},
		{"zeroed log", nil, func(l *lone) { l.zero(l.segment()) }, -1, "a recovery drops"},
		{"missing log", nil, func(l *lone) { must(l, os.RemoveAll(l.wal)); must(l, os.Mkdir(l.wal, 0o700)) }, -1, "later entries is unknown"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			var flags []string
			if c.flags != nil {
				flags = c.flags(t)
			}
			l := crashed(t, flags...)
			c.damage(l)
			cure := l.cure()
			loss, _, err := try(t, append([]string{"repair", "--show-loss", l.dir}, flags...)...)
			says(t, loss, c.loss)
			keys := c.keys
			if keys < 0 {
				_, after, _ := strings.Cut(loss, ", with ")
				_, _ = fmt.Sscan(after, &keys)
			}
			isWhole := c.loss == every
			if !isWhole && (err == nil || strings.Contains(loss, every)) || c.keys < 0 && keys < loneKeys/2 {
				t.Fatalf("repair ends with %v:\n%s", err, loss)
			}
			says(t, loss, fmt.Sprintf("with %d keys", keys))
			plan, code := l.shell(cure)
			if code != 0 || strings.Contains(plan, "the latest writes") == isWhole {
				t.Fatalf("%s ends with %d:\n%s", cure, code, plan)
			}
			if strings.HasPrefix(c.loss, "drops") {
				says(t, plan, c.loss)
			}
			said, code := l.shell(printed(plan)[0])
			if isRefused := code != 0; isRefused != (!isWhole && strings.Contains(loss, "a recovery drops")) {
				t.Fatalf("apply ends with %d:\n%s", code, said)
			} else if isRefused {
				said, code = l.shell(regexp.MustCompile(`mainstay recover apply .*--accept-loss.*`).FindString(said))
			}
			if code != 0 {
				t.Fatalf("apply ends with %d:\n%s", code, said)
			}
			mainstay(t, append([]string{"repair", "--show-loss", l.dir}, flags...)...)
			put(t, l.has(keys), "after")
		})
	}
}

// TestLoneMemberWithNothingLeft loses a database that the log cannot replace.
func TestLoneMemberWithNothingLeft(t *testing.T) {
	t.Parallel()
	l := crashed(t)
	l.has(loneKeys)
	snapshot := filepath.Join(t.TempDir(), "snapshot")
	mainstay(t, "etcdctl", "snapshot", "save", snapshot, "--endpoints", l.server.Addr)
	l.server.Kill()
	// The log gets another peer URL than the flags have. The member must not wait for an answer from there.
	const former = "http://127.0.0.1:1"
	restore := func() {
		must(t, os.RemoveAll(l.dir))
		mainstay(t, "etcdutl", "snapshot", "restore", snapshot, "--data-dir", l.dir,
			"--initial-advertise-peer-urls", former, "--initial-cluster", "default="+former)
		put(t, l.has(loneKeys), "after")
		l.server.Kill()
	}
	restore()
	must(t, os.Remove(l.db))
	said, code := l.shell(l.cure())
	if code != 1 {
		t.Fatalf("a store without the snapshot's keys is offered:\n%s", said)
	}
	says(t, said, "db is missing", "never in the log", "mainstay restore --from BACKUP")
	refused(t, "something is lost", "repair", "--show-loss", l.dir)
	restore()
}

// TestToolsOnKilledMember runs the tools that must not take the database, or the commit index, for
// all that a killed member has.
func TestToolsOnKilledMember(t *testing.T) {
	t.Parallel()
	l := crashed(t)
	says(t, mainstay(t, "repair", "--show-loss", l.dir), fmt.Sprintf("with %d keys", loneKeys))
	says(t, mainstay(t, "migrate", "check", l.dir), "the database lacks the last")
	_, warned, err := try(t, "etcdutl", "hashkv", l.db)
	must(t, err)
	says(t, warned, "the database lacks the last")
	key := filepath.Join(t.TempDir(), "key")
	mainstay(t, "encryption", "new-key", key)
	for _, verb := range []string{"enable", "disable"} {
		mainstay(t, "encryption", verb, l.dir, "--encryption-key-file", key)
	}
	l.server = harness.Start(t, target(t), harness.Options{DataDir: l.dir, Args: []string{"--force-new-cluster"}})
	l.has(loneKeys)
	must(t, l.server.Stop())
	if _, warned, _ = try(t, "etcdutl", "hashkv", l.db); warned != "" {
		t.Errorf("after a stop: %s", warned)
	}
}

// TestRecoverNotDone has a key source that fails once the files are exchanged, so that the new
// directory cannot be opened.
func TestRecoverNotDone(t *testing.T) {
	t.Parallel()
	key := filepath.Join(t.TempDir(), "key")
	mainstay(t, "encryption", "new-key", key)
	l := crashed(t, "--encryption-key-file", key)
	must(t, os.Remove(l.db))
	var survivor struct{ State string }
	must(t, json.Unmarshal([]byte(mainstay(t, "recover", "plan", l.dir, "-o", "jsonl", "--encryption-key-file", key)), &survivor))
	command := fmt.Sprintf("test ! -e %q && cat %q", filepath.Join(l.dir, "member.lost-1"), key)
	refused(t, "not done: the new files", "recover", "apply", l.dir, "--state", survivor.State, "--encryption-key-command", command)
}

// TestRecoverClaims recovers keys with leases. The users' are counted in a warning, and a lock of
// Mainstay's own ends with its lease. Limits stay.
func TestRecoverClaims(t *testing.T) {
	t.Parallel()
	l := crashed(t)
	c, ctx := l.has(loneKeys), harness.Context(t, limit)
	mainstay(t, "quota", "set", "/team/", "--keys", "5", "--endpoints", l.server.Addr)
	const hold = "mainstay/restart/hold"
	for key, ttl := range map[string]int64{"/leader": 3600, hold: 3} {
		lease, err := c.Lease.LeaseGrant(ctx, &pb.LeaseGrantRequest{TTL: ttl})
		must(t, err)
		_, err = c.KV.Put(ctx, &pb.PutRequest{Key: []byte(key), Lease: lease.ID})
		must(t, err)
	}
	l.server.Kill()
	must(t, os.Remove(l.db))
	plan, _ := l.shell(l.cure())
	said, _ := l.shell(printed(plan)[0])
	for _, text := range []string{plan, said} {
		says(t, text, "Warning: the new cluster has 1 key with a lease")
	}
	c = l.has(loneKeys)
	waitForKeys(t, c, hold, 0)
	waitForKeys(t, c, "/leader", 1)
	says(t, mainstay(t, "quota", "list", "--endpoints", l.server.Addr), "/team/")
}

// TestForcedAfterQuietWrite kills a cluster whose databases lack the last write. Each member's log
// must have its commit index, for etcd too.
func TestForcedAfterQuietWrite(t *testing.T) {
	t.Parallel()
	ours := target(t)
	cluster := harness.StartCluster(t, []string{"--backend-batch-interval=1h"}, ours, ours, ours)
	put(t, cluster.Members[0].Client(t), "last")
	for i, bin := range []harness.Binary{ours, harness.MustEtcd(t, "3.7"), ours} {
		member := cluster.Members[i]
		waitForKeys(t, member.Client(t), "last", 1)
		// A copy of a quiet member's files is what a kill would leave.
		copied := filepath.Join(t.TempDir(), "copy")
		until(t, "the commit index in the log", func(context.Context) bool {
			must(t, os.RemoveAll(copied))
			if files.CopyDir(member.DataDir, copied) != nil {
				return false
			}
			loss, _, err := try(t, "repair", "--show-loss", copied)
			return err == nil && strings.Contains(loss, "with 1 key") && !strings.Contains(loss, "--force-new-cluster drops")
		})
		forced := harness.Start(t, bin, harness.Options{DataDir: copied, Args: []string{"--force-new-cluster"}})
		waitForKeys(t, forced.Client(t), "last", 1)
		forced.Kill()
	}
}

// TestRebuiltDatabase applies a whole log of transactions, deletions, leases and compactions, also
// one of etcd. The keys must have the hash that they had in the lost database.
func TestRebuiltDatabase(t *testing.T) {
	t.Parallel()
	ours := target(t)
	for _, bin := range []harness.Binary{harness.MustEtcd(t, "3.5"), harness.MustEtcd(t, "3.7"), ours} {
		t.Run(bin.Label, func(t *testing.T) {
			ctx := harness.Context(t, limit)
			server := harness.Start(t, bin, harness.Options{Args: []string{"--snapshot-count=50"}})
			c := server.Client(t)
			writer := files.NewWriter(c, 1)
			must(t, writer.Grant(ctx, 7, 3600))
			for n := range 300 {
				must(t, writer.Write(ctx))
				if n%100 == 50 {
					must(t, writer.Compact(ctx, 10))
				}
			}
			before, err := c.Maintenance.HashKV(ctx, &pb.HashKVRequest{})
			must(t, err)
			server.Kill()
			must(t, os.Remove(filepath.Join(server.DataDir, "member/snap/db")))
			apply := strings.Fields(printed(mainstay(t, "recover", "plan", server.DataDir))[0])[1:]
			mainstay(t, append(apply, "--keep-revisions")...)
			c = harness.Start(t, ours, harness.Options{DataDir: server.DataDir}).Client(t)
			until(t, "the same hash", func(ctx context.Context) bool {
				after, err := c.Maintenance.HashKV(ctx, &pb.HashKVRequest{})
				return err == nil && after.Hash == before.Hash && after.Header.Revision == before.Header.Revision
			})
		})
	}
}

// TestForgottenLog recovers a member whose log is on another disk, without the flag that names it.
func TestForgottenLog(t *testing.T) {
	t.Parallel()
	l := crashed(t, "--wal-dir", filepath.Join(t.TempDir(), "log"))
	for _, flags := range [][]string{nil, {"--wal-dir", l.wal + "-mistyped"}} {
		out, said, err := try(t, append([]string{"recover", "plan", l.dir}, flags...)...)
		if err == nil {
			t.Fatalf("with %q, a plan drops the log:\n%s", flags, out)
		}
		says(t, said, "specify the member's --wal-dir")
	}
	mainstay(t, "recover", "plan", l.dir, "--wal-dir", l.wal)
}
