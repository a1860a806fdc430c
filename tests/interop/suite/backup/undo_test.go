package backup

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/sys/unix"

	"mainstay.dev/tests/interop/suite/harness"
)

// undoing is a server with a backup, and a temporary directory for `mainstay undo`.
type undoing struct {
	t            *testing.T
	ctx          context.Context
	c            *harness.Client
	target, temp string
	// flags say how to reach the server.
	flags []string
}

func startUndoing(t *testing.T, bin harness.Binary, opts harness.Options) *undoing {
	server := harness.Start(t, bin, opts)
	u := &undoing{t, harness.Context(t, 10*time.Minute), server.Client(t), t.TempDir(), t.TempDir(), []string{"--endpoints", server.Addr}}
	if tls := opts.TLS; tls != nil {
		u.flags = append(u.flags, "--cacert", tls.CAFile, "--cert", tls.CertFile, "--key", tls.KeyFile)
	}
	return u
}

func (u *undoing) must(_ any, err error) {
	u.t.Helper()
	if err != nil {
		u.t.Fatal(err)
	}
}

func (u *undoing) put(key, value string, lease int64) {
	u.t.Helper()
	u.must(u.c.KV.Put(u.ctx, &pb.PutRequest{Key: []byte(key), Value: []byte(value), Lease: lease}))
}

// delete returns the revision of the deletion. A backup's writer may already have made a newer one.
func (u *undoing) delete(from, end string) int64 {
	u.t.Helper()
	reply, err := u.c.KV.DeleteRange(u.ctx, &pb.DeleteRangeRequest{Key: []byte(from), RangeEnd: []byte(end)})
	u.must(nil, err)
	return reply.Header.Revision
}

// fill writes the keys app/000000 and so on, `batch` in each transaction.
func (u *undoing) fill(keys, batch int, value string) {
	for from := 0; from < keys; from += batch {
		txn := &pb.TxnRequest{}
		for n := from; n < min(keys, from+batch); n++ {
			put := &pb.PutRequest{Key: fmt.Appendf(nil, "app/%06d", n), Value: fmt.Append(nil, n, value)}
			txn.Success = append(txn.Success, &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: put}})
		}
		u.must(u.c.KV.Txn(u.ctx, txn))
	}
}

// keys returns the values and leases of the keys in a range.
func (u *undoing) keys(from, end string) map[string]string {
	u.t.Helper()
	reply, err := u.c.KV.Range(u.ctx, &pb.RangeRequest{Key: []byte(from), RangeEnd: []byte(end)})
	u.must(nil, err)
	all := map[string]string{}
	for _, kv := range reply.Kvs {
		all[string(kv.Key)] = fmt.Sprintf("%s@%d", kv.Value, kv.Lease)
	}
	return all
}

func (u *undoing) has(expected map[string]string) {
	u.t.Helper()
	found := u.keys("app/", "app0")
	for key, value := range found {
		if expected[key] != value {
			u.t.Fatalf("%q is %.40q, not %.40q", key, value, expected[key])
		}
	}
	if len(found) != len(expected) {
		u.t.Fatalf("%d keys, not %d", len(found), len(expected))
	}
}

// backUp takes a full backup, and returns the flag for its revision.
func (u *undoing) backUp(args ...string) string {
	args = append([]string{"backup", "now", "--to", u.target, "-o", "name"}, args...)
	return "--revision=" + strings.TrimSpace(mainstay(u.t, append(args, u.flags...)...))
}

func (u *undoing) compact() {
	u.must(u.c.KV.Compact(u.ctx, &pb.CompactionRequest{Revision: newest(u.t, u.c), Physical: true}))
}

// undone holds a `mainstay undo` process and, once it has exited, its JSON output.
type undone struct {
	cmd            *exec.Cmd
	stdout, stderr bytes.Buffer
	Pending        int
	Written        int
	Skipped        int
	LeftOut        int `json:"left_out"`
	Keys           []struct{ Key, Action, Outcome string }
}

