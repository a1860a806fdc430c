package recovery

import (
	"context"
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"mainstay.dev/tests/interop/suite/harness"
)

// TestEmptyMembers starts members with empty or old directories beside a cluster that has data.
func TestEmptyMembers(t *testing.T) {
	t.Parallel()
	target(t)
	if !harness.Inside(t) {
		return
	}
	var runs sync.WaitGroup
	for name, test := range map[string]func(*testing.T){
		"etcd with TLS, restored":  besideRestoredEtcd,
		"peers that come later":    beforeThePeers,
		"the first member":         firstOfAGrownCluster,
		"old copies":               oldCopies,
		"a new cluster":            takeover,
		"one that is not restored": notRestored,
		"not restored, and first":  notRestoredAndFirst,
		"only one is restored":     onlyOneRestored,
		"restored in between":      restoredInBetween,
		"restored a second time":   restoredTwice,
	} {
		runs.Go(func() { t.Run(name, test) })
	}
	runs.Wait()
}

// restoreSnapshot stops the cluster, and restores it with etcdutl under a different cluster token.
func (w *world) restoreSnapshot() {
	file := filepath.Join(w.dir, "snapshot")
	mainstay(w, "etcdctl", "--endpoints", w.address(1, 2379), "snapshot", "save", file)
	w.wipe(w.members...)
	w.retire()
	for _, n := range w.members {
		mainstay(w, "etcdutl", "snapshot", "restore", file, "--data-dir", w.data(n), fmt.Sprintf("--name=m%d", n),
			"--initial-cluster", w.list(w.listed), "--initial-advertise-peer-urls", w.peerURL(n), "--initial-cluster-token=restored")
		w.start(n)
	}
	w.settle()
}

// partlyRestored restores some of three members under the old token, so the flags of the empty ones give
// the same ids and the same first entries. No member runs.
func partlyRestored(t *testing.T, restored ...int) *world {
	w := newWorld(t, 3, "--strict-reconfig-check=false")
	w.found()
	mainstay(w, "put", "restored", "kept", w.endpoints())
	file := filepath.Join(w.dir, "snapshot")
	mainstay(w, "get", "restored", "--endpoints", w.address(1, 2379))
	mainstay(w, "etcdctl", "--endpoints", w.address(1, 2379), "snapshot", "save", file)
	w.wipe(w.members...)
	w.restoreWithOldIDs(file, restored...)
	return w
}

func (w *world) restoreWithOldIDs(file string, members ...int) {
	for _, n := range members {
		mainstay(w, "etcdutl", "snapshot", "restore", file, "--data-dir", w.data(n), fmt.Sprintf("--name=m%d", n),
			"--initial-cluster", w.list(w.listed), "--initial-advertise-peer-urls", w.peerURL(n))
	}
}

// servesRestoredKey waits for the first answer of each member, which must have the key.
func (w *world) servesRestoredKey(members ...int) {
	for _, n := range members {
		w.until(fmt.Sprintf("m%d serves", n), func(ctx context.Context) bool {
			reply, err := w.clients[n].KV.Range(ctx, &pb.RangeRequest{Key: []byte("restored")})
			if err == nil && reply.Count != 1 {
				w.Fatalf("m%d serves without the restored key", n)
			}
			return err == nil
		})
	}
}

// asEtcd starts these members under the name etcd from now on. Under it, an empty member begins its log without the others.
func (w *world) asEtcd(members ...int) {
	w.etcd = map[int]harness.Binary{}
	for _, n := range members {
		w.etcd[n] = harness.Binary{Path: harness.OurCtl(w, "etcd")}
	}
}

// startAlone starts a member, and waits until it has asked for votes in vain.
func (w *world) startAlone(n int) {
	m := w.start(n)
	w.until("an election", func(context.Context) bool { return m.said("is starting a new election") })
}

// notRestored starts an empty member beside members of etcd, which do not say that they were restored.
func notRestored(t *testing.T) {
	w := partlyRestored(t, 1, 2)
	etcd := harness.MustEtcd(t, "3.7")
	w.etcd = map[int]harness.Binary{1: etcd, 2: etcd}
	w.start(1)
	w.start(2)
	w.servesRestoredKey(1, 2)
	w.start(3)
	w.servesRestoredKey(3)
}

// notRestoredAndFirst lets the empty member write its first entries before it can ask anybody.
func notRestoredAndFirst(t *testing.T) {
	w := partlyRestored(t, 1, 2)
	w.asEtcd(3)
	w.startAlone(3)
	w.start(1)
	w.start(2)
	w.servesRestoredKey(1, 2)
	w.until("doctor says why m3 does not serve", func(context.Context) bool {
		said, _, _ := try(w, "doctor", "--endpoints", w.address(3, 2379))
		return strings.Contains(strings.Join(strings.Fields(said), " "), "and this one was not")
	})
	w.wipe(3)
	w.start(3, replace)
	w.servesRestoredKey(3)
}

// onlyOneRestored starts an empty majority beside a member that cannot serve without it.
func onlyOneRestored(t *testing.T) {
	w := partlyRestored(t, 1)
	w.startAlone(1)
	w.start(2)
	w.start(3)
	w.servesRestoredKey(w.members...)
}

