package recovery

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"mainstay.dev/tests/interop/suite/harness"
)

// TestLosses takes clusters of 1, 3 and 5 members through random losses and repairs. In each run, only
// the current cluster may answer, no empty or outdated store may be served, and no refused command may
// change a directory.
//
// MEMBERSHIP_SEEDS=FIRST-LAST chooses other seeds, and MEMBERSHIP_STEPS makes the runs longer.
func TestLosses(t *testing.T) {
	t.Parallel()
	target(t)
	if !harness.Inside(t) {
		return
	}
	first, last, steps := 1, 1, 4
	var flags []string
	if seeds := os.Getenv("MEMBERSHIP_SEEDS"); seeds == "" {
		// Otherwise each membership change waits for five seconds.
		flags = []string{"--strict-reconfig-check=false"}
	} else if _, err := fmt.Sscanf(seeds, "%d-%d", &first, &last); err != nil {
		t.Fatalf("MEMBERSHIP_SEEDS: %v", err)
	}
	if given, err := strconv.Atoi(os.Getenv("MEMBERSHIP_STEPS")); err == nil {
		steps = given
	}
	// The runs mostly wait, so their concurrency is not limited to the number of CPUs.
	var runs sync.WaitGroup
	room := make(chan struct{}, 3)
	for seed := first; seed <= last; seed++ {
		for _, size := range []int{1, 3, 5} {
			room <- struct{}{}
			runs.Go(func() {
				defer func() { <-room }()
				t.Run(fmt.Sprintf("seed=%d,size=%d", seed, size), func(t *testing.T) {
					h := &history{world: newWorld(t, size, flags...), size: size, copies: map[int]oldCopy{}}
					h.rng = rand.New(rand.NewPCG(uint64(seed), uint64(size)))
					h.run(steps)
				})
			})
		}
	}
	runs.Wait()
}

// history chooses the random steps that are applied to a [world]. Each step begins and ends with a
// complete, healthy cluster.
type history struct {
	*world
	rng  *rand.Rand
	size int
	// copies holds earlier copies of data directories, keyed by machine.
	copies map[int]oldCopy
}

type oldCopy struct {
	path string
	// members lists the cluster's members at the time of the copy.
	members []int
}

func (h *history) run(steps int) {
	h.found()
	kinds := []struct {
		name     string
		possible func() bool
		do       func()
	}{
		{"restore", func() bool { return true }, h.restore},
		{"lose a minority", func() bool { return len(h.members) >= 3 }, h.loseMinority},
		{"lose a majority", func() bool { return len(h.members) >= 2 }, h.loseMajority},
		{"recover a removed member", func() bool { return len(h.members) >= 2 }, h.recoverRemoved},
		{"roll back", func() bool { return len(h.members) >= 3 }, h.rollBack},
		{"join", func() bool { return len(h.members) < machines }, func() { h.join(h.vacant()) }},
		{"force a learner", func() bool { return len(h.members) < machines }, h.forceLearner},
		{"remove", func() bool { return len(h.members) >= h.size && len(h.members) > 1 }, h.remove},
	}
	var deck []int
	for done := 0; done < steps; {
		if len(deck) == 0 {
			deck = h.rng.Perm(len(kinds))
		}
		kind := kinds[deck[0]]
		if deck = deck[1:]; kind.possible() {
			h.Logf("%s, with the members %v", kind.name, h.members)
			if h.rng.IntN(3) == 0 {
				h.keepCopy(h.some(1)[0])
			}
			kind.do()
			h.settle()
			done++
		}
	}
}

// some returns count members, chosen at random.
func (h *history) some(count int) []int {
	members := slices.Clone(h.members)
	h.rng.Shuffle(len(members), func(i, j int) { members[i], members[j] = members[j], members[i] })
	return members[:count]
}

// vacant returns a machine without a member.
func (h *history) vacant() int {
	n := 1
	for slices.Contains(h.members, n) {
		n++
	}
	return n
}

func (h *history) either() bool { return h.rng.IntN(2) == 0 }

func without(members []int, gone ...int) []int {
	return slices.DeleteFunc(slices.Clone(members), func(n int) bool { return slices.Contains(gone, n) })
}

// knowsOne reports whether the --initial-cluster flag of member n names any of the given members.
func (w *world) knowsOne(n int, others []int) bool {
	return slices.Contains(w.listed, n) && slices.ContainsFunc(others, func(other int) bool {
		return other != n && slices.Contains(w.listed, other)
	})
}

// finding returns the flags that lost member n needs to find one of the given members.
func (w *world) finding(n int, others []int, more ...string) []string {
	if w.knowsOne(n, others) {
		return more
	}
	return append(more, "--join="+w.address(others[0], 2379))
}