func (u *undoing) command(args ...string) *undone {
	args = append(append([]string{"undo", "--from", u.target, "--prefix", "app/", "-o", "json"}, u.flags...), args...)
	d := &undone{cmd: exec.CommandContext(u.ctx, harness.MustTarget(u.t).Path, args...)}
	d.cmd.Env = append(os.Environ(), "TMPDIR="+u.temp)
	d.cmd.Stdout, d.cmd.Stderr = &d.stdout, &d.stderr
	return d
}

// ends waits for the process, and checks its exit code.
func (d *undone) ends(t *testing.T, code int) *undone {
	t.Helper()
	_ = d.cmd.Wait()
	if d.cmd.ProcessState.ExitCode() != code {
		t.Fatalf("%v: %v, not %d\n%.2000s%s", d.cmd.Args, d.cmd.ProcessState, code, &d.stdout, &d.stderr)
	}
	if err := json.Unmarshal(d.stdout.Bytes(), d); err != nil && (code == 0 || code == 4) {
		t.Fatalf("%v in %s", err, &d.stdout)
	}
	return d
}

func (u *undoing) undo(code int, args ...string) *undone {
	u.t.Helper()
	d := u.command(args...)
	u.must(nil, d.cmd.Start())
	return d.ends(u.t, code)
}

func (u *undoing) refuses(code int, text string, args ...string) {
	u.t.Helper()
	if d := u.undo(code, args...); !strings.Contains(d.stderr.String(), text) {
		u.t.Errorf("%v does not say %q: %s", args, text, &d.stderr)
	}
}

// other lists the keys that were not written, with their actions and outcomes.
func (d *undone) other() string {
	var all []string
	for _, key := range d.Keys {
		if key.Outcome != "written" {
			all = append(all, key.Key+" "+key.Action+" "+key.Outcome)
		}
	}
	return strings.Join(all, ", ")
}

func equal[T comparable](t *testing.T, found, expected T) {
	t.Helper()
	if found != expected {
		t.Fatalf("%v, not %v", found, expected)
	}
}

// terminal is a pseudo-terminal for the standard input and error of a process.
type terminal struct {
	*os.File
	shown []byte
}

func (u *undoing) startOnTerminal(args ...string) (*undone, *terminal) {
	master, err := os.OpenFile("/dev/ptmx", os.O_RDWR|syscall.O_NOCTTY, 0)
	u.must(nil, err)
	u.t.Cleanup(func() { master.Close() })
	u.must(nil, unix.IoctlSetPointerInt(int(master.Fd()), unix.TIOCSPTLCK, 0))
	n, err := unix.IoctlGetInt(int(master.Fd()), unix.TIOCGPTN)
	u.must(nil, err)
	slave, err := os.OpenFile(fmt.Sprint("/dev/pts/", n), os.O_RDWR|syscall.O_NOCTTY, 0)
	u.must(nil, err)
	defer slave.Close()
	d := u.command(args...)
	d.cmd.Stdin, d.cmd.Stderr = slave, slave
	d.cmd.Env = append(d.cmd.Env, "TERM=xterm")
	u.must(nil, d.cmd.Start())
	return d, &terminal{File: master}
}

// shows reads until the terminal has shown a text.
func (term *terminal) shows(t *testing.T, text string) {
	t.Helper()
	for buffer := make([]byte, 4096); !bytes.Contains(term.shown, []byte(text)); {
		n, err := term.Read(buffer)
		if term.shown = append(term.shown, buffer[:n]...); err != nil {
			t.Fatalf("%q is missing in %q", text, term.shown)
		}
	}
}

