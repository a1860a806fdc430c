package recipes

import (
	"fmt"
	"slices"
	"strconv"
	"sync"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/status"
)

// TestExclusion checks that for every pair of client kinds, a client of one kind waits while a client
// of the other kind holds the lock, and then gets it.
func TestExclusion(t *testing.T) {
	compare(t, func(w *world) {
		for _, a := range kinds {
			for _, b := range kinds {
				name := fmt.Sprintf("pair/%s-%s", a, b)
				first := w.lock(a, name)
				held := w.must(first)
				second := w.lock(b, name)
				line := w.inLine(name, 2)
				if line[0] != held {
					t.Fatalf("%s holds %q, in line are %q", a, held, line)
				}
				still(w, second.got, "two hold the lock")
				w.check(first.release())
				if key := w.must(second); key != line[1] {
					t.Fatalf("%s holds %q, not %q", b, key, line[1])
				}
				w.check(second.release())
				w.inLine(name, 0)
				w.record("%s before %s", a, b)
			}
		}
	})
}

// TestOrder checks that waiting clients get the lock in the order of their requests.
func TestOrder(t *testing.T) {
	compare(t, func(w *world) {
		var lockers []*locker
		for i := range 3 * len(kinds) {
			lockers = append(lockers, w.lock(kinds[i%len(kinds)], "turns"))
			w.inLine("turns", i+1)
		}
		line := w.keys("turns")
		for i, l := range lockers {
			if key := w.must(l); key != line[i] {
				t.Fatalf("%d holds %q, not %q", i, key, line[i])
			}
			for _, later := range lockers[i+1:] {
				still(w, later.got, "two hold the lock")
			}
			w.record("%d: %s", i, l.kind)
			w.check(l.release())
		}
		w.inLine("turns", 0)
	})
}

// TestCrowd lets many clients change a value at the same time, protected only by the lock. They
// must get the lock in the order in which the server has created their keys.
func TestCrowd(t *testing.T) {
	compare(t, func(w *world) {
		const rounds = 4
		var lockers []*locker
		for i := range rounds * len(kinds) {
			lockers = append(lockers, w.lock(kinds[i%len(kinds)], "crowd"))
		}
		var mu sync.Mutex
		var revisions []int64
		errs := make(chan error, len(lockers))
		for _, l := range lockers {
			go func() {
				errs <- func() error {
					r := <-l.got
					if r.err != nil {
						return fmt.Errorf("%s: %w", l.kind, r.err)
					}
					own, err := w.stub.KV.Range(w.ctx, &pb.RangeRequest{Key: []byte(r.key)})
					if err != nil || own.Count != 1 {
						return fmt.Errorf("%s holds %q: %v, %w", l.kind, r.key, own, err)
					}
					mu.Lock()
					revisions = append(revisions, own.Kvs[0].CreateRevision)
					mu.Unlock()
					counted, err := w.lib.Get(w.ctx, "count")
					if err != nil {
						return err
					}
					count := 0
					if counted.Count == 1 {
						if count, err = strconv.Atoi(string(counted.Kvs[0].Value)); err != nil {
							return err
						}
					}
					if _, err := w.lib.Put(w.ctx, "count", strconv.Itoa(count+1)); err != nil {
						return err
					}
					return l.release()
				}()
			}()
		}
		for range lockers {
			w.check(await(w, errs, "turn"))
		}
		if !slices.IsSorted(revisions) {
			t.Fatalf("turns by create revision: %v", revisions)
		}
		counted, err := w.lib.Get(w.ctx, "count")
		w.check(err)
		w.record("%s turns", counted.Kvs[0].Value)
		if got := string(counted.Kvs[0].Value); got != strconv.Itoa(len(lockers)) {
			t.Fatalf("%s turns were counted, not %d", got, len(lockers))
		}
		w.inLine("crowd", 0)
	})
}

// TestGivingUp checks that a client that stops waiting leaves no key behind, and that its departure
// does not hand the lock to another client.
func TestGivingUp(t *testing.T) {
	compare(t, func(w *world) {
		for _, k := range kinds {
			name := "giving-up/" + string(k)
			w.watchers(0)
			first := w.lock(service, name)
			w.must(first)
			second := w.lock(k, name)
			before := w.inLine(name, 2)
			third := w.lock(library, name)
			w.inLine(name, 3)
			w.watchers(2)
			w.check(second.cancel())
			r := await(w, second.got, "end of the wait")
			w.record("%s: %s", k, status.Code(r.err))
			if left := w.inLine(name, 2); left[0] != before[0] || left[1] == before[1] {
				t.Fatalf("%s is gone: %q of %q", k, left, before)
			}
			still(w, third.got, "two hold the lock")
			w.check(first.release())
			w.must(third)
			w.check(third.release())
		}
	})
}

// TestLostLeases checks that the next client gets the lock when the lease of its owner expires.
func TestLostLeases(t *testing.T) {
	compare(t, func(w *world) {
		var waiting []*locker
		for _, a := range kinds {
			for _, b := range kinds {
				name := fmt.Sprintf("lost/%s-%s", a, b)
				first := w.lockFor(a, name, shortTTL)
				w.must(first)
				waiting = append(waiting, w.lock(b, name))
				w.check(first.abandon())
			}
		}
		for i, l := range waiting {
			w.must(l)
			w.check(l.release())
			w.record("%s after %s", l.kind, kinds[i/len(kinds)])
		}
	})
}

// TestLostWhileWaiting checks that if the lease of a waiting client expires, the client gets an
// error when its turn comes.
func TestLostWhileWaiting(t *testing.T) {
	compare(t, func(w *world) {
		for _, k := range []kind{service, library} {
			name := "waiting/" + string(k)
			first := w.lock(service, name)
			w.must(first)
			second := w.lockFor(k, name, longTTL)
			w.inLine(name, 2)
			_, err := w.stub.Lease.LeaseRevoke(w.ctx, &pb.LeaseRevokeRequest{ID: w.leases})
			w.check(err)
			w.inLine(name, 1)
			w.check(first.release())
			r := await(w, second.got, "end of the wait")
			w.record("%s: %v", k, r.err)
			if r.err == nil {
				t.Fatalf("%s holds %q without a lease", k, r.key)
			}
		}
	})
}
