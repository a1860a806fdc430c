package service

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"mainstay.dev/tests/interop/suite/harness"
)

const limitMiB = 192

// limited starts a cluster whose first member has the memory limit.
func limited(t *testing.T, members int) *harness.Cluster {
	bins := make([]harness.Binary, members)
	for i := range bins {
		bins[i] = mainstay(t)
	}
	placements := make([]harness.Placement, members)
	placements[0].Command = harness.WithMemoryLimit(t, limitMiB)
	return harness.StartPlacedCluster(t, nil, placements, bins...)
}

func withinLimit(t *testing.T, s *harness.Server, when string) {
	t.Helper()
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", s.Pid()))
	check(t, err)
	// The kernel drops pages of the binary before it kills, and a debug build has 50 MiB of them.
	_, rest, _ := strings.Cut(string(status), "RssFile:")
	var binaryKiB int
	_, err = fmt.Sscan(rest, &binaryKiB)
	check(t, err)
	_, peak := s.Memory()
	peak -= binaryKiB >> 10
	t.Logf("%s: at most %d MiB", when, peak)
	if peak <= 0 || peak > limitMiB {
		t.Fatalf("the limit is %d MiB", limitMiB)
	}
}

func TestRestartWithinLimit(t *testing.T) {
	c := limited(t, 1)
	churn(t, c.Members[0].Client(t), 460, 500_000)
	withinLimit(t, c.Members[0], "running")
	check(t, c.Members[0].Stop())
	awaitServing(t, c.Respawn(0))
	withinLimit(t, c.Members[0], "starting")
	wantKeys(t, c.Members[0], "busy/", 5)
}

// The previous pairs of one deletion exceed the limit.
func TestWatcherWithinLimit(t *testing.T) {
	s := limited(t, 1).Members[0]
	c := s.Client(t)
	for i := range 200 {
		put(t, c, fmt.Sprint("a/", i), 1_000_000)
	}
	keys := below("a/")
	deleted, err := c.KV.DeleteRange(t.Context(), &pb.DeleteRangeRequest{Key: keys.Key, RangeEnd: keys.RangeEnd})
	check(t, err)
	for _, prev := range []bool{true, false} {
		stream, err := c.Watch.Watch(t.Context())
		check(t, err)
		create := &pb.WatchCreateRequest{Key: keys.Key, RangeEnd: keys.RangeEnd, StartRevision: deleted.Header.Revision, PrevKv: prev}
		check(t, stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}}))
		_, err = stream.Recv()
		check(t, err)
		reply, err := stream.Recv()
		check(t, err)
		if reply.Canceled != prev || (len(reply.Events) == 200) == prev {
			t.Fatalf("prev_kv %v: %d events, reason %q", prev, len(reply.Events), reply.CancelReason)
		}
	}
	withinLimit(t, s, "watching")
}

// The others have no limit, and a database that is larger than this member's.
func TestInstallAndRepairWithinLimit(t *testing.T) {
	long(t)
	c := limited(t, 3)
	check(t, c.Members[0].Stop())
	writer := c.Members[1].Client(t)
	fill(t, writer, "a/", 25_000, 10_000)
	c.Respawn(0)
	fill(t, writer, "b/", 20_000, 10_000)
	awaitServing(t, c.Members[0])
	wantKeys(t, c.Members[0], "b/", 20_000)
	awaitLog(t, c.Members[0], "applied snapshot")
	withinLimit(t, c.Members[0], "installing")

	check(t, c.Members[0].Stop())
	check(t, os.Remove(filepath.Join(c.Members[0].DataDir, "member/snap/db")))
	awaitServing(t, c.Respawn(0))
	wantKeys(t, c.Members[0], "a/", 25_000)
	withinLimit(t, c.Members[0], "repairing")
}

func TestDeletionsWithinLimit(t *testing.T) {
	long(t)
	const parts, keys = 4, 150_000
	s := limited(t, 1).Members[0]
	c := s.Client(t)
	remove := func(prefix string) error {
		_, err := c.KV.DeleteRange(t.Context(), &pb.DeleteRangeRequest{Key: []byte(prefix), RangeEnd: below(prefix).RangeEnd})
		return err
	}
	for part := range parts {
		fill(t, c, fmt.Sprintf("k/%d/", part), keys, 1)
	}
	withinLimit(t, s, "filled")
	if err := remove("k/"); err == nil || !strings.Contains(err.Error(), "smaller ranges") {
		t.Fatal(err)
	}
	wantKeys(t, s, "k/", parts*keys)
	done := make(chan error, parts)
	for part := range parts {
		go func() { done <- remove(fmt.Sprintf("k/%d/", part)) }()
	}
	for range parts {
		// On a slow machine, the last ones take effect after their timeout.
		if err := <-done; err != nil && !strings.Contains(err.Error(), "timed out") {
			t.Fatal(err)
		}
	}
	awaitServing(t, s)
	wantKeys(t, s, "k/", 0)
	withinLimit(t, s, "deleting")
}