// TestUndo rolls back to a point in time after the full backup, in a cluster with small limits.
func TestUndo(t *testing.T) {
	harness.EachServer(t, func(t *testing.T, bin harness.Binary) {
		u := startUndoing(t, bin, harness.Options{Args: []string{"--max-txn-ops=20", "--max-request-bytes=100000"}})
		start(t, u.flags[1], u.target)
		reached(t, u.target, 1)
		for id := range int64(4) {
			u.must(u.c.Lease.LeaseGrant(u.ctx, &pb.LeaseGrantRequest{ID: id + 1, TTL: 1000}))
		}
		u.fill(300, 20, "")
		for n := range 5 {
			u.put(fmt.Sprint("app/large/", n), strings.Repeat("x", 60000), 0)
		}
		u.put("app/\xff\x00", "\x00\xfe", 0)
		u.put("app/lives", "v", 1)
		u.put("app/expires", "v", 2)
		u.put("app/expires-late", "v", 3)
		u.put("app0", "outside", 0)
		before, revision := u.keys("app/", "app0"), newest(t, u.c)
		// The backup maps a time to this revision only if it was the newest revision at that time.
		at := ""
		for limit := time.Now().Add(time.Minute); at == ""; time.Sleep(100 * time.Millisecond) {
			now := time.Now().Add(-time.Second).UTC().Format(time.RFC3339)
			if found, _, _ := try(t, "backup", "show", "--to", u.target, now, "-o", "name"); found == fmt.Sprintln(revision) {
				at = "--at=" + now
			} else if time.Now().After(limit) {
				t.Fatalf("revision %d has no time", revision)
			}
		}
		equal(t, u.undo(0, at).other(), "")

		u.delete("app/000100", "app0")
		u.must(u.c.Lease.LeaseRevoke(u.ctx, &pb.LeaseRevokeRequest{ID: 2}))
		for _, key := range []string{"app/000001", "app/000002", "app/000003", "app/new", "app/newer", "app0"} {
			u.put(key, "wrong", 0)
		}
		u.put("app/lock", "held", 4)
		wrong := u.keys("app/", "app0")
		dry := u.undo(0, at, "--dry-run", "--yes")
		equal(t, [3]int{dry.Pending, dry.LeftOut, dry.Written}, [3]int{213, 2, 0})
		equal(t, u.undo(0, at, "--dry-run", "--only=changed,created").Pending, 5)
		u.refuses(2, "--yes", at)
		d, term := u.startOnTerminal(at)
		term.shows(t, "[y/N]")
		u.must(term.WriteString("n\n"))
		d.ends(t, 1)
		u.has(wrong)

		// Between the prompt and the confirmation, keys change in every possible way, and the history is compacted.
		d, term = u.startOnTerminal(at)
		term.shows(t, "208 to bring back, 3 to change back, 2 to delete\r\nContinue? [y/N]")
		for _, key := range []string{"app/000001", "app/000200", "app/new", "app/000050", "app/newest"} {
			u.put(key, "later", 0)
			before[key] = "later@0"
		}
		u.delete("app/000002", "")
		u.must(u.c.Lease.LeaseRevoke(u.ctx, &pb.LeaseRevokeRequest{ID: 3}))
		u.compact()
		u.must(term.WriteString("y\n"))
		term.shows(t, " of 213")
		equal(t, d.ends(t, 4).other(), "app/000001 change_back conflict, app/000002 change_back conflict, app/000200 bring_back conflict, "+
			"app/expires bring_back lease_expired, app/expires-late bring_back lease_lost, app/lock delete leased, app/new delete conflict")
		expected := maps.Clone(before)
		maps.DeleteFunc(expected, func(key, _ string) bool { return key == "app/000002" || strings.HasPrefix(key, "app/expires") })
		expected["app/lock"] = "held@4"
		u.has(expected)
		equal(t, u.keys("app0", "")["app0"], "wrong@0")

		// An undo of all keys leaves the backup's own keys alone.
		u.put("mainstay/backup/newer", "v", 0)
		own := u.keys("mainstay/", "mainstay0")
		equal(t, u.undo(0, at, "--yes", "--include-leased", "--prefix=").other(), "")
		now := u.keys("\x00", "\x00")
		equal(t, now["app/expires"]+now["app/lock"]+now["app0"]+now["app/000002"], "v@0outside@02@0")
		equal(t, maps.Equal(own, u.keys("mainstay/", "mainstay0")), true)
		equal(t, len(u.undo(0, at, "--prefix=").Keys), 0)
	})
}

