package backup

import (
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"mainstay.dev/tests/interop/starter"
	"mainstay.dev/tests/interop/suite/harness"
)

// holder is a cluster with a backup, a limit and a lock that a session holds.
type holder struct {
	t      *testing.T
	name   string
	member *harness.Server
	target string
	// keyFile has the key of the backup, if it is encrypted to `public`.
	keyFile, public string
	// lease is that of the lock's owner.
	lease int64
	// earlier is a revision in the cluster's history and in its backup.
	earlier int64
	// mayLackLimit says that a tool of etcd has deleted all keys.
	mayLackLimit bool
	writes       int
}

func startHolder(t *testing.T, name string, lease int64, isEncrypted bool) *holder {
	h := &holder{t: t, name: name, target: t.TempDir(), lease: lease}
	if isEncrypted {
		h.keyFile = filepath.Join(t.TempDir(), "key")
		h.public = strings.TrimSpace(mainstay(t, "backup", "new-key", h.keyFile, "-o", "name"))
	}
	h.start(t.TempDir())
	h.run("quota", "set", name+"/", "--keys=1000")
	c := h.member.Client(t)
	_, err := c.Lease.LeaseGrant(t.Context(), &pb.LeaseGrantRequest{ID: lease, TTL: 3600})
	must(t, err)
	_, err = c.KV.Put(t.Context(), &pb.PutRequest{Key: fmt.Appendf(nil, "lock/%x", lease), Lease: lease})
	must(t, err)
	return h
}

func (h *holder) start(dir string) {
	args := []string{"--backup-to", h.target}
	if h.public != "" {
		args = append(args, "--backup-encrypt-to", h.public)
	}
	h.member = harness.Start(h.t, harness.MustTarget(h.t), harness.Options{DataDir: dir, Args: args})
}

func (h *holder) run(args ...string) string {
	h.t.Helper()
	return mainstay(h.t, append([]string{"--endpoints", h.member.Addr}, args...)...)
}

// write puts a new key after all others, and returns it with its revision.
func (h *holder) write() (string, int64) {
	h.t.Helper()
	h.writes++
	key := fmt.Sprintf("~%s/%03d", h.name, h.writes)
	put, err := h.member.Client(h.t).KV.Put(h.t.Context(), &pb.PutRequest{Key: []byte(key)})
	must(h.t, err)
	return key, put.Header.Revision
}

// isBackedUp waits until a new write is in the backup, and returns its revision.
func (h *holder) isBackedUp() int64 {
	h.t.Helper()
	_, revision := h.write()
	for limit := time.Now().Add(3 * time.Minute); ; time.Sleep(300 * time.Millisecond) {
		if slices.ContainsFunc(spans(h.t, h.target), func(s span) bool { return s.Last >= revision }) {
			break
		}
		if time.Now().After(limit) {
			h.t.Fatalf("revision %d of %s does not get into the backup: %v", revision, h.name, spans(h.t, h.target))
		}
	}
	return revision
}

// noteEarlier waits until the backup runs. A write before its first full backup has no revision of its own there.
func (h *holder) noteEarlier() {
	h.t.Helper()
	h.isBackedUp()
	h.earlier = h.isBackedUp()
}

func (h *holder) imports(text string) {
	file := filepath.Join(h.t.TempDir(), "keys.jsonl")
	must(h.t, os.WriteFile(file, []byte(text), 0o600))
	h.run("kv", "import", file, "--yes")
}

// mirrorTo copies all keys with this etcdctl.
func (h *holder) mirrorTo(etcdctl string, to *holder) {
	last, _ := h.write()
	mirror := starter.Run(h.t, exec.Command(etcdctl, "--endpoints", h.member.Addr, "make-mirror", to.member.Addr))
	defer mirror.Kill()
	eventually(h.t, "the mirror has the last key", func() bool {
		return to.run("get", last, "--count") == "1\n"
	})
}

