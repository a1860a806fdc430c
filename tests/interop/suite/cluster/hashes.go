package cluster

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"mainstay.dev/tests/interop/suite/harness"
)

const (
	// hashEvery is the interval of the revisions at which members are compared.
	hashEvery = 1000
	// hashPoll is the pause before a member that has not caught up is asked again.
	hashPoll = 20 * time.Millisecond
	// hashWait is the timeout of one request.
	hashWait = 5 * time.Second
)

// hashes compares HashKV of all members while other clients write. It compares them at each revision
// that is a multiple of [hashEvery], once every member has reached it, and at the revisions around each
// compaction. It runs the compactions itself, after the comparisons, so that no multiple is compacted
// too early. It waits for members that are down.
type hashes struct {
	stop context.CancelFunc
	wait sync.WaitGroup

	mu    sync.Mutex
	addrs []string
	fault error
	// compared and compacted are the numbers of compared multiples and compactions.
	compared, compacted int
	// grown is closed and replaced after every comparison, and closed for good after a difference.
	grown chan struct{}

	login   harness.Login
	clients map[string]*harness.Client
	rng     *rand.Rand
}

// hashAnswer is a member's reply for one revision.
type hashAnswer struct {
	hash    uint32
	compact int64
	refusal string
}

// compareHashes starts to compare all running members.
func (g *group) compareHashes() *hashes {
	g.Helper()
	ctx, stop := context.WithCancel(g.ctx)
	h := &hashes{stop: stop, addrs: g.addrs(), login: g.admin, grown: make(chan struct{}), clients: map[string]*harness.Client{}, rng: rand.New(rand.NewPCG(seed, 7))}
	h.wait.Go(func() {
		err := h.run(ctx)
		for _, c := range h.clients {
			_ = c.Close()
		}
		if err != nil && ctx.Err() == nil {
			h.mu.Lock()
			defer h.mu.Unlock()
			h.fault = err
			close(h.grown)
		}
	})
	g.Cleanup(h.end)
	g.hashes = h
	return h
}

// agreeNow compares the members in their current state. If the background comparison is running,
// agreeNow waits for its next result instead, because its compactions would disturb a direct
// comparison.
func (g *group) agreeNow() {
	g.Helper()
	if g.hashes == nil {
		g.agree()
		return
	}
	g.hashes.await(g, 1)
}

// useMembers directs the load and the comparisons to the members that are running now.
func (g *group) useMembers(l *load) {
	l.use(g.addrs())
	g.hashes.use(g.addrs())
}

// use sets the members to compare.
func (h *hashes) use(addrs []string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.addrs = addrs
}

func (h *hashes) end() {
	h.stop()
	h.wait.Wait()
}

// await waits until n more multiples have been compared, and the compactions that follow them are done.
func (h *hashes) await(g *group, n int) {
	g.Helper()
	h.mu.Lock()
	enough := h.compacted + n
	h.mu.Unlock()
	for {
		h.mu.Lock()
		has, grown, fault := h.compacted, h.grown, h.fault
		h.mu.Unlock()
		g.must(fault)
		if has >= enough {
			return
		}
		select {
		case <-grown:
		case <-g.ctx.Done():
			g.Fatalf("%d of %d comparisons of hashes: %v", has, enough, g.ctx.Err())
		}
	}
}

// check stops the comparisons. It fails if any difference was found, or if there were fewer than
// least comparisons.
func (h *hashes) check(g *group, least int) {
	g.Helper()
	h.end()
	g.hashes = nil
	g.must(h.fault)
	if h.compacted < least {
		g.Fatalf("hashes were compared at %d multiples of %d, at least %d were asked for", h.compacted, hashEvery, least)
	}
	g.Logf("HashKV equal at %d multiples of %d and around %d compactions", h.compared, hashEvery, h.compacted)
}

// run compares until ctx ends or a difference is found.
func (h *hashes) run(ctx context.Context) error {
	previous := int64(-1)
	for multiple := int64(hashEvery); ctx.Err() == nil; multiple += hashEvery {
		if err := h.equal(ctx, multiple, sameAt(previous)); err != nil {
			return fmt.Errorf("at revision %d: %w", multiple, err)
		}
		h.count(&h.compared)
		at := multiple - 1 - h.rng.Int64N(hashEvery-100)
		if err := h.compact(ctx, at); err != nil {
			return err
		}
		for _, revision := range []struct {
			at    int64
			judge judgement
		}{{at - 1, allRefuse}, {at, sameOf(previous, at)}, {at + 1, sameAt(at)}} {
			if err := h.equal(ctx, revision.at, revision.judge); err != nil {
				return fmt.Errorf("at revision %d, compacted at %d: %w", revision.at, at, err)
			}
		}
		h.count(&h.compacted)
		previous = at
	}
	return ctx.Err()
}

