package twin

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/etcd/server/v3/storage/wal/walpb"
	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"

	"mainstay.dev/tests/interop/suite/history"
)

// leavingMargin is the time that a member gets to notice that a client has left.
const leavingMargin = 250 * time.Millisecond

// stored is what a cluster contains after a run.
type stored struct {
	// revisions contains, for each value, the revisions at which it was written.
	revisions map[string][]int64
	keys      map[string]bool
}

// readStored replays the whole history of a member.
func readStored(m *member) (s stored, err error) {
	s = stored{map[string][]int64{}, map[string]bool{}}
	err = within(patience, func(ctx context.Context) error {
		last, err := m.probe.Put(ctx, "probe", "")
		if err != nil {
			return err
		}
		for reply := range m.probe.Watch(ctx, "", clientv3.WithPrefix(), clientv3.WithRev(1)) {
			for _, event := range reply.Events {
				if event.Kv.ModRevision == last.Header.Revision {
					return nil
				}
				value := string(event.Kv.Value)
				s.revisions[value] = append(s.revisions[value], event.Kv.ModRevision)
				s.keys[string(event.Kv.Key)] = event.Type == mvccpb.PUT
			}
		}
		return cmp.Or(ctx.Err(), errors.New("the watch has ended"))
	})
	return s, err
}

// checkCalls sets [Call.Stored]. It returns an error if the calls are not linearizable, or if a write is not
// stored as its reply says.
func checkCalls(calls []*Call, s stored) (broken error) {
	var ops []history.Op
	for _, c := range calls {
		if ops = append(ops, c.op); !c.isWrite() {
			continue
		}
		revisions := s.revisions[c.op.Value]
		if len(revisions) > 0 {
			c.Stored = revisions[0]
		}
		if len(revisions) > 1 || c.op.Known && c.Stored != c.op.Revision || c.op.Refused() && c.Stored != 0 {
			broken = errors.Join(broken, fmt.Errorf("stored at the revisions %v: %s", revisions, c.op))
		}
	}
	return errors.Join(broken, history.Judge(ops))
}

// termAfterLeaving returns the term of the client's member once that must have noticed that a call was
// abandoned just now. It returns 0 if that is not known.
func (c *client) termAfterLeaving() (term uint64) {
	if c.member == nil || c.hearsLate {
		return 0
	}
	time.Sleep(leavingMargin)
	_ = within(attemptTimeout, func(ctx context.Context) error {
		status, err := c.member.status(ctx)
		if err == nil {
			term = status.RaftTerm
		}
		return err
	})
	return term
}

// markLateProposals finds the writes that were proposed after their client had left.
//
// An abandoned write may be stored late because it was under way, so its revision proves nothing. But
// Mainstay's leaders accept only proposals that were made in their own term. If the write's entry has a term
// that its member had not reached when the client was gone, the member has proposed it afterwards.
func markLateProposals(calls []*Call, log []*raftpb.Entry) {
	for _, c := range calls {
		if c.Stored == 0 || c.termAfterLeaving == 0 {
			continue
		}
		at := slices.IndexFunc(log, func(e *raftpb.Entry) bool { return bytes.Contains(e.GetData(), []byte(c.op.Value)) })
		c.IsProposedLate = at >= 0 && log[at].GetTerm() > c.termAfterLeaving
	}
}

// readLog returns the entries of a member that has exited.
func readLog(dataDir string) ([]*raftpb.Entry, error) {
	log, err := wal.OpenForRead(zap.NewNop(), filepath.Join(dataDir, "member/wal"), &walpb.Snapshot{})
	if err != nil {
		return nil, err
	}
	defer log.Close()
	_, _, entries, err := log.ReadAll()
	return entries, err
}