// oneUndo lets one undo run at a time: the clusters of all cases have the same id, and would share a journal.
var oneUndo sync.Mutex

// copySteps are what happens to the cluster `h`, or between it and the other.
var copySteps = []struct {
	name string
	do   func(h, other *holder)
}{
	{"export and import", func(h, other *holder) { other.imports(h.run("kv", "export")) }},
	{"import of an own export, after a restart", func(h, _ *holder) {
		// Earlier releases have exported every key in this form.
		all := h.run("get", "", "--prefix", "-o", "jsonl")
		must(h.t, h.member.Stop())
		h.member = h.member.StartAgain(h.t)
		h.imports(all)
	}},
	{"etcd's mirror", func(h, other *holder) { h.mirrorTo(harness.MustCtl(h.t, "etcdctl", "3.7"), other) }},
	{"etcd's mirror, and back after a restart", func(h, other *holder) {
		etcdctl := harness.MustCtl(h.t, "etcdctl", "3.7")
		h.mirrorTo(etcdctl, other)
		must(h.t, h.member.Stop())
		h.member = h.member.StartAgain(h.t)
		other.mirrorTo(etcdctl, h)
	}},
	{"our mirror", func(h, other *holder) { h.mirrorTo(harness.OurCtl(h.t, "etcdctl"), other) }},
	{"restore", func(h, _ *holder) {
		h.isBackedUp()
		must(h.t, h.member.Stop())
		dir := filepath.Join(h.t.TempDir(), "restored")
		args := []string{"--from", h.target, "--revision", strconv.FormatInt(h.earlier, 10), "--data-dir", dir, "--take-over"}
		if h.keyFile != "" {
			args = append(args, "--key-file", h.keyFile)
		}
		restore(h.t, args...)
		h.start(dir)
		h.noteEarlier()
	}},
	{"undo", func(h, _ *holder) {
		oneUndo.Lock()
		defer oneUndo.Unlock()
		h.run("undo", "--prefix", "", "--revision", strconv.FormatInt(h.earlier, 10), "--yes")
	}},
	{"our deletion of all keys", func(h, _ *holder) {
		h.write()
		h.run("del", "", "--prefix", "--yes")
	}},
	{"etcd's deletion of all keys", func(h, _ *holder) {
		_, err := h.member.Client(h.t).KV.DeleteRange(h.t.Context(), &pb.DeleteRangeRequest{Key: []byte{0}, RangeEnd: []byte{0}})
		must(h.t, err)
		h.mayLackLimit = true
	}},
	{"restart", func(h, _ *holder) {
		must(h.t, h.member.Stop())
		h.member = h.member.StartAgain(h.t)
	}},
	{"kill", func(h, _ *holder) {
		h.member.Kill()
		h.member = h.member.StartAgain(h.t)
	}},
}

// TestCopies moves keys between two clusters, and through their time. Afterwards each backup must be current by
// itself, each limit must hold, and the lock must be free once its owners have ended. COPIES_CASES is the number of
// cases, and COPIES_SEED the seed of the first.
func TestCopies(t *testing.T) {
	first := number("COPIES_SEED", 1)
	for seed := first; seed < first+number("COPIES_CASES", 1); seed++ {
		t.Run(strconv.Itoa(seed), func(t *testing.T) {
			t.Parallel()
			random := rand.New(rand.NewPCG(uint64(seed), 90))
			both := []*holder{startHolder(t, "a", 0xa11ce, false), startHolder(t, "b", 0xb0b, true)}
			for _, h := range both {
				h.noteEarlier()
			}
			for range 4 {
				step, at := copySteps[random.IntN(len(copySteps))], random.IntN(2)
				t.Logf("%s: %s", both[at].name, step.name)
				step.do(both[at], both[1-at])
			}
			// A copied lock of the writer does its harm only at the next start.
			for _, h := range both {
				must(t, h.member.Stop())
				h.member = h.member.StartAgain(t)
			}
			for _, h := range both {
				h.isBackedUp()
				becomes(t, h.member, "current")
				if limits := h.run("quota", "list", "-o", "name"); !h.mayLackLimit && !strings.Contains(limits, h.name+"/\n") {
					t.Errorf("%s has lost its limit: %s", h.name, limits)
				}
				// A restore may have left the lease out.
				_, _ = h.member.Client(t).Lease.LeaseRevoke(t.Context(), &pb.LeaseRevokeRequest{ID: h.lease})
				h.run("lock", "lock", "true")
			}
		})
	}
}

