package backup

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"mainstay.dev/tests/interop/suite/harness"
)

// TestNewCluster restores three members, one after the other, while the backup continues. They must
// have the same data and form a cluster. Leases that were granted after the full backup expire, and
// a user that was deleted after it must not reappear.
func TestNewCluster(t *testing.T) {
	harness.EachServer(t, func(t *testing.T, bin harness.Binary) {
		server := harness.Start(t, bin, harness.Options{})
		c, target := server.Client(t), t.TempDir()
		ctx := harness.Context(t, 2*time.Minute)
		for _, user := range []string{"stays", "goes"} {
			if _, err := c.Auth.UserAdd(ctx, &pb.AuthUserAddRequest{Name: user, Password: "secret"}); err != nil {
				t.Fatal(err)
			}
		}
		start(t, server.Addr, target)
		reached(t, target, 1)
		before := fulls(t, target)
		if _, err := c.Auth.UserDelete(ctx, &pb.AuthUserDeleteRequest{Name: "goes"}); err != nil {
			t.Fatal(err)
		}
		lease, err := c.Lease.LeaseGrant(ctx, &pb.LeaseGrantRequest{TTL: 10})
		if err != nil {
			t.Fatal(err)
		}
		// Without renewal, the lease would expire before its key is stored and restored.
		alive, err := c.Lease.LeaseKeepAlive(ctx)
		if err != nil {
			t.Fatal(err)
		}
		go func() {
			for alive.Send(&pb.LeaseKeepAliveRequest{ID: lease.ID}) == nil {
				if _, err := alive.Recv(); err != nil {
					return
				}
				time.Sleep(time.Second)
			}
		}()
		put, err := c.KV.Put(ctx, &pb.PutRequest{Key: []byte("leased"), Value: []byte("x"), Lease: lease.ID})
		if err != nil {
			t.Fatal(err)
		}
		// Only full backups contain users, so a new one is made soon after a change of users.
		for limit := time.Now().Add(time.Minute); fulls(t, target) == before; time.Sleep(200 * time.Millisecond) {
			if time.Now().After(limit) {
				t.Fatal("there is no full after a user was deleted")
			}
			_, _ = c.KV.Put(ctx, &pb.PutRequest{Key: []byte("busy")})
		}
		reached(t, target, put.Header.Revision+1)

		// The restore plan for each value of `--initial-cluster`. If a port is in use, all members are
		// restored again with other ports.
		plans, ours := map[string]string{}, harness.MustTarget(t)
		cluster := harness.StartRestored(t, func(name, peer, initial, dir string) error {
			_, _ = c.KV.Put(ctx, &pb.PutRequest{Key: []byte("meanwhile")})
			plan := plans[initial]
			if plan == "" {
				plan = "new"
			}
			plans[initial] = restore(t, "--from", target, "--plan", plan, "--name", name, "--data-dir", dir,
				"--initial-cluster", initial).Plan
			return nil
		}, ours, ours, ours)
		first := cluster.Members[0].Client(t)
		now, err := first.KV.Range(ctx, &pb.RangeRequest{Key: []byte("leased")})
		if err != nil || len(now.Kvs) != 1 || now.Kvs[0].Lease != lease.ID {
			t.Fatalf("the key with a lease: %v, %v", now, err)
		}
		if now.Header.Revision < put.Header.Revision+1_000_000_000 {
			t.Errorf("the new cluster goes on at revision %d: watchers notice nothing", now.Header.Revision)
		}
		users, err := first.Auth.UserList(ctx, &pb.AuthUserListRequest{})
		if err != nil || !slices.Equal(users.Users, []string{"stays"}) {
			t.Errorf("users: %v, %v", users, err)
		}
		var hashes []uint32
		for _, member := range cluster.Members {
			hash, err := member.Client(t).Maintenance.HashKV(ctx, &pb.HashKVRequest{Revision: now.Header.Revision})
			if err != nil {
				t.Fatal(err)
			}
			hashes = append(hashes, hash.Hash)
		}
		if hashes[0] != hashes[1] || hashes[0] != hashes[2] {
			t.Errorf("the members differ: %v", hashes)
		}
		for limit := time.Now().Add(time.Minute); ; time.Sleep(200 * time.Millisecond) {
			left, err := first.KV.Range(ctx, &pb.RangeRequest{Key: []byte("leased")})
			if err == nil && len(left.Kvs) == 0 {
				break
			}
			if time.Now().After(limit) {
				t.Fatal("the lease does not end")
			}
		}
	})
}

// TestKills kills backup processes and cluster members at random times. All acknowledged writes
// must be restored, except those of the last seconds.
func TestKills(t *testing.T) {
	ours := harness.MustTarget(t)
	cluster := harness.StartCluster(t, nil, ours, ours, ours)
	var endpoints []string
	for _, member := range cluster.Members {
		endpoints = append(endpoints, member.Addr)
	}
	target := t.TempDir()
	writer := start(t, strings.Join(endpoints, ","), target)
	reached(t, target, 1)

	written := 0
	put := func() {
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		for _, member := range cluster.Members {
			c, err := member.Dial()
			if err != nil {
				continue
			}
			_, err = c.KV.Put(ctx, &pb.PutRequest{Key: fmt.Appendf(nil, "n%06d", written)})
			_ = c.Close()
			if err == nil {
				written++
				return
			}
		}
	}
	for kill := range number("BACKUP_KILLS", 4) {
		for range 20 {
			put()
		}
		if kill%2 == 0 {
			writer.end(syscall.SIGKILL)
			writer = start(t, strings.Join(endpoints, ","), target)
			continue
		}
		leader, err := cluster.Leader(harness.Context(t, 30*time.Second))
		if err != nil {
			t.Fatal(err)
		}
		cluster.Members[leader].Kill()
		put()
		cluster.Members[leader] = cluster.Members[leader].StartAgain(t)
	}
	put()
	status, err := cluster.Members[0].Client(t).KV.Range(harness.Context(t, 30*time.Second), &pb.RangeRequest{Key: all, RangeEnd: all, CountOnly: true})
	if err != nil {
		t.Fatal(err)
	}
	reached(t, target, status.Header.Revision)
	if found := spans(t, target); len(found) != 1 {
		t.Errorf("the backup has gaps: %v", found)
	}
	drill := mainstay(t, "backup", "drill", "--to", target, "--scratch-dir", t.TempDir()+"/drill")
	if !strings.Contains(drill, "can be restored") {
		t.Errorf("the drill says %q", drill)
	}
	dir := t.TempDir() + "/data"
	if said := restore(t, "--from", target, "--data-dir", dir); said.Keys < int64(written) {
		t.Errorf("%d keys were restored, and %d were acknowledged", said.Keys, written)
	}
}
