package recovery

import (
	"context"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"

	"mainstay.dev/tests/interop/starter"
	"mainstay.dev/tests/interop/suite/harness"
)

const (
	// machines is the number of addresses that members can have.
	machines = 6
	// counterKey holds the number of the last write. It is written as soon as a cluster is created.
	counterKey = "counter"
	replace    = "--replace-lost-member"
)

// networks counts the [world] instances in this process. Each has its own loopback addresses.
var networks atomic.Int32

// world is a cluster on numbered machines, operated with the commands from the manual. It needs its own
// network namespace. A background goroutine, the watcher, keeps polling all machines and checks their
// answers.
type world struct {
	*testing.T
	dir     string
	network int32
	// flags are given to each member.
	flags []string
	// peerScheme is http or https.
	peerScheme string
	// etcd holds the binary of each machine that runs etcd instead of Mainstay.
	etcd map[int]harness.Binary
	// members holds the machines in the cluster's member list, and listed holds the machines in
	// --initial-cluster.
	members, listed []int
	running         map[int]*member
	clients         map[int]*harness.Client
	starts          int

	// acknowledged is the counter that every linearizable read must have reached.
	acknowledged atomic.Int64
	// mu is held while the watcher polls a machine.
	mu sync.Mutex
	// cluster is the only cluster id that may appear in answers. It is 0 until the first answer after a
	// restore or a recovery.
	cluster uint64
	retired []uint64
}

// member is a server process.
type member struct{ *starter.Process }

func newWorld(t *testing.T, size int, flags ...string) *world {
	w := &world{
		T: t, dir: t.TempDir(), network: networks.Add(1), peerScheme: "http",
		flags:   append([]string{"--heartbeat-interval=50", "--election-timeout=500"}, flags...),
		running: map[int]*member{}, clients: map[int]*harness.Client{},
	}
	for n := 1; n <= machines; n++ {
		// The watcher must notice a server that runs only for a moment.
		soon := backoff.Config{BaseDelay: 100 * time.Millisecond, Multiplier: 1, MaxDelay: 100 * time.Millisecond}
		c, err := harness.Dial(w.address(n, 2379), grpc.WithConnectParams(grpc.ConnectParams{Backoff: soon, MinConnectTimeout: time.Second}))
		w.must(err)
		t.Cleanup(func() { _ = c.Close() })
		w.clients[n] = c
		if n <= size {
			w.members = append(w.members, n)
		}
	}
	w.listed = slices.Clone(w.members)
	t.Cleanup(func() {
		for n, m := range w.running {
			if t.Failed() {
				t.Logf("m%d:\n%s", n, m.tail())
			}
		}
		w.kill(slices.Collect(maps.Keys(w.running))...)
	})
	return w
}

// found starts the cluster, writes to it, and starts the watcher.
func (w *world) found() {
	for _, n := range w.members {
		w.start(n)
	}
	w.settle()
	ctx, cancel := context.WithCancel(context.Background())
	var watchers sync.WaitGroup
	watchers.Go(func() {
		for ctx.Err() == nil && !w.Failed() {
			for n := 1; n <= machines; n++ {
				w.watch(n)
			}
			time.Sleep(50 * time.Millisecond)
		}
	})
	w.Cleanup(func() { cancel(); watchers.Wait() })
}

// watch checks the answers of a machine, if it gives any.
func (w *world) watch(n int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	ctx, cancel := context.WithTimeout(context.Background(), 100*time.Millisecond)
	defer cancel()
	own, err := w.clients[n].KV.Range(ctx, &pb.RangeRequest{Key: []byte(counterKey), Serializable: true})
	if err != nil {
		return
	}
	id := own.Header.ClusterId
	switch {
	case own.Count == 0:
		w.Errorf("m%d serves an empty store, as cluster %x", n, id)
	case slices.Contains(w.retired, id) || w.cluster != 0 && id != w.cluster:
		w.Errorf("m%d answers for cluster %x, beside cluster %x", n, id, w.cluster)
	default:
		w.cluster = id
	}
	least := w.acknowledged.Load()
	agreed, err := w.clients[n].KV.Range(ctx, &pb.RangeRequest{Key: []byte(counterKey)})
	if err == nil && counter(agreed) < least {
		w.Errorf("m%d has write %d by a quorum, after write %d was acknowledged", n, counter(agreed), least)
	}
}

