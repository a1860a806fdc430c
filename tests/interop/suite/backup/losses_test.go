package backup

import (
	"context"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"mainstay.dev/tests/interop/suite/harness"
)

// acknowledged is a write whose success was reported to a client.
type acknowledged struct {
	revision int64
	at       time.Time
}

// TestLosses kills members that keep the backup of their cluster, one at a time or all at once,
// while a client writes. It prints the age of the oldest write that would be lost if the disks of
// the members were lost too. BACKUP_LOSSES=200 runs it.
func TestLosses(t *testing.T) {
	losses := number("BACKUP_LOSSES", 0)
	if losses == 0 {
		t.Skip("BACKUP_LOSSES is not set; .ci/long backups runs this")
	}
	ours, target := harness.MustTarget(t), t.TempDir()
	cluster := harness.StartCluster(t, []string{"--backup-to", target, "--backup-schedule", "every 5m"}, ours, ours, ours)

	var lock sync.Mutex
	var acks []acknowledged
	ctx, stop := context.WithCancel(t.Context())
	var work sync.WaitGroup
	defer work.Wait()
	defer stop()
	work.Go(func() {
		for n := 0; ctx.Err() == nil; n++ {
			lock.Lock()
			member := cluster.Members[n%3]
			lock.Unlock()
			c, err := member.Dial()
			if err != nil {
				continue
			}
			for range 50 {
				once, cancel := context.WithTimeout(ctx, time.Second)
				put, err := c.KV.Put(once, &pb.PutRequest{Key: fmt.Appendf(nil, "n%09d", n%1000), Value: make([]byte, 300)})
				cancel()
				if err != nil {
					break
				}
				lock.Lock()
				acks = append(acks, acknowledged{put.Header.Revision, time.Now()})
				lock.Unlock()
				time.Sleep(2 * time.Millisecond)
			}
			_ = c.Close()
		}
	})
	newest := func() acknowledged {
		for {
			lock.Lock()
			if len(acks) > 0 {
				defer lock.Unlock()
				return acks[len(acks)-1]
			}
			lock.Unlock()
			time.Sleep(10 * time.Millisecond)
		}
	}

	random := rand.New(rand.NewPCG(uint64(time.Now().UnixNano()), 0))
	var worst time.Duration
	for loss := range losses {
		// The backup continues without intervention.
		reached(t, target, newest().revision)
		time.Sleep(time.Duration(random.IntN(1500)) * time.Millisecond)
		lock.Lock()
		members := cluster.Members
		lock.Unlock()
		if loss%2 == 0 {
			one := random.IntN(3)
			members[one].Kill()
			again := members[one].StartAgain(t)
			lock.Lock()
			cluster.Members[one] = again
			lock.Unlock()
			continue
		}
		for _, member := range members {
			member.Kill()
		}
		ended := time.Now()
		found := spans(t, target)
		if len(found) == 0 {
			t.Fatal("nothing can be restored")
		}
		last := found[len(found)-1].Last
		lock.Lock()
		for _, write := range acks {
			if write.revision > last {
				worst = max(worst, ended.Sub(write.at))
				break
			}
		}
		acks = nil
		cluster.ReviveAll(ours, ours, ours)
		lock.Unlock()
		t.Logf("%d: the oldest lost write of all so far was %v old", loss, worst)
	}
	// There may have been no writes since the last loss.
	last := newest()
	stop()
	work.Wait()
	reached(t, target, last.revision)
	if found := spans(t, target); len(found) != 1 {
		t.Errorf("the backup has gaps: %v", found)
	}
	mainstay(t, "backup", "verify", "--to", target)
	t.Log(mainstay(t, "backup", "drill", "--to", target, "--scratch-dir", filepath.Join(t.TempDir(), "drill")))
	c := cluster.Members[0].Client(t)
	if m, ok := look(t, c); ok {
		reached(t, target, m.list.Header.Revision)
		check(t, target, m)
	}
	t.Logf("the oldest write that %d losses would have cost was %v old", losses, worst)
}
