package partitions

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"mainstay.dev/tests/interop/suite/harness"
	"mainstay.dev/tests/interop/suite/history"
)

var (
	seedFlag   = flag.Uint64("seed", 1, "seed of what is asked, who is hit, and when")
	holdFlag   = flag.Duration("hold", 1500*time.Millisecond, "how long each fault lasts at least")
	roundsFlag = flag.Int("rounds", 1, "how often the list of faults is gone through")
	fullFlag   = flag.Bool("full", false, "all combinations of binaries and sizes, with all faults")
)

const (
	// serveWait is the maximum time from a fault until a majority acknowledges a write. This may
	// include the election of a leader.
	serveWait = 30 * time.Second
	// healWait is the maximum time from the end of a fault until every member acknowledges a write.
	healWait = 60 * time.Second
	// endWait is the maximum time for the final reads, and for the comparison of all members.
	endWait = 30 * time.Second
)

// trial is a cluster with faults, and clients that record their calls.
type trial struct {
	*harness.Cluster
	*history.Recorder
	rng *rand.Rand
}

// combinations returns the binaries of the tested clusters: e is etcd 3.7, and t is the target.
// Clusters of only etcd verify that the tests expect etcd's behaviour.
func combinations() []string {
	if *fullFlag {
		return []string{"eee", "eeeee", "ett", "eet", "eettt", "ttt", "ttttt"}
	}
	return []string{"eee", "ett", "ttt", "ttttt"}
}

// eachCombination runs a test for every combination, several at the same time.
func eachCombination(t *testing.T, test func(t *testing.T, bins []harness.Binary)) {
	for _, mix := range combinations() {
		t.Run(mix, func(t *testing.T) {
			t.Parallel()
			test(t, harness.Mix(t, mix))
		})
	}
}

// begin starts a cluster and its clients. If the test succeeds, the recorded calls are checked and
// the members are compared at its end.
func begin(t *testing.T, placements []harness.Placement, bins []harness.Binary) *trial {
	t.Helper()
	c := harness.StartPlacedCluster(t, []string{"--snapshot-count=500", "--snapshot-catchup-entries=100"}, placements, bins...)
	return newTrial(c, history.Record(t, c, history.Load{Clients: 2, Pause: 40 * time.Millisecond, Seed: *seedFlag}))
}

func newTrial(c *harness.Cluster, r *history.Recorder) *trial {
	return &trial{Cluster: c, Recorder: r, rng: rand.New(rand.NewPCG(*seedFlag, uint64(len(c.Members))))}
}

// end checks the recorded calls and compares the members.
func (x *trial) end(t *testing.T) {
	t.Helper()
	x.Check(harness.Context(t, endWait), t)
	history.Agree(harness.Context(t, endWait), t, x.Cluster)
}

// leader returns the leader of a cluster without faults.
func (x *trial) leader(t *testing.T) int {
	t.Helper()
	leader, err := x.Leader(harness.Context(t, serveWait))
	if err != nil {
		t.Fatal(err)
	}
	return leader
}

// serves waits until one of these members acknowledges a write.
func (x *trial) serves(t *testing.T, members ...int) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), serveWait)
	defer cancel()
	took, err := x.Write(ctx, members...)
	if err != nil {
		t.Error(err)
		return
	}
	t.Logf("first acknowledged write after %s", took.Round(time.Millisecond))
}

// refuses sends requests to members that must not answer. It also checks that clients have received no
// answers from these members after the given time.
func (x *trial) refuses(t *testing.T, since time.Duration, members ...int) {
	t.Helper()
	if _, err := x.Try(t.Context(), members...); err != nil {
		t.Fatal(err)
	}
	for _, op := range x.Answered(since, x.Now(), members...) {
		t.Errorf("a member without a quorum answers: %s", op)
	}
}

// lasts lets a fault continue until the given time on the recorder's clock.
func (x *trial) lasts(t *testing.T, end time.Duration) {
	t.Helper()
	select {
	case <-t.Context().Done():
		t.Fatal(t.Context().Err())
	case <-time.After(end - x.Now()):
	}
}

// recovers waits until every member acknowledges a write.
func (x *trial) recovers(t *testing.T) {
	t.Helper()
	since := x.Now()
	ctx, cancel := context.WithTimeout(t.Context(), healWait)
	defer cancel()
	for i, s := range x.Members {
		if _, err := x.Write(ctx, i); err != nil {
			t.Fatalf("%s, %s after the fault: %v\n%s", s.Bin.Label, x.Now()-since, err, s.LogTail(20))
		}
	}
	t.Logf("all members acknowledge writes after %s", (x.Now() - since).Round(time.Millisecond))
}

// runFault runs a fault as a subtest.
func (x *trial) runFault(t *testing.T, round int, name string, fault func(t *testing.T)) {
	if round > 0 {
		name = fmt.Sprintf("%s-%d", name, round)
	}
	t.Run(name, func(t *testing.T) {
		x.NextRound()
		t.Logf("from %.3f", x.Now().Seconds())
		fault(t)
		t.Logf("to %.3f", x.Now().Seconds())
	})
}