// relay forwards connections to a server. After `bytes` bytes from a client, it stops forwarding and closes the
// returned channel. The returned function closes all connections.
func relay(t *testing.T, server string, bytes int) (string, chan struct{}, func()) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	held := make(chan struct{})
	hold := sync.OnceFunc(func() { close(held) })
	ctx, cancel := context.WithCancel(context.Background())
	cut := func() { listener.Close(); cancel() }
	t.Cleanup(cut)
	go func() {
		for {
			near, err := listener.Accept()
			if err != nil {
				return
			}
			far, err := net.Dial("tcp", server)
			if err != nil {
				return
			}
			context.AfterFunc(ctx, func() { near.Close(); far.Close() })
			go func() {
				if _, err := io.CopyN(far, near, int64(bytes)); err == nil {
					hold()
				}
			}()
			go func() { _, _ = io.Copy(near, far) }()
		}
	}()
	return listener.Addr().String(), held, cut
}

// TestUndoResumes interrupts an undo from an encrypted backup: by a kill, and by a lost connection.
func TestUndoResumes(t *testing.T) {
	u := startUndoing(t, harness.MustTarget(t), harness.Options{})
	key := filepath.Join(t.TempDir(), "key")
	mainstay(t, "backup", "new-key", key)
	u.fill(1000, 100, strings.Repeat("a secret", 40))
	expected, revision := u.keys("app/", "app0"), u.backUp("--encrypt-to", key)
	u.delete("app/", "app0")
	u.put("app/000900", "wrong", 0)
	u.put("app/000901", "wrong", 0)
	u.refuses(2, "--key-file", revision, "--yes")
	u.flags = append(u.flags, "--key-file", key)
	u.refuses(2, "no unfinished undo", "--resume")

	for _, resume := range []bool{false, true} {
		address, held, cut := relay(t, u.flags[1], 120_000)
		relayed := *u
		relayed.flags = []string{"--endpoints", address, "--key-file", key, "--timeout=3s"}
		d := relayed.command(revision, "--yes", fmt.Sprint("--resume=", resume))
		u.must(nil, d.cmd.Start())
		select {
		case <-held:
		case <-time.After(time.Minute):
			t.Fatal("it does not write")
		}
		if resume {
			cut()
			equal(t, strings.Contains(d.ends(t, 1).stderr.String(), "--resume"), true)
		} else {
			u.refuses(2, "is running", "--resume")
			u.must(nil, d.cmd.Process.Kill())
			d.ends(t, -1)
		}
		for name, content := range files(t, u.temp) {
			if bytes.Contains(content, []byte("a secret")) || bytes.Contains(content, []byte("app/0")) {
				t.Errorf("%s has data of the backup in clear", name)
			}
		}
	}
	if written := len(u.keys("app/", "app0")); written < 300 || written > 800 {
		t.Fatalf("%d keys: it did not end in the middle", written)
	}
	// The first key was already restored, and the other keys are still to be written.
	u.delete("app/000000", "")
	u.put("app/000900", "later", 0)
	u.delete("app/000901", "")
	u.compact()
	u.refuses(2, "--resume finishes", revision, "--yes")
	d := u.undo(4, "--resume")
	equal(t, d.other(), "app/000900 change_back conflict, app/000901 change_back conflict")
	equal(t, d.Written, 998)
	expected["app/000900"] = "later@0"
	delete(expected, "app/000000")
	delete(expected, "app/000901")
	u.has(expected)
	equal(t, len(files(t, u.temp)), 0)
}