func (h *hashes) count(what *int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	*what++
	close(h.grown)
	h.grown = make(chan struct{})
}

// members returns clients of the members that are compared now.
func (h *hashes) members() (map[string]*harness.Client, error) {
	h.mu.Lock()
	addrs := h.addrs
	h.mu.Unlock()
	found := map[string]*harness.Client{}
	for _, addr := range addrs {
		if h.clients[addr] == nil {
			c, err := dialQuick(addr, h.login.Dial())
			if err != nil {
				return nil, err
			}
			h.clients[addr] = c
		}
		found[addr] = h.clients[addr]
	}
	return found, nil
}

// equal requests the hash at a revision from all members until the replies can be judged.
func (h *hashes) equal(ctx context.Context, revision int64, judge judgement) error {
	for ctx.Err() == nil {
		members, err := h.members()
		if err != nil {
			return err
		}
		answers, err := askHashes(ctx, members, revision)
		if err == nil {
			var ready bool
			if ready, err = judge(answers); ready || err != nil {
				return err
			}
		}
		select {
		case <-ctx.Done():
		case <-time.After(hashPoll):
		}
	}
	return ctx.Err()
}

// judgement decides whether the replies are correct. ready is false while some members have not
// applied a compaction yet.
type judgement func(map[string]hashAnswer) (ready bool, err error)

// allRefuse expects all members to refuse a compacted revision.
func allRefuse(answers map[string]hashAnswer) (bool, error) {
	for _, answer := range answers {
		if answer.refusal == "" {
			return false, nil
		}
	}
	return true, allEqual(answers)
}

// sameAt expects equal hashes at a revision above the last compaction.
func sameAt(compacted int64) judgement {
	return func(answers map[string]hashAnswer) (bool, error) {
		for _, answer := range answers {
			if answer.refusal == "" && answer.compact != compacted {
				return false, nil
			}
		}
		for addr, answer := range answers {
			if answer.refusal != "" {
				return true, fmt.Errorf("%s refuses: %s", addr, answer.refusal)
			}
		}
		return true, allEqual(answers)
	}
}

// sameOf judges the hashes at the exact revision of a compaction. Members that ran the compaction
// return the cached hash of the revisions since the previous compaction. Members that were restarted or
// received a snapshot since then calculate it from the remaining data.
func sameOf(previous, compacted int64) judgement {
	return func(answers map[string]hashAnswer) (bool, error) {
		groups := map[int64]map[string]hashAnswer{previous: {}, compacted: {}}
		for addr, answer := range answers {
			group := groups[answer.compact]
			if answer.refusal != "" || group == nil {
				return true, fmt.Errorf("%s says %+v", addr, answer)
			}
			group[addr] = answer
		}
		return true, errors.Join(allEqual(groups[previous]), allEqual(groups[compacted]))
	}
}

func allEqual(answers map[string]hashAnswer) error {
	var first hashAnswer
	var by string
	for addr, answer := range answers {
		if by == "" {
			first, by = answer, addr
		}
		if answer != first {
			return fmt.Errorf("%s says %+v, %s says %+v", by, first, addr, answer)
		}
	}
	return nil
}

// askHashes sends the request to all members at once. It returns an error if a member cannot answer
// yet.
func askHashes(ctx context.Context, members map[string]*harness.Client, revision int64) (map[string]hashAnswer, error) {
	ctx, cancel := context.WithTimeout(ctx, hashWait)
	defer cancel()
	var wait sync.WaitGroup
	var mu sync.Mutex
	var fault error
	answers := map[string]hashAnswer{}
	for addr, c := range members {
		wait.Go(func() {
			r, err := c.Maintenance.HashKV(ctx, &pb.HashKVRequest{Revision: revision})
			mu.Lock()
			defer mu.Unlock()
			refusal := status.Convert(err)
			switch {
			case err == nil:
				answers[addr] = hashAnswer{hash: r.Hash, compact: r.CompactRevision}
			case refusal.Code() == codes.OutOfRange && strings.Contains(refusal.Message(), "compacted"):
				answers[addr] = hashAnswer{refusal: refusal.Message()}
			default:
				fault = err
			}
		})
	}
	wait.Wait()
	return answers, fault
}

// compact sends a compaction to any member. If a reply is lost, the repeated request finds that it
// is done.
func (h *hashes) compact(ctx context.Context, at int64) error {
	for ctx.Err() == nil {
		members, err := h.members()
		if err != nil {
			return err
		}
		for _, c := range members {
			within, cancel := context.WithTimeout(ctx, hashWait)
			_, err := c.KV.Compact(within, &pb.CompactionRequest{Revision: at})
			cancel()
			if err == nil || status.Code(err) == codes.OutOfRange && strings.Contains(status.Convert(err).Message(), "compacted") {
				return nil
			}
		}
		select {
		case <-ctx.Done():
		case <-time.After(hashPoll):
		}
	}
	return ctx.Err()
}