// TestAllKeysDeleted deletes the key whose value masks the checksums of an encrypted backup.
func TestAllKeysDeleted(t *testing.T) {
	for name, then := range map[string]func(h *holder){
		"compacted": func(h *holder) { h.run("compact", "--yes", "--accept-loss") },
		// The compaction waits for the writer, whose lock is gone.
		"written and compacted": func(h *holder) {
			key, revision := h.write()
			h.write()
			h.run("compact", "--yes")
			mainstay(h.t, "get", key, "--from", h.target, "--key-file", h.keyFile, "--rev", strconv.FormatInt(revision, 10))
		},
		"killed": func(h *holder) {
			h.member.Kill()
			h.member = h.member.StartAgain(h.t)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := startHolder(t, "a", 1, true)
			h.isBackedUp()
			_, err := h.member.Client(t).KV.DeleteRange(t.Context(), &pb.DeleteRangeRequest{Key: []byte{0}, RangeEnd: []byte{0}})
			must(t, err)
			then(h)
			h.isBackedUp()
		})
	}
}

// TestCompactKeepsWhatTheBackupLacks compacts while the backup's directory is gone.
func TestCompactKeepsWhatTheBackupLacks(t *testing.T) {
	t.Parallel()
	mount := filepath.Join(t.TempDir(), "mount")
	h := &holder{t: t, name: "a", target: filepath.Join(mount, "backup")}
	must(t, os.MkdirAll(h.target, 0o700))
	h.start(t.TempDir())
	h.isBackedUp()
	must(t, h.member.Stop())
	must(t, os.Rename(mount, mount+".away"))
	must(t, os.WriteFile(mount, nil, 0o600))
	h.member = h.member.StartAgain(t)
	key, revision := h.write()
	h.run("del", key, "--yes")
	denied(t, []string{"compact", "--yes", "--endpoints", h.member.Addr}, "not done", "the backup lacks stays", "--accept-loss")
	h.run("get", key, "--rev", strconv.FormatInt(revision, 10))
	h.run("compact", "--yes", "--accept-loss")
}

// TestCompactBesideASeparateBackup compacts while a writer that is no member runs, and after it has stopped.
func TestCompactBesideASeparateBackup(t *testing.T) {
	t.Parallel()
	server, target := harness.Start(t, harness.MustTarget(t), harness.Options{}), filepath.Join(t.TempDir(), "backup")
	c, compact := server.Client(t), []string{"compact", "--yes", "--endpoints", server.Addr}
	writer := start(t, server.Addr, target)
	putAndWait(t, c, target, "first")
	remembered(t, server, "location")
	put(t, c, "k", "unstored")
	mainstay(t, compact...)
	writer.end(syscall.SIGTERM)

	put(t, c, "k", "lacking")
	revision := strconv.FormatInt(newest(t, c), 10)
	put(t, c, "k", "last")
	denied(t, compact, "the backup lacks stays", "compact --accept-loss")
	equal(t, mainstay(t, "get", "k", "--rev", revision, "--endpoints", server.Addr), "lacking\n")
	must(t, os.Rename(target, target+".away"))
	mustSay(t, "Not checked: whether the backup in file://"+target, append(compact, "--dry-run")...)
	must(t, os.Rename(target+".away", target))
	put(t, c, "k", "later")
	mainstay(t, append(compact, "--accept-loss")...)
	// The gap is there, and is not asked for again.
	mainstay(t, compact...)
}