// TestUndoLeavesNoCopy sends signals while the database of an encrypted backup is being built.
func TestUndoLeavesNoCopy(t *testing.T) {
	u := startUndoing(t, harness.MustTarget(t), harness.Options{})
	key := filepath.Join(t.TempDir(), "key")
	mainstay(t, "backup", "new-key", key)
	u.fill(40, 10, strings.Repeat("a secret", 10_000))
	revision := u.backUp("--encrypt-to", key)
	hasCopy := func() bool {
		found, _ := filepath.Glob(filepath.Join(u.temp, "*", "*", "db*"))
		return len(found) > 0
	}
	limit := time.Now().Add(time.Minute)
	for _, signal := range []syscall.Signal{syscall.SIGINT, syscall.SIGHUP, syscall.SIGKILL} {
		// A run can end before its copy is seen.
		for seen := false; !seen; {
			d := u.command(revision, "--key-file", key, "--dry-run")
			u.must(nil, d.cmd.Start())
			ended := make(chan error, 1)
			go func() { ended <- d.cmd.Wait() }()
			for ; !seen && len(ended) == 0; time.Sleep(time.Millisecond) {
				seen = hasCopy()
			}
			_ = d.cmd.Process.Signal(signal)
			if <-ended; time.Now().After(limit) {
				t.Fatalf("no copy is seen: %s", &d.stderr)
			}
		}
		for ; hasCopy(); time.Sleep(10 * time.Millisecond) {
			if time.Now().After(limit) {
				t.Fatalf("the copy stays after %v", signal)
			}
		}
	}
}

// TestUndoWithLogin checks that an undo needs permission only for the prefix.
func TestUndoWithLogin(t *testing.T) {
	harness.EachServer(t, func(t *testing.T, bin harness.Binary) {
		tls, err := harness.NewTLS(t.TempDir(), "root")
		if err != nil {
			t.Fatal(err)
		}
		u := startUndoing(t, bin, harness.Options{TLS: tls, Metrics: true})
		u.fill(3, 3, "")
		expected, revision := u.keys("app/", "app0"), u.backUp()
		u.delete("app/", "app0")
		for name, kind := range map[string]authpb.Permission_Type{"root": 0, "reader": authpb.Permission_READ, "writer": authpb.Permission_READWRITE} {
			u.must(u.c.Auth.UserAdd(u.ctx, &pb.AuthUserAddRequest{Name: name, Password: "p"}))
			u.must(u.c.Auth.RoleAdd(u.ctx, &pb.AuthRoleAddRequest{Name: name}))
			u.must(u.c.Auth.UserGrantRole(u.ctx, &pb.AuthUserGrantRoleRequest{User: name, Role: name}))
			perm := &authpb.Permission{PermType: kind, Key: []byte("app/"), RangeEnd: []byte("app0")}
			u.must(u.c.Auth.RoleGrantPermission(u.ctx, &pb.AuthRoleGrantPermissionRequest{Name: name, Perm: perm}))
		}
		u.must(u.c.Auth.AuthEnable(u.ctx, &pb.AuthEnableRequest{}))
		equal(t, u.undo(0, revision, "--dry-run", "--user=reader:p").Pending, 3)
		u.refuses(1, "permission denied", revision, "--yes", "--user=reader:p")
		u.has(nil)
		equal(t, u.undo(0, revision, "--yes", "--restart", "--user=writer:p").Written, 3)
		u.has(expected)
	})
}

