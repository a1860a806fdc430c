package twin

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/status"

	"mainstay.dev/tests/interop/suite/history"
)

const (
	// callTimeout is longer than any fault, and several times the servers' own timeouts, after which the client may try again.
	callTimeout = 30 * time.Second
	// hastyTimeout is the timeout of a hasty put. It ends well before a silent leader is replaced.
	hastyTimeout = 400 * time.Millisecond
)

// Call is one request of a client. Its times are seconds of the schedule.
type Call struct {
	// Client is the role of its member, or [allEndpoints].
	Client string
	// Kind is get, put, cas, or hasty for a put whose client leaves early.
	Kind       string
	Start, End float64
	Error      string `json:",omitempty"`
	// Stored is the revision of a write, even if its call has failed.
	Stored int64 `json:",omitempty"`
	// IsProposedLate is set by [markLateProposals].
	IsProposedLate bool `json:",omitempty"`

	op history.Op
	// termAfterLeaving is the term of its member shortly after a hasty put has failed, or 0 if that is unknown.
	termAfterLeaving uint64
}

// newCall prepares a call. Its value is unique, and so is the key of a compare-and-swap, which creates it.
func newCall(c *client, kind, sharedKey string, number int) *Call {
	op := history.Op{Client: c.number, Member: c.number, Kind: history.Put, Key: sharedKey, Value: fmt.Sprintf("<write %d>", number)}
	switch kind {
	case "get":
		op.Kind, op.Value = history.Get, ""
	case "cas":
		op.Kind, op.Key = history.Swap, fmt.Sprint(c.ownPrefix(), number)
	}
	return &Call{Client: c.name, Kind: kind, op: op}
}

func (c *Call) isWrite() bool { return c.Kind != "get" }

func (c *Call) isPinned() bool { return c.Client != allEndpoints }

func (c *Call) hasFailed() bool { return c.Error != "" }

// send makes the call, and records its outcome.
func (c *Call) send(api *clientv3.Client, t clock) {
	timeout := callTimeout
	if c.Kind == "hasty" {
		timeout = hastyTimeout
	}
	c.Start = t.now()
	err := within(timeout, func(ctx context.Context) error { return ask(ctx, api, &c.op) })
	c.End = t.now()
	// The checker's times must not be negative.
	c.op.Call, c.op.Return = warmUp+duration(c.Start), warmUp+duration(c.End)
	if c.op.Known, c.op.Err = err == nil, err; err != nil {
		c.Error = strings.TrimPrefix(err.Error(), "etcdserver: ")
	}
	// The checker recognises refusals by gRPC's status, which etcd's client has replaced.
	if typed, ok := errors.AsType[rpctypes.EtcdError](err); ok {
		c.op.Err = status.Error(typed.Code(), typed.Error())
	}
}

func ask(ctx context.Context, api *clientv3.Client, op *history.Op) error {
	var header *pb.ResponseHeader
	var before []*mvccpb.KeyValue
	switch op.Kind {
	case history.Get:
		reply, err := api.Get(ctx, op.Key)
		if err != nil {
			return err
		}
		header, before = reply.Header, reply.Kvs
	case history.Swap:
		isNew := clientv3.Compare(clientv3.Version(op.Key), "=", 0)
		reply, err := api.Txn(ctx).If(isNew).Then(clientv3.OpPut(op.Key, op.Value)).Else(clientv3.OpGet(op.Key)).Commit()
		if err != nil {
			return err
		}
		header, before, op.Swapped = reply.Header, reply.Responses[0].GetResponseRange().GetKvs(), reply.Succeeded
	default:
		reply, err := api.Put(ctx, op.Key, op.Value, clientv3.WithPrevKV())
		if err != nil {
			return err
		}
		header, before = reply.Header, []*mvccpb.KeyValue{reply.PrevKv}
	}
	op.Revision = header.Revision
	for _, kv := range before {
		op.Before = history.Seen{Value: string(kv.GetValue()), Mod: kv.GetModRevision()}
	}
	return nil
}
