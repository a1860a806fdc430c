package twin

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// Load describes what the clients do.
const Load = `etcd's Go client runs once for each member (pinned) and once with all endpoints. Each makes a put, a get and a
compare-and-swap a second, with a deadline of 30 s, and every two seconds a put that it leaves after 0.4 s. It has two
watches, one with hasleader. It keeps leases of 5 and 10 s alive, which are lost if it gives them up or they expire.
It renews a third lease of 5 s each second and never gives it up, so that one counts only if it expires.
`

const (
	// allEndpoints is the name of the client that knows all members.
	allEndpoints = "all"
	// sharedKeys is the number of keys on which puts and gets take turns. With fewer, an outage would leave
	// too many concurrent calls on one key for the checker.
	sharedKeys = 8
	// warmUp and tail are the periods with calls before the first fault and after the last.
	warmUp, tail = time.Second, 3 * time.Second
)

// load is the clients of a run.
type load struct {
	clients []*client
	ctx     context.Context
	stop    context.CancelFunc

	mu sync.Mutex
	// ended contains the names of the watches and keepalives that have ended, such as "watch/F1/plain".
	ended []string
	// leased contains the key of each lease, which is its name.
	leased []string
}

type client struct {
	*clientv3.Client
	name   string
	number int
	// member is nil for the client with all endpoints.
	member *member
	// hearsLate is true if the member may learn late that this client has left.
	hearsLate bool
}

func (c *client) ownPrefix() string { return "own/" + c.name + "/" }

// connect starts the clients with their leases and watches.
func (l *load) connect(c *cluster, s Schedule, byRole []*member) error {
	add := func(one *client, addresses ...string) (err error) {
		if one.Client, err = c.connect(addresses); err != nil {
			return err
		}
		one.number, l.clients = len(l.clients), append(l.clients, one)
		l.watch(one)
		return l.lease(one)
	}
	var all []string
	for r := range role(s.size) {
		m := byRole[r]
		all = append(all, m.Front)
		// An application would move away from a member before its removal.
		if s.hits(r, "replace") {
			continue
		}
		hearsLate := s.hits(r, "pause") || s.has(func(f fault) bool { return f.isOfClientLinks() && slices.Contains(f.who, r) })
		if err := add(&client{name: r.String(), member: m, hearsLate: hearsLate}, m.Front); err != nil {
			return err
		}
	}
	return add(&client{name: allEndpoints}, all...)
}

func (l *load) watch(c *client) {
	for kind, ctx := range map[string]context.Context{"plain": l.ctx, "hasleader": clientv3.WithRequireLeader(l.ctx)} {
		go func() {
			for range c.Watch(ctx, c.ownPrefix(), clientv3.WithPrefix()) {
			}
			l.noteEnd("watch/" + c.name + "/" + kind)
		}()
	}
}

func (l *load) lease(c *client) error {
	for _, ttl := range []int64{5, 10} {
		name := fmt.Sprintf("keepalive/%s/%d", c.name, ttl)
		id, err := l.grant(c, name, ttl)
		if err != nil {
			return err
		}
		replies, err := c.KeepAlive(l.ctx, id)
		if err != nil {
			return err
		}
		go func() {
			for range replies {
			}
			l.noteEnd(name)
		}()
	}
	id, err := l.grant(c, "renewed/"+c.name+"/5", 5)
	if err != nil {
		return err
	}
	go func() {
		for ticks := time.Tick(time.Second); l.ctx.Err() == nil; <-ticks {
			_ = within(time.Second, func(ctx context.Context) error {
				_, err := c.KeepAliveOnce(ctx, id)
				return err
			})
		}
	}()
	return nil
}

func (l *load) grant(c *client, key string, ttl int64) (id clientv3.LeaseID, err error) {
	l.leased = append(l.leased, key)
	err = within(callTimeout, func(ctx context.Context) error {
		lease, err := c.Grant(ctx, ttl)
		if err == nil {
			id = lease.ID
			_, err = c.Put(ctx, key, "", clientv3.WithLease(id))
		}
		return err
	})
	return id, err
}

func (l *load) noteEnd(name string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ctx.Err() == nil && !slices.Contains(l.ended, name) {
		l.ended = append(l.ended, name)
	}
}

// call makes the clients' calls, three a second, without waiting for earlier ones. It returns them when all
// have ended, with the longest time by which the judge was late.
func (l *load) call(t clock, lastSecond float64) (calls []*Call, lag float64) {
	var open sync.WaitGroup
	for tick := 0; ; tick++ {
		// The offset keeps calls away from the very moment of a fault.
		at := float64(tick)/3 - warmUp.Seconds() + 0.15
		if at > lastSecond {
			break
		}
		t.sleepUntil(at)
		lag = max(lag, t.now()-at)
		kinds := []string{[]string{"put", "get", "cas"}[tick%3]}
		if tick%6 == 3 {
			kinds = append(kinds, "hasty")
		}
		for _, c := range l.clients {
			for _, kind := range kinds {
				call := newCall(c, kind, fmt.Sprint("shared/", tick/3%sharedKeys), len(calls))
				calls = append(calls, call)
				open.Go(func() {
					if call.send(c.Client, t); kind == "hasty" && call.hasFailed() {
						call.termAfterLeaving = c.termAfterLeaving()
					}
				})
			}
		}
	}
	open.Wait()
	return calls, lag
}

// end stops the clients, and returns the names of the watches and leases that have not lasted.
func (l *load) end(keys map[string]bool) []string {
	for _, name := range l.leased {
		if !keys[name] {
			l.noteEnd(name)
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stop()
	return slices.Sorted(slices.Values(l.ended))
}
