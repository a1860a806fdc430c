package backup

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"mainstay.dev/tests/interop/suite/harness"
)

// The tests in this file require that the backup advances whenever the cluster does.

// TestCrashLoop kills the members in turn, one a second, while a compaction keeps the last minute. The kills go on
// until the backup has advanced twice among them, and at least for BACKUP_CRASH_SECONDS.
func TestCrashLoop(t *testing.T) {
	t.Parallel()
	// Each start of a lone member is an election, which renews the lease of its former lock.
	t.Run("lone", func(t *testing.T) { crashLoop(t, 1) })
	t.Run("three", func(t *testing.T) { crashLoop(t, 3) })
}

func crashLoop(t *testing.T, members int) {
	t.Parallel()
	ours, target := harness.MustTarget(t), t.TempDir()
	cluster := harness.StartCluster(t, []string{"--backup-to", target}, slices.Repeat([]harness.Binary{ours}, members)...)
	reached(t, target, 1)
	first := putAndWait(t, cluster.Members[0].Client(t), target, "before")

	type write struct {
		at       time.Time
		revision int64
	}
	var acknowledged []write
	call := func(member *harness.Server, work func(context.Context, *harness.Client)) {
		c, err := member.Dial()
		must(t, err)
		defer c.Close()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		work(ctx, c)
	}
	begun, least := time.Now(), time.Duration(number("BACKUP_CRASH_SECONDS", 0))*time.Second
	advanced, advances, longest, kills := begun, 0, time.Duration(0), 0
	// Only writes from after a whole round of kills count, which no writer has survived.
	var awaited int64
	for beat := time.Tick(time.Second); advances < 2 || time.Since(begun) < least; <-beat {
		victim := kills % members
		cluster.Members[victim].Kill()
		cluster.Revive(victim, ours)
		kills++
		if members == 1 {
			// On a slow machine the start alone takes a second, and there is no other member to write meanwhile.
			beat = time.After(time.Second)
		}
		call(cluster.Members[victim], func(ctx context.Context, c *harness.Client) {
			if put, err := c.KV.Put(ctx, &pb.PutRequest{Key: fmt.Append(nil, "n", kills)}); err == nil {
				acknowledged = append(acknowledged, write{time.Now(), put.Header.Revision})
			}
			for at := len(acknowledged) - 1; at >= 0; at-- {
				if time.Since(acknowledged[at].at) > time.Minute {
					_, _ = c.KV.Compact(ctx, &pb.CompactionRequest{Revision: acknowledged[at].revision})
					break
				}
			}
		})
		if found := spans(t, target); awaited > 0 && len(found) > 0 && found[0].Last >= awaited {
			longest = max(longest, time.Since(advanced))
			advanced, advances, awaited = time.Now(), advances+1, 0
		} else if awaited == 0 && kills%3 == 0 && kills > 3 && len(acknowledged) > 0 {
			awaited = acknowledged[len(acknowledged)-1].revision
		}
		if time.Since(advanced) > 2*time.Minute {
			t.Fatalf("after %d kills and %d writes, the backup has %v", kills, len(acknowledged), spans(t, target))
		}
	}
	t.Logf("%d kills and %d writes in %v; the backup advanced at least every %v", kills, len(acknowledged), time.Since(begun), longest)
	last := acknowledged[len(acknowledged)-1].revision
	reached(t, target, last)
	if found := spans(t, target); len(found) != 1 || found[0].First > first {
		t.Fatalf("revisions %d to %d cannot all be restored: %v", first, last, found)
	}
	mainstay(t, "backup", "verify", "--from", target)
	if said := restore(t, "--from", target, "--data-dir", filepath.Join(t.TempDir(), "data")); said.Keys < int64(len(acknowledged)) {
		t.Errorf("%d keys were restored, and %d were acknowledged", said.Keys, len(acknowledged))
	}
}

// TestLargeDeletion deletes more than a member can send to a watcher.
func TestLargeDeletion(t *testing.T) {
	t.Parallel()
	const keys = 4400
	target := t.TempDir()
	member := backedUp(t, target, harness.Options{Env: []string{"MAINSTAY_MEMORY_LIMIT_MIB=128"}})
	c := member.Client(t)
	reached(t, target, 1)
	for batch := range keys / 100 {
		var puts []*pb.RequestOp
		for n := range 100 {
			key := fmt.Appendf(nil, "large/%d/%d/%s", batch, n, strings.Repeat("k", 4000))
			puts = append(puts, &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: key}}})
		}
		_, err := c.KV.Txn(t.Context(), &pb.TxnRequest{Success: puts})
		must(t, err)
	}
	before := putAndWait(t, c, target, "before")
	_, err := c.KV.DeleteRange(t.Context(), &pb.DeleteRangeRequest{Key: []byte("large/"), RangeEnd: []byte("large0")})
	must(t, err)
	putAndWait(t, c, target, "after")
	if !strings.Contains(member.Log(), "larger than the member's memory for watchers") {
		t.Error("the log does not say why a new lineage has begun")
	}
	// The next writer compares the last revisions, among which is the deletion.
	must(t, member.Stop())
	member = member.StartAgain(t)
	putAndWait(t, member.Client(t), target, "restarted")
	equal(t, len(spans(t, target)), 2)
	sameKeys(t, restoredKeys(t, nil, "--from", target), "after", "before", "restarted")
	equal(t, mainstay(t, "get", "large/", "--prefix", "--count", "--from", target, "--rev", fmt.Sprint(before)), fmt.Sprintln(keys))
}

// TestChangedPolicy changes one bit of the retention that the writer has stored.
func TestChangedPolicy(t *testing.T) {
	t.Parallel()
	target := t.TempDir()
	member := backedUp(t, target, harness.Options{})
	putAndWait(t, member.Client(t), target, "stored")
	must(t, member.Stop())
	state := glob(t, target, "*", "state.json")[0]
	text, err := os.ReadFile(state)
	must(t, err)
	must(t, os.WriteFile(state, []byte(strings.Replace(string(text), `"last": 5`, `"last": 1`, 1)), 0o600))
	denied(t, []string{"backup", "verify", "--from", target}, "state.json is damaged: it does not match its checksum")
	denied(t, []string{"backup", "prune", "--to", target, "--yes"}, "policy is unknown", "--keep")
	sameKeys(t, restoredKeys(t, nil, "--from", target), "stored")
}
