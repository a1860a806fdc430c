package differential

import (
	"bytes"
	"cmp"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"

	"mainstay.dev/tests/interop/suite/harness"
)

// allowance permits one kind of difference. It applies only if deviations.tsv has a row with the
// same rule.
type allowance struct {
	rule string
	// matches also receives the steps that have run so far.
	matches func(done []step, st step, reference, target outcome) bool
}

// known lists the differences that the tests can recognise. Each row of deviations.tsv that affects
// replies needs an entry here.
var known = []allowance{
	{rule: "2.13", matches: unorderedStream},
	{rule: "6.5 overlap", matches: renewedLeasesMoved},
}

// These differences are avoided, because the two servers would have different data or events
// afterwards. The package access tests them.
const (
	// endedWatches is switched off by its flag. The streams of a side have no user.
	endedWatches = "flags.tsv auth-end-revoked-watches"
	// endedTokens is the reason for [side.forgetSignedToken].
	endedTokens = "7.5 revocation"
)

// unorderedStream matches a RangeStream with a sort target but without an order. The server under test
// sorts the whole range by the sort target, and returns each key once.
func unorderedStream(_ []step, st step, reference, target outcome) bool {
	stream, ok := st.(rangeStream)
	if !ok || !reference.ok() || !target.ok() || stream.req.SortOrder != pb.RangeRequest_NONE || stream.req.SortTarget == pb.RangeRequest_KEY {
		return false
	}
	reply, ok := target.replies[0].(*pb.RangeResponse)
	if !ok || !reply.More && int64(len(reply.Kvs)) != reply.Count {
		return false
	}
	keys := map[string]bool{}
	for _, kv := range reply.Kvs {
		keys[string(kv.Key)] = true
	}
	return len(keys) == len(reply.Kvs) && slices.IsSortedFunc(reply.Kvs, by(stream.req.SortTarget))
}

// renewedLeasesMoved matches lists of the same leases, which are ordered by their deadlines, if only
// leases that were renewed since the last start have other positions.
func renewedLeasesMoved(done []step, st step, reference, target outcome) bool {
	if call, ok := st.(unary); !ok || call.method != mLeases || !reference.ok() || !target.ok() {
		return false
	}
	renewed := map[int64]bool{}
	for _, earlier := range done {
		switch earlier := earlier.(type) {
		case restart:
			clear(renewed)
		case keepAlive:
			renewed[earlier.id] = true
		}
	}
	// The renewed leases come first, by id. The others keep their order.
	normalised := func(o outcome) proto.Message {
		reply := proto.CloneOf(o.replies[0].(*pb.LeaseLeasesResponse))
		slices.SortStableFunc(reply.Leases, func(a, b *pb.LeaseStatus) int {
			switch {
			case renewed[a.ID] && renewed[b.ID]:
				return cmp.Compare(a.ID, b.ID)
			case renewed[a.ID]:
				return -1
			case renewed[b.ID]:
				return 1
			}
			return 0
		})
		return reply
	}
	return proto.Equal(normalised(reference), normalised(target))
}

// by returns a function that compares pairs by a sort target.
func by(target pb.RangeRequest_SortTarget) func(a, b *mvccpb.KeyValue) int {
	return func(a, b *mvccpb.KeyValue) int {
		switch target {
		case pb.RangeRequest_VERSION:
			return cmp.Compare(a.Version, b.Version)
		case pb.RangeRequest_CREATE:
			return cmp.Compare(a.CreateRevision, b.CreateRevision)
		case pb.RangeRequest_MOD:
			return cmp.Compare(a.ModRevision, b.ModRevision)
		case pb.RangeRequest_VALUE:
			return bytes.Compare(a.Value, b.Value)
		default:
			return bytes.Compare(a.Key, b.Key)
		}
	}
}

// allowances are the known differences that the contract permits.
type allowances []allowance

// rule returns the rule that permits a difference, or "" if there is none.
func (a allowances) rule(done []step, st step, reference, target outcome) string {
	for _, one := range a {
		if one.matches(done, st, reference, target) {
			return one.rule
		}
	}
	return ""
}

// readAllowances returns the known differences that have a row in the contract.
func readAllowances() (allowances, error) {
	rules, err := harness.Deviations()
	var out allowances
	for _, k := range known {
		if rules[k.rule] {
			out = append(out, k)
		}
	}
	return out, err
}