// alarm raises a NOSPACE alarm for a member that is about to be removed. The next write succeeds only
// if the alarm was removed with the member.
func (w *world) alarm(n int) {
	w.until("an alarm", func(ctx context.Context) bool {
		status, err := w.clients[n].Maintenance.Status(ctx, &pb.StatusRequest{})
		if err == nil {
			_, err = w.clients[n].Maintenance.Alarm(ctx, &pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, MemberID: status.Header.MemberId, Alarm: pb.AlarmType_NOSPACE})
		}
		return err == nil
	})
}

// restore replaces the cluster with a restore of its backup. Then a minority of the members lose their
// data.
func (h *history) restore() {
	backups := h.TempDir()
	if h.either() {
		h.alarm(h.some(1)[0])
	}
	mainstay(h, "backup", "now", "--to", backups, "--endpoints", h.address(h.members[0], 2379))
	h.kill(h.members...)
	h.retire()
	h.listed = slices.Clone(h.members)
	var plan []string
	for i, n := range h.members {
		command := slices.Concat([]string{"restore", "--from", backups, "--data-dir", h.data(n), fmt.Sprintf("--name=m%d", n), "--initial-cluster", h.list(h.listed)}, plan)
		if i == 0 {
			h.unchanged(n, func() { refused(h, "not empty", command...) })
		}
		h.wipe(n)
		if found := regexp.MustCompile(`--plan (\S+)`).FindStringSubmatch(mainstay(h, command...)); found != nil {
			plan = []string{"--plan", found[1]}
		}
	}
	for _, n := range h.members {
		h.start(n)
	}
	if len(h.members) >= 3 {
		h.settle()
		h.loseMinority()
	}
}

// loseMinority deletes the data directories or the WALs of a minority, and replaces those members.
func (h *history) loseMinority() {
	lost := h.some(1 + h.rng.IntN((len(h.members)-1)/2))
	left := without(h.members, lost...)
	h.kill(lost...)
	for _, n := range lost {
		h.must(os.RemoveAll(filepath.Join(h.data(n), []string{"", "", "member/wal"}[h.rng.IntN(3)])))
	}
	h.write()
	for _, n := range lost {
		h.unchanged(n, func() {
			h.start(n, h.finding(n, left)...)
			h.ends(n, replace)
		})
	}
	for _, n := range lost {
		h.start(n, h.finding(n, left, replace)...)
	}
}

// loseMajority continues with one survivor. The other members have either lost their directories, or
// were cut off and return with their old data.
func (h *history) loseMajority() {
	survivor := h.some(1)[0]
	others := without(h.members, survivor)
	wiped, early := h.either(), h.either()
	if h.either() {
		h.alarm(survivor)
	}
	h.kill(others...)
	informed := slices.DeleteFunc(slices.Clone(others), func(n int) bool { return !h.knowsOne(n, []int{survivor}) })
	if wiped {
		h.wipe(others...)
		if early {
			h.kill(survivor)
		}
		// The wiped members are a majority, but must not form a cluster, whether the survivor runs or
		// not.
		for _, n := range informed {
			h.start(n, replace)
		}
		for _, n := range informed {
			m := h.running[n]
			h.until("a member that waits", func(context.Context) bool { return m.said("waiting for them") || m.said("will be replaced") })
		}
	}
	h.kill(survivor)
	h.recover(survivor, "")
	if wiped {
		for _, n := range informed {
			h.ends(n, "--join")
		}
	} else {
		for _, n := range others {
			h.start(n)
		}
		for _, n := range others {
			h.ends(n, "--join")
		}
	}
	h.rejoin(others)
}

// recoverRemoved continues with a member that was removed before all others were lost.
func (h *history) recoverRemoved() {
	survivor := h.some(1)[0]
	h.takeOut(survivor)
	others := h.members
	h.wipe(others...)
	// The survivor may have stopped before it received the entry that removes it.
	h.recover(survivor, "was removed")
	h.rejoin(others)
}

// recover runs the commands that create a new cluster from a survivor's data.
func (h *history) recover(survivor int, warning string) {
	h.retire()
	var plan, warned string
	h.unchanged(survivor, func() {
		var err error
		if plan, warned, err = try(h, "recover", "plan", h.data(survivor)); err != nil {
			h.Fatalf("recover plan: %v: %s", err, warned)
		}
		refused(h, "has changed since", "recover", "apply", h.data(survivor), "--state", "1-1-0")
	})
	if listing := mainstay(h, "recover", "plan", h.data(survivor), "-o", "json"); regexp.MustCompile(`"outside": ?true`).MatchString(listing) && !strings.Contains(warned, warning) {
		h.Fatalf("the plan warns %q, not %q", warned, warning)
	}
	commands := printed(plan)
	if len(commands) == 0 {
		h.Fatalf("the plan is\n%s", plan)
	}
	mainstay(h, strings.Fields(commands[0])[1:]...)
	h.members = []int{survivor}
	h.start(survivor)
	h.settle()
}

