package costly

import (
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"
)

// replyBytesMax limits the values in one reply, because the client keeps a whole message in memory.
const replyBytesMax = 1 << 30

// Request is a costly call.
type Request struct {
	Name string
	// Method is the full name of the gRPC method.
	Method  string
	Message proto.Message
	// Reply is an empty message of the reply's type.
	Reply proto.Message
	// Limited is set if a stated limit may refuse the request when the data is large.
	Limited bool
	// Ties is set if rows are sorted by a field that several of them share. etcd returns these in any order.
	Ties bool
}

func get(r *pb.RangeRequest) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: r}}
}

func put(r *pb.PutRequest) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: r}}
}

func nested(ops ...*pb.RequestOp) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestTxn{RequestTxn: &pb.TxnRequest{Success: ops}}}
}

// write returns an operation that turns a transaction into a write, without changing the test data.
func write() *pb.RequestOp {
	return put(&pb.PutRequest{Key: []byte("mark")})
}

func txn(name string, compares []*pb.Compare, ops ...*pb.RequestOp) Request {
	message := &pb.TxnRequest{Compare: compares, Success: ops}
	return Request{Name: name, Method: pb.KV_Txn_FullMethodName, Message: message, Reply: &pb.TxnResponse{}}
}

// shape is a range whose work grows with the data.
type shape struct {
	name          string
	request       *pb.RangeRequest
	limited, ties bool
}

func shapes(d Data) []shape {
	const descend, value = pb.RangeRequest_DESCEND, pb.RangeRequest_VALUE
	sent := Key(d.Within(replyBytesMax))
	all := []shape{
		{name: "all pairs", request: &pb.RangeRequest{RangeEnd: sent}},
		{name: "all keys", request: &pb.RangeRequest{KeysOnly: true}},
		{name: "a high limit", request: &pb.RangeRequest{Limit: int64(d.Within(replyBytesMax/4) - 1)}},
		{name: "a filter that few pass", request: &pb.RangeRequest{MaxModRevision: 2}},
		{name: "keys, descending", request: &pb.RangeRequest{KeysOnly: true, SortOrder: descend}},
		{name: "the newest", ties: true,
			request: &pb.RangeRequest{Limit: 1, SortOrder: descend, SortTarget: pb.RangeRequest_MOD}},
		{name: "the highest value", request: &pb.RangeRequest{Limit: 1, SortOrder: descend, SortTarget: value}},
		{name: "keys by value", limited: true,
			request: &pb.RangeRequest{KeysOnly: true, SortOrder: descend, SortTarget: value}},
	}
	for _, s := range all {
		s.request.Key = First
		if s.request.RangeEnd == nil {
			s.request.RangeEnd = End
		}
	}
	return all
}

// compares returns comparisons that cover all keys and are all true, so that none short-circuits.
func compares(count int, target pb.Compare_CompareTarget) []*pb.Compare {
	compare := &pb.Compare{Key: First, RangeEnd: End, Target: target, Result: pb.Compare_GREATER}
	if target == pb.Compare_VALUE {
		compare.TargetUnion = &pb.Compare_Value{Value: []byte{0}}
	} else {
		compare.TargetUnion = &pb.Compare_Version{Version: 0}
	}
	return slices.Repeat([]*pb.Compare{compare}, count)
}