func TestUndoRefusals(t *testing.T) {
	u := startUndoing(t, harness.MustTarget(t), harness.Options{})
	u.refuses(1, "backup", "--revision=1", "--yes")
	u.put("app/large", strings.Repeat("x", 200_000), 0)
	u.put("app/small", "v", 0)
	revision := u.backUp()
	u.refuses(2, "--at", "--yes")
	u.refuses(2, "--only", revision, "--only=all")
	u.refuses(1, "999", "--revision=999", "--yes")

	other := startUndoing(t, harness.MustTarget(t), harness.Options{Args: []string{"--initial-cluster-token=other", "--max-request-bytes=100000"}})
	other.target = u.target
	for range 10 {
		other.put("app/own", "v", 0)
	}
	other.refuses(2, "another cluster", revision, "--yes")
	other.has(map[string]string{"app/own": "v@0"})
	other.refuses(0, "app/large is larger than the server's --max-request-bytes", revision, "--dry-run", "--other-cluster")
	equal(t, other.undo(4, revision, "--yes", "--other-cluster").other(), "app/large bring_back too_large")
	other.has(map[string]string{"app/small": "v@0"})

	// A new cluster with the same flags has the same id.
	empty := startUndoing(t, harness.MustTarget(t), harness.Options{})
	empty.target = u.target
	empty.refuses(2, "another cluster", revision, "--yes")
	empty.target = t.TempDir()
	empty.backUp()
	empty.target = u.target
	empty.fill(10, 1, "v")
	empty.refuses(2, "but not its past", revision, "--yes")
	empty.compact()
	empty.refuses(2, "but not its past", revision, "--yes")

	// The cluster's own backup stays its own when a deletion has taken the owner's key.
	u.delete("\x00", "\x00")
	equal(t, u.undo(0, revision, "--dry-run").Pending, 2)
	u.compact()
	equal(t, u.undo(0, revision, "--yes").Written, 2)
}

func TestAMistypedDirectoryIsNoEmptyBackup(t *testing.T) {
	t.Parallel()
	for _, command := range []string{"show", "list", "prune"} {
		_, stderr, err := try(t, "backup", command, "--to", t.TempDir()+"/bakup")
		if err == nil || !strings.Contains(stderr, "there is no directory") {
			t.Errorf("%s: %v: %s", command, err, stderr)
		}
	}
}

// TestUndoMany restores UNDO_KEYS keys of 1 KiB, and reports time and memory.
func TestUndoMany(t *testing.T) {
	keys := number("UNDO_KEYS", 0)
	if keys == 0 {
		t.Skip("UNDO_KEYS is not set; .ci/long backups runs this")
	}
	u := startUndoing(t, harness.MustTarget(t), harness.Options{})
	u.fill(keys, 100, strings.Repeat("x", 1024))
	revision := u.backUp()
	u.delete("app/", "app0")
	begun := time.Now()
	d := u.undo(0, revision, "--yes")
	equal(t, d.Written, keys)
	usage := d.cmd.ProcessState.SysUsage().(*syscall.Rusage)
	t.Logf("%d keys in %v, %v of CPU, at most %d MiB", keys, time.Since(begun), d.cmd.ProcessState.UserTime()+d.cmd.ProcessState.SystemTime(), usage.Maxrss>>10)
	if usage.Maxrss>>10 > int64(128+keys/4000) {
		t.Error("memory grows with the values")
	}
}

// TestUndoLeavesReleasedKeys has a leader that steps down and keeps its lease, as Patroni's does.
func TestUndoLeavesReleasedKeys(t *testing.T) {
	harness.EachServer(t, func(t *testing.T, bin harness.Binary) {
		u := startUndoing(t, bin, harness.Options{})
		start(t, u.flags[1], u.target)
		reached(t, u.target, 1)
		u.must(u.c.Lease.LeaseGrant(u.ctx, &pb.LeaseGrantRequest{ID: 1, TTL: 1000}))
		u.put("app/config", "v", 0)
		u.put("app/leader", "v", 1)
		u.put("app/member", "v", 1)
		revision := u.revision()
		u.delete("app/leader", "")
		u.delete("app/", "app0")
		putAndWait(t, u.c, u.target, "outside")
		// The deletions are read from the cluster, and after its compaction from the backup.
		equal(t, u.undo(0, revision, "--dry-run").LeftOut, 1)
		u.compact()
		equal(t, u.undo(0, revision, "--yes").other(), "app/leader bring_back leased")
		u.has(map[string]string{"app/config": "v@0", "app/member": "v@1"})
	})
}