// rejoin lets members join, until the cluster has its original size. The remaining machines stay empty.
func (h *history) rejoin(members []int) {
	h.wipe(members...)
	if h.either() {
		h.keepCopy(h.members[0])
	}
	for _, n := range members[:min(len(members), max(h.size, 3)-1)] {
		h.join(n)
		h.settle()
	}
}

func (h *history) join(n int) {
	h.start(n, "--join="+h.address(h.some(1)[0], 2379))
	h.members = append(h.members, n)
}

// forceLearner adds a learner by hand, and checks that the learner refuses --force-new-cluster.
func (h *history) forceLearner() {
	n := h.vacant()
	h.insist("member", "add", fmt.Sprintf("m%d", n), h.peerURL(n))
	existing := []string{"--initial-cluster-state=existing", "--initial-cluster=" + h.list(append(slices.Clone(h.members), n))}
	// The learner contacts all members when it starts, so each of them must have applied the entry that
	// adds the learner.
	h.write()
	m := h.start(n, existing...)
	h.until("the learner", func(context.Context) bool { return m.said("ready to serve client requests") })
	h.kill(n)
	h.unchanged(n, func() {
		h.start(n, "--force-new-cluster")
		h.ends(n, "mainstay recover plan")
	})
	h.start(n)
	h.insist("member", "promote", fmt.Sprintf("m%d", n))
	h.members = append(h.members, n)
}

// remove removes a member, and checks that restarting it with its old flags does not bring it back.
func (h *history) remove() {
	n := h.some(1)[0]
	h.alarm(n)
	h.takeOut(n)
	h.write()
	h.wipe(n)
	if h.knowsOne(n, h.members) {
		h.unchanged(n, func() {
			h.start(n, replace)
			h.ends(n, "--join")
		})
	}
}

// takeOut removes a running member, and waits for it to exit.
func (h *history) takeOut(n int) {
	h.members = without(h.members, n)
	name := fmt.Sprintf("m%d", n)
	h.until("the removal of "+name, func(context.Context) bool {
		_, stderr, err := try(h, "member", "remove", name, "--yes", h.endpoints())
		return err == nil || strings.Contains(stderr, "there is no member")
	})
	m := h.running[n]
	h.until("the end of "+name, func(context.Context) bool { return !m.Running() })
	h.kill(n)
}

// keepCopy copies the directory of a member, as a snapshot of its machine would.
func (h *history) keepCopy(n int) {
	h.kill(n)
	path := filepath.Join(h.TempDir(), "copy")
	h.must(exec.Command("cp", "-a", "--sparse=always", h.data(n), path).Run())
	h.copies[n] = oldCopy{path, slices.Clone(h.members)}
	h.start(n)
	h.settle()
}

// rollBack puts an earlier directory back. The member must catch up, or be replaced.
func (h *history) rollBack() {
	members := h.some(len(h.members))
	// Only other members can reveal that a directory is old, so the chosen member must know a current
	// member.
	at := slices.IndexFunc(members, func(n int) bool {
		old, found := h.copies[n]
		if len(old.members) == 1 {
			return h.knowsOne(n, h.members)
		}
		return found && slices.ContainsFunc(without(old.members, n), func(other int) bool { return slices.Contains(h.members, other) })
	})
	n := members[max(at, 0)]
	if at < 0 {
		h.keepCopy(n)
	}
	h.Logf("m%d has its directory from the members %v", n, h.copies[n].members)
	if h.putBack(n) {
		h.ends(n, replace)
		h.start(n, h.finding(n, without(h.members, n), replace)...)
	}
}

// putBack starts a member on the copy of its directory, and reports whether the member exits. The
// member keeps running if a new leader was elected meanwhile: that leader does not know that the member
// had acknowledged the lost entries, and simply sends them again.
func (h *history) putBack(n int) bool {
	h.write()
	h.wipe(n)
	h.must(os.Rename(h.copies[n].path, h.data(n)))
	delete(h.copies, n)
	m := h.start(n, h.finding(n, without(h.members, n))...)
	h.until("a member that ends or serves", func(context.Context) bool { return !m.Running() || m.said("ready to serve client requests") })
	return !m.Running()
}
