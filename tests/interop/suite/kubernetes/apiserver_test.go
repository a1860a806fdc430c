// Package kubernetes sends the exact requests of kube-apiserver 1.30 to 1.37, and checks the properties
// of the replies on which kube-apiserver relies.
package kubernetes

import (
	"context"
	"fmt"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"mainstay.dev/tests/interop/suite/harness"
)

// limit is the maximum time to wait for anything.
const limit = 20 * time.Second

// notifyEvery is --watch-progress-notify-interval. kubeadm sets it to 5s.
const notifyEvery = 300 * time.Millisecond

// apiserver sends requests to one server like kube-apiserver.
type apiserver struct {
	*testing.T
	ctx    context.Context
	server *harness.Server
	*harness.Client
}

// each runs a test with upstream and with the server under test, each with a new store.
func each(t *testing.T, test func(a *apiserver)) {
	harness.TargetAndReference(t, func(t *testing.T, bin harness.Binary) {
		s := harness.Start(t, bin, harness.Options{Args: []string{
			"--snapshot-count=10000",
			"--feature-gates=InitialCorruptCheck=true",
			fmt.Sprintf("--watch-progress-notify-interval=%s", notifyEvery),
		}})
		test(&apiserver{T: t, ctx: harness.Context(t, 2*time.Minute), server: s, Client: s.Client(t)})
	})
}

func (a *apiserver) must(err error) {
	a.Helper()
	if err != nil {
		a.Fatal(err)
	}
}

func (a *apiserver) get(key string, rev int64) *pb.RangeResponse {
	a.Helper()
	r, err := a.KV.Range(a.ctx, &pb.RangeRequest{Key: []byte(key), Limit: 1, Revision: rev})
	a.must(err)
	return r
}

func (a *apiserver) list(from, to string, limit, rev int64) *pb.RangeResponse {
	a.Helper()
	r, err := a.KV.Range(a.ctx, &pb.RangeRequest{Key: []byte(from), RangeEnd: []byte(to), Limit: limit, Revision: rev})
	a.must(err)
	return r
}

// optimisticPut puts a value if the key still has the mod revision mod. If onConflict is set, a failed
// request returns the current key-value pair.
func (a *apiserver) optimisticPut(key, value string, mod, lease int64, onConflict bool) *pb.TxnResponse {
	a.Helper()
	r := &pb.TxnRequest{
		Compare: []*pb.Compare{modEquals(key, mod)},
		Success: []*pb.RequestOp{putOp(key, value, lease)},
	}
	if onConflict {
		r.Failure = []*pb.RequestOp{getOp(key)}
	}
	resp, err := a.KV.Txn(a.ctx, r)
	a.must(err)
	return resp
}

// create puts a new key and returns its revision.
func (a *apiserver) create(key, value string) int64 {
	a.Helper()
	r := a.optimisticPut(key, value, 0, 0, false)
	if !r.Succeeded {
		a.Fatalf("create %s: exists", key)
	}
	return r.Header.Revision
}

func (a *apiserver) optimisticDelete(key string, mod int64) *pb.TxnResponse {
	a.Helper()
	resp, err := a.KV.Txn(a.ctx, &pb.TxnRequest{
		Compare: []*pb.Compare{modEquals(key, mod)},
		Success: []*pb.RequestOp{{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: &pb.DeleteRangeRequest{Key: []byte(key)}}}},
		Failure: []*pb.RequestOp{getOp(key)},
	})
	a.must(err)
	return resp
}

func modEquals(key string, mod int64) *pb.Compare {
	return &pb.Compare{Result: pb.Compare_EQUAL, Target: pb.Compare_MOD, Key: []byte(key), TargetUnion: &pb.Compare_ModRevision{ModRevision: mod}}
}

func putOp(key, value string, lease int64) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: []byte(key), Value: []byte(value), Lease: lease}}}
}

func getOp(key string) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{Key: []byte(key)}}}
}

// watch opens a stream like the apiserver's watch cache.
func (a *apiserver) watch(prefix, end string, rev int64) pb.Watch_WatchClient {
	a.Helper()
	ctx := clientv3.WithRequireLeader(a.ctx)
	w, err := a.Watch.Watch(ctx)
	a.must(err)
	a.must(w.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{
		Key: []byte(prefix), RangeEnd: []byte(end), StartRevision: rev, PrevKv: true, ProgressNotify: true,
	}}}))
	created := a.next(w)
	if !created.Created || created.Canceled || created.WatchId != 0 || len(created.Events) > 0 {
		a.Fatalf("created reply: %v", created)
	}
	return w
}

// next waits for the next reply.
func (a *apiserver) next(w pb.Watch_WatchClient) *pb.WatchResponse {
	a.Helper()
	type result struct {
		r   *pb.WatchResponse
		err error
	}
	got := make(chan result, 1)
	go func() {
		r, err := w.Recv()
		got <- result{r, err}
	}()
	select {
	case r := <-got:
		a.must(r.err)
		return r.r
	case <-time.After(limit):
		a.Fatal("no watch reply")
		return nil
	}
}

// nextEvents returns the next reply with events, or the cancellation.
func (a *apiserver) nextEvents(w pb.Watch_WatchClient) *pb.WatchResponse {
	a.Helper()
	for {
		if r := a.next(w); len(r.Events) > 0 || r.Canceled {
			return r
		}
	}
}

func (a *apiserver) wantError(err error, code codes.Code, text string) {
	a.Helper()
	if st := status.Convert(err); st.Code() != code || st.Message() != text {
		a.Fatalf("got %s %q, want %s %q", st.Code(), st.Message(), code, text)
	}
}

const (
	compactedText = "etcdserver: mvcc: required revision has been compacted"
	futureText    = "etcdserver: mvcc: required revision is a future revision"
)
