package golden

import (
	"strings"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"mainstay.dev/tests/interop/suite/harness"
)

// serve starts a server for a tool. It waits until the server has set its storage version, because
// `endpoint status` prints it.
func serve(t *testing.T, tool string, bin harness.Binary) *side {
	t.Helper()
	args := []string{"--bcrypt-cost=4", "--watch-progress-notify-interval=1s"}
	if strings.HasSuffix(bin.Label, "3.5") {
		args[1] = "--experimental-watch-progress-notify-interval=1s"
	}
	s := harness.Start(t, bin, harness.Options{Args: args})
	c, ctx := s.Client(t), harness.Context(t, 30*time.Second)
	words := map[string]string{"dir": t.TempDir(), "endpoint": s.Addr}
	for {
		st, err := c.Maintenance.Status(ctx, &pb.StatusRequest{})
		if err != nil {
			t.Fatal(err)
		}
		if st.StorageVersion != "" && st.StorageVersion[:3] == st.Version[:3] || st.Version < "3.6" {
			return &side{tool: tool, client: c, words: words}
		}
		time.Sleep(50 * time.Millisecond)
	}
}

// offline returns a side without a server, for a tool that works on files in {dir}.
func offline(t *testing.T, tool string) *side {
	return &side{tool: tool, words: map[string]string{"dir": t.TempDir()}}
}

// compare runs the calls of a table with both tools, and checks the differences.
func compare(t *testing.T, want, got *side, table []call, listed map[string]string) {
	t.Helper()
	names := make([]string, len(table))
	for i, c := range table {
		names[i] = c.name()
	}
	Judge(t, names, different(t, want, got, table), listed)
}

// Judge checks the differences between two tools. `names` lists all calls of the table, and
// `differ` describes each call whose results differ. Calls that differ must be listed with a
// reason, and listed calls must differ.
func Judge(t *testing.T, names []string, differ, listed map[string]string) {
	t.Helper()
	for name, how := range differ {
		if reason, ok := listed[name]; ok {
			t.Logf("%q differs: %s", name, reason)
		} else {
			t.Errorf("%q differs\n%s", name, how)
		}
	}
	for _, name := range names {
		if _, ok := listed[name]; ok && differ[name] == "" {
			t.Errorf("%q differs no more: take it off the list", name)
		}
	}
	t.Logf("%d calls, %d differ", len(names), len(differ))
}

// different runs the calls of a table with both tools, and returns a description of each difference,
// keyed by call.
func different(t *testing.T, want, got *side, table []call) map[string]string {
	t.Helper()
	differ := map[string]string{}
	for _, c := range table {
		var a, b result
		var errA, errB error
		for try := 1; ; try++ {
			var both sync.WaitGroup
			both.Go(func() { a, errA = want.run(t.Context(), c) })
			b, errB = got.run(t.Context(), c)
			both.Wait()
			if errA != nil || errB != nil || !c.addsLearner || try == addTries || !undoUnequalLearners(t, want, got) {
				break
			}
		}
		if errA != nil || errB != nil {
			t.Errorf("%q: reference: %v, ours: %v", c.name(), errA, errB)
			continue
		}
		if a != b {
			differ[c.name()] = "reference: " + a.String() + "ours: " + b.String()
		}
	}
	return differ
}

// addTries is the maximum number of attempts to add a learner.
const addTries = 10

// undoUnequalLearners removes the learners of both sides if their ids differ, and reports whether it
// did. An id depends on the second in which the member is added. It cannot be normalised, because
// it decides the order of lists, and is binary in protobuf.
func undoUnequalLearners(t *testing.T, a, b *side) bool {
	t.Helper()
	ctx := harness.Context(t, callLimit)
	ids := map[*side]uint64{}
	for _, s := range []*side{a, b} {
		list, err := s.client.Cluster.MemberList(ctx, &pb.MemberListRequest{})
		if err != nil {
			t.Fatal(err)
		}
		for _, member := range list.Members {
			if member.IsLearner {
				ids[s] = member.ID
			}
		}
	}
	if len(ids) < 2 || ids[a] == ids[b] {
		return false
	}
	for s, id := range ids {
		if _, err := s.client.Cluster.MemberRemove(ctx, &pb.MemberRemoveRequest{ID: id}); err != nil {
			t.Fatal(err)
		}
	}
	// Wait for the next second, because the id derived from the current one may now be marked as
	// removed.
	time.Sleep(time.Until(time.Now().Truncate(time.Second).Add(time.Second)))
	return true
}