func counter(reply *pb.RangeResponse) int64 {
	if len(reply.Kvs) == 0 {
		return 0
	}
	value, _ := strconv.ParseInt(string(reply.Kvs[0].Value), 10, 64)
	return value
}

// retire records that the current cluster has stopped, and must never answer again.
func (w *world) retire() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.retired, w.cluster = append(w.retired, w.cluster), 0
}

func (w *world) must(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

func (w *world) address(n, port int) string { return fmt.Sprintf("127.0.%d.%d:%d", w.network, n, port) }
func (w *world) peerURL(n int) string       { return w.peerScheme + "://" + w.address(n, 2380) }
func (w *world) data(n int) string          { return filepath.Join(w.dir, fmt.Sprintf("m%d.data", n)) }

// list returns a value for --initial-cluster.
func (w *world) list(members []int) string {
	var pairs []string
	for _, n := range members {
		pairs = append(pairs, fmt.Sprintf("m%d=%s", n, w.peerURL(n)))
	}
	return strings.Join(pairs, ",")
}

// endpoints returns an --endpoints flag that lists the running members.
func (w *world) endpoints() string {
	var addresses []string
	for _, n := range w.up() {
		addresses = append(addresses, w.address(n, 2379))
	}
	return "--endpoints=" + strings.Join(addresses, ",")
}

// up returns the running members.
func (w *world) up() []int {
	return slices.DeleteFunc(slices.Clone(w.members), func(n int) bool { return w.running[n] == nil })
}

// start starts a member with its original flags, plus the given ones.
func (w *world) start(n int, more ...string) *member {
	args := starter.Member{
		Name: fmt.Sprint("m", n), DataDir: w.data(n), Addr: w.address(n, 2379), PeerAddr: w.address(n, 2380), HasPeerTLS: w.peerScheme == "https",
	}.Flags()
	if slices.Contains(w.listed, n) {
		args = append(args, "--initial-cluster="+w.list(w.listed))
	}
	bin, found := w.etcd[n]
	if !found {
		bin = target(w)
	}
	w.starts++
	log := filepath.Join(w.dir, fmt.Sprintf("%d-m%d.log", w.starts, n))
	process, err := starter.Start(exec.Command(bin.Path, slices.Concat(bin.Prefix, args, w.flags, more)...), starter.Options{Log: log})
	w.must(err)
	m := &member{process}
	w.running[n] = m
	return m
}

func (w *world) kill(members ...int) {
	for _, n := range members {
		if m := w.running[n]; m != nil {
			m.Kill()
			delete(w.running, n)
		}
	}
}

// wipe deletes the data directories of members.
func (w *world) wipe(members ...int) {
	w.kill(members...)
	for _, n := range members {
		w.must(os.RemoveAll(w.data(n)))
	}
}

func (m *member) said(text string) bool { return strings.Contains(m.Log(), text) }

// tail returns the last lines of the log, without those that are repeated all the time.
func (m *member) tail() string {
	lines := slices.DeleteFunc(strings.Split(m.Log(), "\n"), func(line string) bool {
		return strings.Contains(line, "rpc/slow.rs") || strings.Contains(line, "peer/prober.rs")
	})
	return strings.Join(lines[max(0, len(lines)-25):], "\n")
}

// until waits for a condition, unless the watcher has found a fault.
func (w *world) until(what string, ask func(ctx context.Context) bool) {
	w.Helper()
	until(w, what, func(ctx context.Context) bool {
		if w.Failed() {
			w.FailNow()
		}
		return ask(ctx)
	})
}

// ends waits until a member has exited with an error that contains this advice.
func (w *world) ends(n int, advice string) {
	w.Helper()
	m := w.running[n]
	w.until(fmt.Sprintf("the end of m%d", n), func(context.Context) bool { return !m.Running() })
	_, fatal, _ := strings.Cut(m.Log(), `"level":"fatal"`)
	if m.Cmd.ProcessState.ExitCode() != 1 || !strings.Contains(fatal, advice) {
		w.Fatalf("m%d has ended with %v, and without %q", n, m.Cmd.ProcessState, advice)
	}
	delete(w.running, n)
}

// unchanged checks that a refused command changes no file of a member.
func (w *world) unchanged(n int, refusal func()) {
	w.Helper()
	before := w.files(n)
	refusal()
	if after := w.files(n); !maps.Equal(before, after) {
		w.Fatalf("a refused command has changed the directory of m%d from\n%v to\n%v", n, before, after)
	}
}

// files describes the log, the snapshots and the database of a member, and everything next to its
// `member` directory. Checksum files and preallocated files are left out, because opening a data
// directory rewrites them.
func (w *world) files(n int) map[string]string {
	found := map[string]string{}
	_ = filepath.WalkDir(w.data(n), func(path string, entry fs.DirEntry, err error) error {
		name := strings.TrimPrefix(path, w.data(n))
		if err != nil || strings.HasPrefix(name, "/member/mainstay/") || filepath.Ext(name) == ".tmp" && !entry.IsDir() {
			return nil
		}
		found[name] = "directory"
		if !entry.IsDir() {
			sum, err := exec.Command("cksum", path).Output()
			w.must(err)
			found[name], _, _ = strings.Cut(string(sum), " /")
		}
		return nil
	})
	return found
}

// settle waits until the cluster has exactly the expected members, all of them are voters, and all have
// applied a new write.
func (w *world) settle() {
	w.Helper()
	for _, n := range w.members {
		w.until(fmt.Sprintf("m%d as one of the voters %v", n, w.members), func(ctx context.Context) bool {
			for _, other := range w.members {
				if !w.running[other].Running() {
					w.Fatalf("m%d has ended", other)
				}
			}
			if _, err := os.Stat(filepath.Join(w.data(n), "replacing")); err == nil {
				return false
			}
			list, err := w.clients[n].Cluster.MemberList(ctx, &pb.MemberListRequest{Linearizable: true})
			return err == nil && len(list.Members) == len(w.members) &&
				!slices.ContainsFunc(list.Members, func(m *pb.Member) bool { return m.IsLearner || len(m.ClientURLs) == 0 })
		})
	}
	w.write()
}

// write increases the counter, and waits until all running members have the new value.
func (w *world) write() {
	w.Helper()
	last, up := w.acknowledged.Load(), w.up()
	w.until("a write", func(ctx context.Context) bool {
		kv := w.clients[up[0]].KV
		now, err := kv.Range(ctx, &pb.RangeRequest{Key: []byte(counterKey)})
		if err != nil {
			return false
		}
		if counter(now) < last {
			w.Fatalf("m%d has write %d, not %d", up[0], counter(now), last)
		}
		_, err = kv.Put(ctx, &pb.PutRequest{Key: []byte(counterKey), Value: fmt.Append(nil, last+1)})
		return err == nil
	})
	w.acknowledged.Store(last + 1)
	for _, n := range up {
		w.until(fmt.Sprintf("the write on m%d", n), func(ctx context.Context) bool {
			own, err := w.clients[n].KV.Range(ctx, &pb.RangeRequest{Key: []byte(counterKey), Serializable: true})
			return err == nil && counter(own) == last+1
		})
	}
	// The watcher must know the id of each cluster, however short its life is.
	w.watch(up[0])
}

// insist retries a command until it succeeds. The cluster refuses some commands until its members have
// been connected for a while.
func (w *world) insist(args ...string) string {
	w.Helper()
	var said string
	w.until(strings.Join(args, " "), func(context.Context) bool {
		stdout, stderr, err := try(w, append(args, w.endpoints())...)
		if err != nil {
			time.Sleep(200 * time.Millisecond)
		}
		said = stdout + stderr
		return err == nil
	})
	return said
}
