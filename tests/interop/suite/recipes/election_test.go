package recipes

import (
	"fmt"
	"testing"

	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"google.golang.org/grpc/status"
)

// leads checks which leader the service reports.
func (w *world) leads(name, value string) {
	w.t.Helper()
	r, err := w.stub.Election.Leader(w.ctx, &v3electionpb.LeaderRequest{Name: []byte(name)})
	w.check(err)
	if string(r.Kv.Value) != value {
		w.t.Fatalf("%q leads, not %q", r.Kv.Value, value)
	}
}

// proclaim changes the value of a leader.
func (w *world) proclaim(leader *v3electionpb.LeaderKey, value string) error {
	_, err := w.stub.Election.Proclaim(w.ctx, &v3electionpb.ProclaimRequest{Leader: leader, Value: []byte(value)})
	return err
}

// TestSuccession checks that for every pair of client kinds, a candidate of one kind waits while a
// client of the other kind leads, and then becomes the leader.
func TestSuccession(t *testing.T) {
	compare(t, func(w *world) {
		for _, a := range kinds {
			for _, b := range kinds {
				name := fmt.Sprintf("post/%s-%s", a, b)
				first := w.campaign(a, name, "first", longTTL)
				w.wins(first)
				second := w.campaign(b, name, "second", longTTL)
				w.inLine(name, 2)
				still(w, second.won, "two lead")
				w.leads(name, "first")
				w.check(first.resign())
				w.wins(second)
				w.leads(name, "second")
				w.check(second.resign())
				w.inLine(name, 0)
				w.record("%s, then %s", a, b)
			}
		}
	})
}

// TestObservers checks that all kinds of observers receive the same leaders and values, each once.
func TestObservers(t *testing.T) {
	compare(t, func(w *world) {
		const name = "observed"
		seen := map[kind]<-chan string{}
		for _, k := range kinds {
			seen[k] = w.observe(k, name)
		}
		see := func(value string) {
			t.Helper()
			for _, k := range kinds {
				got := await(w, seen[k], "leader for the observer by "+string(k))
				w.record("%s sees %s", k, got)
				if got != value {
					t.Fatalf("%s sees %q, not %q", k, got, value)
				}
			}
		}
		first := w.campaign(service, name, "one", longTTL)
		w.wins(first)
		see("one")
		second := w.campaign(library, name, "two", longTTL)
		w.inLine(name, 2)
		third := w.campaign(etcdctl, name, "three", longTTL)
		w.inLine(name, 3)
		w.check(w.proclaim(first.leader(), "one again"))
		see("one again")
		w.check(first.resign())
		w.wins(second)
		see("two")
		// The service accepts leader keys that the library has created.
		w.check(w.proclaim(second.leader(), "two again"))
		see("two again")
		_, err := w.stub.Election.Resign(w.ctx, &v3electionpb.ResignRequest{Leader: second.leader()})
		w.check(err)
		w.wins(third)
		see("three")
		w.check(third.resign())
		w.inLine(name, 0)
		last := w.campaign(library, name, "last", longTTL)
		w.wins(last)
		see("last")
		for _, k := range kinds {
			still(w, seen[k], "a leader too many")
		}
	})
}

// TestLostPosts checks that the next candidate becomes leader when the lease of the leader expires.
func TestLostPosts(t *testing.T) {
	compare(t, func(w *world) {
		var lost, next []*candidate
		for _, a := range []kind{service, library} {
			for _, b := range kinds {
				name := fmt.Sprintf("lost-post/%s-%s", a, b)
				first := w.campaign(a, name, "first", shortTTL)
				w.wins(first)
				lost = append(lost, first)
				next = append(next, w.campaign(b, name, "second", longTTL))
				w.check(first.abandon())
			}
		}
		for i, c := range next {
			w.wins(c)
			w.record("%s, then %s: %v", lost[i].kind, c.kind, w.proclaim(lost[i].leader(), "still here"))
			w.check(c.resign())
		}
	})
}

// TestWithdrawal checks that a candidate that stops waiting leaves no key.
func TestWithdrawal(t *testing.T) {
	compare(t, func(w *world) {
		for _, k := range kinds {
			name := "withdrawal/" + string(k)
			w.watchers(0)
			first := w.campaign(service, name, "first", longTTL)
			w.wins(first)
			second := w.campaign(k, name, "second", longTTL)
			w.inLine(name, 2)
			w.watchers(1)
			w.check(second.cancel())
			w.record("%s: %s", k, status.Code(await(w, second.won, "end of the campaign")))
			w.inLine(name, 1)
			w.leads(name, "first")
			w.check(first.resign())
		}
	})
}