// restoredInBetween starts m3 after an empty and a restored member. Even after a restart, and while
// the restored one is away, it must not vote for the empty one.
func restoredInBetween(t *testing.T) {
	w := partlyRestored(t, 1)
	w.asEtcd(2, 3)
	w.startAlone(2)
	w.startAlone(1)
	w.kill(2)
	first := w.start(3)
	w.until("an empty log", func(context.Context) bool { return first.said("starting local member") })
	w.kill(3, 1)
	w.start(3)
	w.start(2)
	w.until("doctor says why m2 does not serve", func(context.Context) bool {
		said, _, _ := try(w, "doctor", "--endpoints", w.address(2, 2379))
		return strings.Contains(strings.Join(strings.Fields(said), " "), "and this one was not")
	})
	w.start(1)
	w.servesRestoredKey(1, 3)
}

// restoredTwice undoes a deletion in a cluster that was itself restored, and forgets m3. The log of m3 must not
// continue the new snapshot.
func restoredTwice(t *testing.T) {
	w := partlyRestored(t, 1, 2, 3)
	for _, n := range w.members {
		w.start(n)
	}
	w.servesRestoredKey(w.members...)
	file := filepath.Join(t.TempDir(), "second.db")
	mainstay(w, "put", "later", "kept", "--endpoints", w.address(1, 2379))
	mainstay(w, "etcdctl", "--endpoints", w.address(1, 2379), "snapshot", "save", file)
	mainstay(w, "etcdctl", "--endpoints", w.address(3, 2379), "del", "restored")
	w.wipe(1, 2)
	w.restoreWithOldIDs(file, 1, 2)
	w.start(1)
	w.until("doctor says why m1 and m3 form no quorum", func(context.Context) bool {
		said, _, _ := try(w, "doctor", "--endpoints", w.address(1, 2379))
		return strings.Contains(strings.Join(strings.Fields(said), " "), "restored from different snapshots")
	})
	w.start(2)
	w.servesRestoredKey(1, 2)
}

func besideRestoredEtcd(t *testing.T) {
	w := newWorld(t, 3, "--peer-auto-tls", "--strict-reconfig-check=false")
	etcd := harness.MustEtcd(t, "3.7")
	w.peerScheme, w.etcd = "https", map[int]harness.Binary{1: etcd, 2: etcd}
	w.found()
	w.alarm(3)
	w.restoreSnapshot()
	w.wipe(3)
	w.start(3)
	w.ends(3, replace)
	w.start(3, replace)
	w.settle()
}

// beforeThePeers starts an empty member while all other members are down. The member cannot know that
// it already belonged to a cluster.
func beforeThePeers(t *testing.T) {
	w := newWorld(t, 3, "--strict-reconfig-check=false")
	w.found()
	w.restoreSnapshot()
	w.kill(1, 2)
	w.wipe(3)
	w.asEtcd(3)
	early := w.start(3)
	w.until("a first log", func(context.Context) bool { return early.said("serving peer traffic") })
	w.start(1)
	w.start(2)
	w.ends(3, replace)
	w.start(3, replace)
	w.settle()
}

// firstOfAGrownCluster wipes the first member, whose --initial-cluster names only itself, as with
// kubeadm. With these flags it forms a one-member cluster with the old ids, until the real leader
// reaches it.
func firstOfAGrownCluster(t *testing.T) {
	w := newWorld(t, 1, "--strict-reconfig-check=false")
	w.start(1)
	for _, n := range []int{2, 3} {
		w.settle()
		w.start(n, "--join="+w.address(1, 2379))
		w.members = append(w.members, n)
	}
	w.settle()
	w.wipe(1)
	w.write()
	w.start(1)
	w.ends(1, replace)
	w.start(1, replace, "--join="+w.address(2, 2379))
	w.settle()
	if _, stderr, _ := try(w, "recover", "plan", w.endpoints()); !strings.Contains(stderr, "the cluster works") {
		t.Errorf("recover plan says %q", stderr)
	}
	w.kill(2, 3)
	w.until("the next command", func(context.Context) bool {
		said, _, err := try(w, "recover", "plan", w.endpoints())
		return err == nil && strings.Contains(said, "Without a leader: m1. 2 of the 3") && regexp.MustCompile(`\n  mainstay --endpoints=\S+ recover plan `).MatchString(said)
	})
}

// oldCopies puts back old copies of data directories: a follower's, and one from the time when the
// cluster had a single member.
func oldCopies(t *testing.T) {
	h := &history{world: newWorld(t, 1, "--strict-reconfig-check=false"), copies: map[int]oldCopy{}}
	h.found()
	h.keepCopy(1)
	for _, n := range []int{2, 3} {
		h.start(n, "--join="+h.address(1, 2379))
		h.members = append(h.members, n)
		h.settle()
	}
	h.listed = h.members
	// A leader that was elected after the loss cannot detect that the directory is old, so this may
	// take another attempt.
	for range 5 {
		if h.keepCopy(3); h.putBack(3) {
			break
		}
	}
	if !h.running[3].said("tocommit(") {
		t.Fatal("the leader has not revealed the loss")
	}
	h.ends(3, replace)
	h.start(3, replace)
	h.settle()
	h.putBack(1)
	h.ends(1, "the directory is an old copy")
	h.start(1, replace)
	h.settle()
}

// takeover replaces a cluster, one member at a time, with a new cluster that has a different token, as
// etcd allows. The new cluster begins when the last old member has gone.
func takeover(t *testing.T) {
	w := newWorld(t, 3)
	for _, n := range w.members {
		w.start(n)
	}
	w.settle()
	for _, n := range w.members {
		w.wipe(n)
		m := w.start(n, "--initial-cluster-token=new")
		if n < 3 {
			w.until("a member that waits", func(context.Context) bool { return m.said("waiting for them") })
		}
	}
	w.retire()
	w.acknowledged.Store(0)
	w.settle()
}
