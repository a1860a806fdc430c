package history

import (
	"context"
	"flag"
	"fmt"
	"slices"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"mainstay.dev/tests/interop/suite/harness"
)

var overloadsFlag = flag.Int("overloads", 3, "TestOverload: how often the memory of a member is used up")

const (
	largeKey   = "overload/large"
	largeBytes = 300_000
	// unreadMax is more open calls than any budget allows.
	unreadMax = 5000
	// unreadWrites is more unread replies than the overdraft of the smallest budget allows.
	unreadWrites = 40
	// callsUnderLoad is the number of calls, answered or not, while a member has no memory.
	callsUnderLoad = 150
)

// TestOverload uses up the memory of one member after the other with replies that are not read, and
// kills a member in between. No write that is refused may take effect, and no lease may expire early.
func TestOverload(t *testing.T) {
	bin := harness.MustTarget(t)
	if !bin.IsMainstay() {
		t.Skip("etcd has no memory budget")
	}
	t.Parallel()
	bins := slices.Repeat([]harness.Binary{bin}, 3)
	small := harness.Placement{Command: []string{"env", "MAINSTAY_MEMORY_LIMIT_MIB=128"}}
	c := harness.StartPlacedCluster(t, nil, slices.Repeat([]harness.Placement{small}, 3), bins...)
	r := Record(t, c, Load{Clients: 2, Pause: 30 * time.Millisecond, Seed: *seedFlag, Padding: 50_000, Holders: 2})
	large := &pb.PutRequest{Key: []byte(largeKey), Value: make([]byte, largeBytes)}
	if _, err := dialSlow(t, c.Members[0]).KV.Put(harness.Context(t, progressWait), large); err != nil {
		t.Fatal(err)
	}
	for round := range *overloadsFlag {
		r.NextRound()
		overload(t, r, c.Members[round%3], round)
		victim := (round + 2) % 3
		c.Members[victim].Kill()
		c.Revive(victim, bin)
	}
	ctx := harness.Context(t, progressWait)
	r.Check(ctx, t)
	Agree(ctx, t, c)
}

// overload uses up the memory of a member while the recorder's clients go on, and frees it again.
func overload(t *testing.T, r *Recorder, s *harness.Server, round int) {
	ctx, release := context.WithTimeout(t.Context(), 2*progressWait)
	defer release()
	get := &pb.RangeRequest{Key: []byte(largeKey)}
	// One connection must leave some memory to the others, so it takes several.
	for fill(t, s, func(api *harness.Client) error { return leaveUnread(ctx, api, "Range", get) }) > 0 {
	}
	api := dialSlow(t, s)
	failures := map[string]error{}
	for n := range unreadWrites {
		key := fmt.Sprintf("overload/%d/%d", round, n)
		txn := &pb.TxnRequest{Success: []*pb.RequestOp{
			{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: []byte(key)}}},
			{Request: &pb.RequestOp_RequestRange{RequestRange: get}},
		}}
		if err := leaveUnread(ctx, api, "Txn", txn); err != nil {
			failures[key] = err
		}
	}
	if len(failures) == 0 {
		t.Errorf("the replies of %d writes found memory", unreadWrites)
	}
	// Each connection takes half of the rest, until the recorder's replies do not fit either.
	for range 2 {
		fill(t, s, func(api *harness.Client) error { return openWatch(ctx, api) })
	}
	for until := r.Calls() + callsUnderLoad; r.Calls() < until; {
		answered(t, r, 1)
	}
	release()

	ctx = harness.Context(t, progressWait)
	for key, failure := range failures {
		if hasNoEffect(failure) && exists(ctx, t, api, key) {
			t.Errorf("the write of %s is refused, and takes effect: %v", key, failure)
		}
	}
}

// fill opens calls on a new connection until one is refused, and returns the number of the others.
func fill(t *testing.T, s *harness.Server, open func(*harness.Client) error) int {
	api := dialSlow(t, s)
	for n := range unreadMax {
		if err := open(api); hasNoEffect(err) {
			return n
		}
	}
	t.Fatalf("%d open calls are not refused", unreadMax)
	return 0
}

func openWatch(ctx context.Context, api *harness.Client) error {
	stream, err := api.Watch.Watch(ctx)
	if err != nil {
		return err
	}
	create := &pb.WatchCreateRequest{Key: []byte(largeKey)}
	// A failure to send also ends the stream, whose status is read below.
	_ = stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}})
	_, err = stream.Recv()
	return err
}

// dialSlow connects with a fixed window, so that replies which are not read stay in the server.
func dialSlow(t *testing.T, s *harness.Server) *harness.Client {
	api, err := harness.Dial(s.Addr, grpc.WithStaticStreamWindowSize(1<<16))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = api.Close() })
	return api
}

// leaveUnread makes a call of the KV service, and returns as soon as it has failed or its reply begins.
func leaveUnread(ctx context.Context, api *harness.Client, method string, request any) error {
	stream, err := api.Conn.NewStream(ctx, &grpc.StreamDesc{}, "/etcdserverpb.KV/"+method)
	if err != nil {
		return err
	}
	// A failure to send also ends the stream, whose status is read below.
	_ = stream.SendMsg(request)
	if header, err := stream.Header(); header != nil || err != nil {
		return err
	}
	return stream.RecvMsg(&pb.RangeResponse{})
}

// exists reads a key. It retries until the member has noticed that the unread calls have ended.
func exists(ctx context.Context, t *testing.T, api *harness.Client, key string) bool {
	for {
		reply, err := api.KV.Range(ctx, &pb.RangeRequest{Key: []byte(key), CountOnly: true})
		if err == nil {
			return reply.Count > 0
		}
		if !waitBriefly(ctx) {
			t.Fatal(err)
		}
	}
}
