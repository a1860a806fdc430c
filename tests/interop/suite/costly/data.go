package costly

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"mainstay.dev/tests/interop/suite/harness"
)

// Data describes the stored keys, all of which are between First and End.
type Data struct {
	Keys       int
	ValueBytes int
	// Lease is the lease of all keys, or 0.
	Lease int64
}

// The range of all keys of a Data.
var First, End = []byte("key/"), []byte("key0")

// Key returns the key at a position in key order.
func Key(n int) []byte {
	return fmt.Appendf(nil, "key/%09d", n)
}

// value returns a value that no other key has. Values differ only at their end, so that a comparison must read them in
// full. They sort in a different order than the keys.
func (d Data) value(n int) []byte {
	return fmt.Appendf(make([]byte, d.ValueBytes-8, d.ValueBytes), "%08x", uint32(n)*2654435761)
}

// Within returns how many values fit into this number of bytes, up to the number of keys.
func (d Data) Within(bytes int) int {
	return min(d.Keys, bytes/d.ValueBytes)
}

// Fill writes the keys. With one writer, their revisions are the same in each run.
func (d Data) Fill(ctx context.Context, client *harness.Client, writers int) error {
	batch := max(1, min(128, (1<<20)/d.ValueBytes))
	var next atomic.Int64
	var group sync.WaitGroup
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	for range writers {
		group.Go(func() {
			for ctx.Err() == nil {
				first := int(next.Add(int64(batch))) - batch
				if first >= d.Keys {
					return
				}
				txn := &pb.TxnRequest{}
				for n := first; n < min(first+batch, d.Keys); n++ {
					txn.Success = append(txn.Success, put(&pb.PutRequest{Key: Key(n), Value: d.value(n), Lease: d.Lease}))
				}
				if _, err := client.KV.Txn(ctx, txn); err != nil {
					cancel(err)
				}
			}
		})
	}
	group.Wait()
	return context.Cause(ctx)
}