// Reads returns requests that leave the values of d as they are. Each shape of a range is sent alone,
// in a read-only transaction, and nested in a write transaction. With large values each request takes
// seconds, so only the last form is sent.
func Reads(d Data) []Request {
	large := d.ValueBytes >= 1<<20
	var all []Request
	for _, s := range shapes(d) {
		ways := []Request{
			{Name: "range: " + s.name, Method: pb.KV_Range_FullMethodName, Message: s.request, Reply: &pb.RangeResponse{}},
			txn("read-only txn: "+s.name, nil, get(s.request)),
			txn("writing txn: "+s.name, nil, write(), nested(get(s.request))),
		}
		if large {
			ways = ways[2:]
		}
		for _, way := range ways {
			way.Limited, way.Ties = s.limited, s.ties
			all = append(all, way)
		}
	}

	// Read the same pair repeatedly, until the reply is as large as all pairs together.
	gets := slices.Repeat([]*pb.RequestOp{get(&pb.RangeRequest{Key: Key(0)})}, min(64, max(1, d.Within(replyBytesMax)/16)))
	all = append(all, txn("nested txns: gets of one key", nil, slices.Repeat([]*pb.RequestOp{nested(gets...)}, 16)...))
	counts := slices.Repeat([]*pb.RequestOp{get(&pb.RangeRequest{Key: First, RangeEnd: End, CountOnly: true})}, 16)
	all = append(all, txn("nested txns: counts", nil, slices.Repeat([]*pb.RequestOp{nested(counts...)}, 16)...))

	// Spread the puts over all keys, so that few of the values are in memory.
	var keeps []*pb.RequestOp
	for n, count := 0, min(128, d.Keys); n < count; n++ {
		keeps = append(keeps, put(&pb.PutRequest{Key: Key(n * (d.Keys / count)), IgnoreValue: true, PrevKv: true}))
	}
	keep := txn("txn: 128 puts with ignore_value", nil, keeps...)
	keep.Limited = true
	all = append(all, keep, txn("txn: puts with ignore_value", nil, keeps[:len(keeps)/2]...))

	all = append(all, txn("writing txn: 32 compares of versions", compares(32, pb.Compare_VERSION), write()))
	if large {
		// Limit the range, because a write that takes longer than 7 s times out, as it does in etcd.
		some := compares(1, pb.Compare_VALUE)
		some[0].RangeEnd = Key(d.Within(replyBytesMax))
		return append(all, txn("read-only txn: a compare of values", compares(1, pb.Compare_VALUE)),
			txn("writing txn: a compare of values", some, write()))
	}
	return append(all, txn("read-only txn: 16 compares of values", compares(16, pb.Compare_VALUE)),
		txn("writing txn: 4 compares of values", compares(4, pb.Compare_VALUE), write()))
}

// Deletions returns requests that delete all keys of d, with as many previous pairs as a client can receive.
func Deletions(d Data) []Request {
	middle := Key(d.Within(replyBytesMax))
	first := &pb.DeleteRangeRequest{Key: First, RangeEnd: middle, PrevKv: true}
	deletion := &pb.RequestOp{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: first}}
	count := get(&pb.RangeRequest{Key: First, RangeEnd: End, CountOnly: true})
	return []Request{
		txn("txn: deletion with prev_kv", nil, count, nested(deletion), count),
		{Name: "deletion of the rest", Method: pb.KV_DeleteRange_FullMethodName,
			Message: &pb.DeleteRangeRequest{Key: First, RangeEnd: End}, Reply: &pb.DeleteRangeResponse{}},
	}
}

// OfLease returns requests for the lease of d. The last one revokes it.
func OfLease(d Data) []Request {
	return []Request{
		{Name: "keys of the lease", Method: pb.Lease_LeaseTimeToLive_FullMethodName,
			Message: &pb.LeaseTimeToLiveRequest{ID: d.Lease, Keys: true}, Reply: &pb.LeaseTimeToLiveResponse{}},
		{Name: "revocation of the lease", Method: pb.Lease_LeaseRevoke_FullMethodName,
			Message: &pb.LeaseRevokeRequest{ID: d.Lease}, Reply: &pb.LeaseRevokeResponse{}},
	}
}

// Watches returns watches of all keys: without options, and with previous pairs in one message and in fragments.
func Watches() []*pb.WatchCreateRequest {
	return []*pb.WatchCreateRequest{
		{Key: First, RangeEnd: End},
		{Key: First, RangeEnd: End, PrevKv: true},
		{Key: First, RangeEnd: End, PrevKv: true, Fragment: true},
	}
}
