package backup

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"mainstay.dev/tests/interop/suite/harness"
)

// objects are the contents of a backup, by name.
type objects map[string][]byte

// sample is a backup that a real writer has made, and its cluster.
type sample struct {
	args    []string
	server  *harness.Server
	client  *harness.Client
	cluster string
	// earlier is a copy of the objects, taken halfway through writing the backup.
	objects, earlier objects
	offers           offered
	ended            time.Time
}

// makeSamples makes three backups, each with three full backups and changes between and after them.
// The second is encrypted. The first two clusters have the same id.
func makeSamples(t *testing.T, key, public string) []*sample {
	type making struct {
		*sample
		target string
		run    *runner
	}
	var all []making
	for n, flags := range [][]string{nil, {"--compress", "--encrypt-to", public}, nil} {
		args := []string{"--initial-cluster-token", fmt.Sprint("sample", n/2), "--heartbeat-interval=10", "--election-timeout=100"}
		server, target := harness.Start(t, harness.MustTarget(t), harness.Options{Args: args}), t.TempDir()
		run := start(t, server.Addr, target, append(flags, "--check-every", "1s")...)
		all = append(all, making{&sample{args: args, server: server, client: server.Client(t)}, target, run})
	}
	ctx := harness.Context(t, 5*time.Minute)
	for round := range 7 {
		for n, one := range all {
			reached(t, one.target, newest(t, one.client))
			if round == 4 {
				eventually(t, "the second full backup is taken", func() bool { return fulls(t, one.target) >= 2 })
				one.earlier = readObjects(t, one.target)
			}
			if round == 2 || round == 5 {
				// The writer takes a full backup after a change of users.
				if _, err := one.client.Auth.RoleAdd(ctx, &pb.AuthRoleAddRequest{Name: fmt.Sprint(round)}); err != nil {
					t.Fatal(err)
				}
			}
			for put := range 4 {
				request := &pb.PutRequest{Key: fmt.Appendf(nil, "key-%d", (round+put)%6), Value: fmt.Append(nil, n, round, put)}
				if _, err := one.client.KV.Put(ctx, request); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
	var samples []*sample
	for _, one := range all {
		eventually(t, "all full backups are taken", func() bool { return fulls(t, one.target) >= 3 })
		put, err := one.client.KV.Put(ctx, &pb.PutRequest{Key: []byte("last")})
		if err != nil {
			t.Fatal(err)
		}
		reached(t, one.target, put.Header.Revision)
		one.run.end(syscall.SIGTERM)
		one.cluster, one.objects, one.ended = fmt.Sprintf("%016x", put.Header.ClusterId), readObjects(t, one.target), time.Now()
		ranges := parse[[]offered](t, mainstay(t, "backup", "show", "--from", one.target, "-o", "json"))
		if len(ranges) != 1 {
			t.Fatalf("an intact backup offers %v", ranges)
		}
		one.offers = ranges[0]
		mainstay(t, "backup", "verify", "--from", one.target, "--key-file", key)
		samples = append(samples, one.sample)
	}
	return samples
}

func fulls(t testing.TB, target string) int {
	t.Helper()
	return strings.Count(mainstay(t, "backup", "list", "--from", target, "-o", "jsonl"), "\n")
}

// readObjects copies a backup. Files that a writer renames or removes meanwhile are left out.
func readObjects(t *testing.T, target string) objects {
	paths, err := filepath.Glob(filepath.Join(target, "[^.]*", "*"))
	if err != nil {
		t.Fatal(err)
	}
	found := objects{}
	for _, path := range paths {
		if content, err := os.ReadFile(path); err == nil {
			found[strings.TrimPrefix(path, target+"/")] = content
		}
	}
	return found
}

// running returns the objects as they would be if the writer still ran beside an idle cluster.
func (s *sample) running(t *testing.T) objects {
	all, name := maps.Clone(s.objects), s.offers.Lineage+"/state.json"
	if all[name] == nil {
		t.Fatal("the writer has not recorded its progress")
	}
	all[name] = regexp.MustCompile(`"time": \d+`).ReplaceAll(withoutChecksum(all[name]), fmt.Appendf(nil, `"time": %d`, time.Now().UnixMilli()))
	return all
}

// withoutChecksum lets a test edit a document. Its fields keep their spelling, and a reader skips an unknown one.
func withoutChecksum(document []byte) []byte {
	return bytes.Replace(document, []byte(`"checksum"`), []byte(`"edited"`), 1)
}

// harmed is a backup that the test is damaging.
type harmed struct {
	random  *rand.Rand
	victim  *sample
	all     []*sample
	objects objects
	// isOlder is set if the backup may be an intact backup from an earlier time.
	isHarmed, isOlder, isGone, isUnreachable bool
}

// harms are the kinds of damage.
var harms = []struct {
	name string
	do   func(h *harmed)
}{
	{"none", func(*harmed) {}},
	{"a delta deleted", func(h *harmed) { delete(h.objects, h.pick(h.objects, "/delta-")) }},
	{"an object deleted", func(h *harmed) { delete(h.objects, h.pick(h.objects, "")) }},
	{"a run of objects deleted", func(h *harmed) {
		one, other := h.pick(h.objects, "/delta-"), h.pick(h.objects, "/delta-")
		maps.DeleteFunc(h.objects, func(name string, _ []byte) bool { return min(one, other) <= name && name <= max(one, other) })
	}},
	{"full backups deleted", func(h *harmed) {
		// Delete either one full backup with its seal, or all full backups.
		prefix, _, _ := strings.Cut(h.pick(h.objects, "/full-"), []string{".", "-0"}[h.random.IntN(2)])
		maps.DeleteFunc(h.objects, func(name string, _ []byte) bool {
			return strings.Contains(name, "/full-") && strings.HasPrefix(name, prefix)
		})
	}},
	{"cut", func(h *harmed) {
		if name := h.pick(h.objects, ""); len(h.objects[name]) > 1 {
			h.objects[name] = h.objects[name][:h.random.IntN(len(h.objects[name])-1)]
		}
	}},
	{"a bit flipped", func(h *harmed) {
		if name := h.pick(h.objects, []string{"/delta-", ".db"}[h.random.IntN(2)]); len(h.objects[name]) > 0 {
			h.objects[name] = slices.Clone(h.objects[name])
			h.objects[name][h.random.IntN(len(h.objects[name]))] ^= 1 << h.random.IntN(8)
		}
	}},
	{"swapped", func(h *harmed) {
		kind := h.kind()
		if one, other := h.pick(h.objects, kind), h.pick(h.objects, kind); one != "" {
			h.objects[one], h.objects[other] = h.objects[other], h.objects[one]
		}
	}},
	{"stale", func(h *harmed) {
		h.isHarmed, h.isOlder = true, true
		if h.random.IntN(2) == 0 {
			clear(h.objects)
		}
		maps.Copy(h.objects, h.victim.earlier)
	}},
	{"contents of another cluster", func(h *harmed) {
		kind, theirs := h.kind(), h.other().objects
		if name := h.pick(h.objects, kind); name != "" {
			h.objects[name] = theirs[h.pick(theirs, kind)]
		}
	}},
	{"objects of another cluster", func(h *harmed) {
		other, kind := h.other(), []string{"-", h.kind()}[h.random.IntN(2)]
		// The objects go into either their own lineage or the victim's.
		lineage := []string{other.offers.Lineage, h.victim.offers.Lineage}[h.random.IntN(2)]
		for name, content := range other.objects {
			if strings.Contains(name, kind) {
				h.objects[strings.Replace(name, other.offers.Lineage, lineage, 1)] = content
			}
		}
		h.isHarmed = true
	}},
	{"emptied, never there or unreachable", func(h *harmed) {
		clear(h.objects)
		how := h.random.IntN(3)
		h.isHarmed, h.isGone, h.isUnreachable = true, how == 1, how == 2
	}},
}

// pick returns a name that contains a text, or "" if there is none.
func (h *harmed) pick(from objects, part string) string {
	h.isHarmed = true
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(from)), func(name string) bool { return !strings.Contains(name, part) })
	if len(names) == 0 {
		return ""
	}
	return names[h.random.IntN(len(names))]
}

func (h *harmed) kind() string {
	return []string{"/delta-", ".db", ".json", "/full-", "/"}[h.random.IntN(5)]
}

func (h *harmed) other() *sample {
	others := slices.DeleteFunc(slices.Clone(h.all), func(s *sample) bool { return s == h.victim })
	return others[h.random.IntN(len(others))]
}

// write replaces what is at the location.
func (h *harmed) write(t *testing.T, target string) {
	mount := filepath.Dir(target)
	err := os.RemoveAll(mount)
	switch {
	case err != nil || h.isGone:
	case h.isUnreachable:
		// A file in place of the directory has the same effect as a disk that fails.
		err = os.WriteFile(mount, nil, 0o600)
	default:
		err = os.MkdirAll(target, 0o700)
		for name, content := range h.objects {
			path := filepath.Join(target, name)
			if err == nil {
				err = os.MkdirAll(filepath.Dir(path), 0o700)
			}
			if err == nil {
				err = os.WriteFile(path, content, 0o600)
			}
		}
	}
	if err != nil {
		t.Fatal(err)
	}
}
