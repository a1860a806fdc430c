package history

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"mainstay.dev/tests/interop/suite/harness"
)

// caller is a client that makes one call at a time.
type caller struct {
	r          *Recorder
	api        *harness.Client
	member, id int
	rng        *rand.Rand
	// calls is the number of calls so far. It makes each written value unique.
	calls int
	// last is the content of lastKey, as the caller most recently saw it.
	last    Seen
	lastKey string
}

// call makes a random call and records it.
func (w *caller) call(ctx context.Context) {
	w.calls++
	op := Op{Client: w.id, Member: w.member, Key: w.r.key(w.rng), Value: fmt.Sprintf("%d.%d", w.id, w.calls)}
	switch n := w.rng.IntN(100); {
	case n < 40:
		op.Kind = Get
	case n < 65:
		op.Kind = Put
	case n < 75:
		op.Kind = Delete
	default:
		op.Kind = Swap
		// The last seen value is often still current, so many swaps succeed. A random value would
		// rarely match.
		if w.lastKey != "" {
			op.Key, op.Expect = w.lastKey, w.last.Value
		}
	}
	limit := callWait
	if w.rng.IntN(10) == 0 {
		limit = longCallWait
	}
	within, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	if w.do(within, &op) {
		w.r.add(op)
	}
	if !op.Known {
		select {
		case <-ctx.Done():
		case <-time.After(refusedPause):
		}
	}
}

// once makes one call of this kind and records it.
func (w *caller) once(ctx context.Context, kind Kind, key string, limit time.Duration) Op {
	w.calls++
	op := Op{Client: w.id, Member: w.member, Kind: kind, Key: key, Value: fmt.Sprintf("%d.%d", w.id, w.calls)}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	if w.do(ctx, &op) {
		w.r.add(op)
	}
	return op
}

// insist retries a call until it is answered.
func (w *caller) insist(ctx context.Context, kind Kind, key string, limit time.Duration) error {
	for {
		op := w.once(ctx, kind, key, limit)
		if op.Known {
			return nil
		}
		select {
		case <-ctx.Done():
			return op.Err
		case <-time.After(refusedPause):
		}
	}
}

// do makes a call. It returns false if the request was certainly not sent.
func (w *caller) do(ctx context.Context, op *Op) bool {
	op.Call = w.r.Now()
	header, err := w.ask(ctx, op)
	op.Return = w.r.Now()
	if err != nil {
		op.Err = err
		return !neverLeft(err)
	}
	op.Known, op.Revision = true, header.Revision
	w.lastKey, w.last = op.Key, op.Before
	switch {
	case op.Kind == Put, op.Kind == Swap && op.Swapped:
		w.last = Seen{op.Value, op.Revision}
	case op.Kind == Delete:
		w.last = Seen{}
	}
	return true
}

func (w *caller) ask(ctx context.Context, op *Op) (*pb.ResponseHeader, error) {
	key := []byte(op.Key)
	put := &pb.PutRequest{Key: key, Value: []byte(op.Value + w.r.padding), PrevKv: true}
	switch op.Kind {
	case Get:
		r, err := w.api.KV.Range(ctx, &pb.RangeRequest{Key: key, Serializable: w.r.serializable})
		op.Before = first(r.GetKvs())
		return r.GetHeader(), err
	case Put:
		r, err := w.api.KV.Put(ctx, put)
		op.Before = seen(r.GetPrevKv())
		return r.GetHeader(), err
	case Delete:
		r, err := w.api.KV.DeleteRange(ctx, &pb.DeleteRangeRequest{Key: key, PrevKv: true})
		op.Before = first(r.GetPrevKvs())
		return r.GetHeader(), err
	}
	r, err := w.api.KV.Txn(ctx, &pb.TxnRequest{
		Compare: []*pb.Compare{holds(key, op.Expect, w.r.padding)},
		Success: []*pb.RequestOp{{Request: &pb.RequestOp_RequestPut{RequestPut: put}}},
		Failure: []*pb.RequestOp{{Request: &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{Key: key}}}},
	})
	if err != nil {
		return nil, err
	}
	op.Swapped = r.Succeeded
	if r.Succeeded {
		op.Before = seen(r.Responses[0].GetResponsePut().PrevKv)
	} else {
		op.Before = first(r.Responses[0].GetResponseRange().Kvs)
	}
	return r.Header, nil
}

// holds returns a compare that succeeds if the key has this value. An empty value means that the key
// must not exist.
func holds(key []byte, value, padding string) *pb.Compare {
	if value == "" {
		return &pb.Compare{Key: key, Target: pb.Compare_CREATE, TargetUnion: &pb.Compare_CreateRevision{}}
	}
	return &pb.Compare{Key: key, Target: pb.Compare_VALUE, TargetUnion: &pb.Compare_Value{Value: []byte(value + padding)}}
}

func first(kvs []*mvccpb.KeyValue) Seen {
	if len(kvs) == 0 {
		return Seen{}
	}
	return seen(kvs[0])
}

func seen(kv *mvccpb.KeyValue) Seen {
	return Seen{string(bytes.TrimRight(kv.GetValue(), " ")), kv.GetModRevision()}
}

// neverLeft reports whether an error means that the call had no connection and was never sent. After
// any other error, the member may have received the request.
func neverLeft(err error) bool {
	s := status.Convert(err)
	return s.Code() == codes.Unavailable && strings.Contains(s.Message(), "Error while dialing")
}
