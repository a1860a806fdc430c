package differential

import (
	"bytes"
	"cmp"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"mainstay.dev/tests/interop/suite/harness"
)

// allowance permits one kind of difference. It applies only if deviations.tsv has a row with the
// same rule.
type allowance struct {
	rule    string
	matches func(st step, reference, target outcome) bool
}

// known lists the differences that the tests can recognise. Each row of deviations.tsv that affects
// replies needs an entry here.
var known = []allowance{
	{rule: "2.13", matches: unorderedStream},
}

// unorderedStream matches a RangeStream with a sort target but without an order. The server under test
// sorts the whole range by the sort target, and returns each key once.
func unorderedStream(st step, reference, target outcome) bool {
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
func (a allowances) rule(st step, reference, target outcome) string {
	for _, one := range a {
		if one.matches(st, reference, target) {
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
