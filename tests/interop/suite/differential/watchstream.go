package differential

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"
)

// watchStream is one Watch call. A goroutine sorts the replies: created and canceled ones go to
// control, and events go to the log of their watcher. It also checks the rules that apply to every
// stream, independently of the other side.
type watchStream struct {
	stream pb.Watch_WatchClient
	cancel context.CancelFunc

	mu sync.Mutex
	// changed is closed and replaced whenever a reply arrives.
	changed chan struct{}
	control []*pb.WatchResponse
	logs    map[int64]*watcherLog
	// progress contains the header revisions of replies to progress requests.
	progress []int64
	// quiet is -1 while progress replies are allowed. Otherwise it is the number received before they were forbidden.
	quiet int
	// asked is true after a progress request that the server may answer.
	asked bool
	// notify is progress_notify of the create request in progress.
	notify bool
	// kinds counts the kinds of replies.
	kinds map[string]int
	// broken lists the violated rules.
	broken []string
	end    error
}

// watcherLog contains the received events of one watcher that were not taken yet.
type watcherLog struct {
	events []*mvccpb.Event
	// last is the newest received revision. Later replies must not have a lower one.
	last int64
	// progressRevision is the revision of the last progress reply since the watcher was created.
	progressRevision int64
	// notify is true if the watcher may receive progress notifications.
	notify bool
	// parts is true while a fragmented reply is incomplete.
	parts bool
	// compacted is the compacted revision with which the watcher was canceled, or 0.
	compacted int64
}

// openWatch opens a stream without watchers.
func (s *side) openWatch() (*watchStream, error) {
	ctx, cancel := context.WithCancel(s.ctx)
	stream, err := s.client.Watch.Watch(ctx)
	if err != nil {
		cancel()
		return nil, err
	}
	w := &watchStream{stream: stream, cancel: cancel, changed: make(chan struct{}), logs: map[int64]*watcherLog{}, kinds: map[string]int{}, quiet: -1}
	go w.receive()
	return w, nil
}

func (w *watchStream) receive() {
	for {
		reply, err := w.stream.Recv()
		w.mu.Lock()
		if err != nil {
			w.end = err
		} else {
			w.sort(reply)
		}
		close(w.changed)
		w.changed = make(chan struct{})
		w.mu.Unlock()
		if err != nil {
			return
		}
	}
}

// sort processes one reply. The caller holds the lock.
func (w *watchStream) sort(r *pb.WatchResponse) {
	w.kinds[kindOfReply(r)]++
	switch {
	case r.Created:
		if !r.Canceled {
			w.logs[r.WatchId] = &watcherLog{notify: w.notify}
		}
		w.control = append(w.control, r)
	case r.Canceled && r.CompactRevision != 0:
		w.compactCancel(r)
	case r.Canceled:
		delete(w.logs, r.WatchId)
		w.control = append(w.control, r)
	case r.WatchId == -1:
		if len(r.Events) > 0 {
			w.breaks("events in a reply to a progress request")
		}
		w.progress = append(w.progress, r.Header.GetRevision())
		for _, log := range w.logs {
			log.progressRevision = r.Header.GetRevision()
		}
	default:
		w.eventReply(r)
	}
}

func kindOfReply(r *pb.WatchResponse) string {
	switch {
	case r.Created && r.Canceled:
		return "create refused"
	case r.Created:
		return "created"
	case r.Canceled && r.CompactRevision != 0:
		return "canceled by compaction"
	case r.Canceled:
		return "canceled"
	case r.WatchId == -1:
		return "progress on request"
	case len(r.Events) == 0:
		return "progress by itself"
	case r.Fragment:
		return "events, more to come"
	default:
		return "events"
	}
}

func (w *watchStream) compactCancel(r *pb.WatchResponse) {
	log := w.logs[r.WatchId]
	switch {
	case log == nil:
		w.breaks("compaction cancel for unknown watcher %d", r.WatchId)
	case log.compacted != 0:
		w.breaks("watcher %d canceled by compaction twice", r.WatchId)
	case r.Header.GetRevision() != 0 || r.CancelReason != "" || len(r.Events) > 0:
		w.breaks("compaction cancel with more than it should hold: %s", show(r))
	default:
		log.compacted = r.CompactRevision
	}
}

func (w *watchStream) eventReply(r *pb.WatchResponse) {
	log := w.logs[r.WatchId]
	switch {
	case log == nil:
		w.breaks("reply for watcher %d, which does not exist: %s", r.WatchId, show(r))
		return
	case log.compacted != 0:
		w.breaks("watcher %d got a reply after its cancel by compaction", r.WatchId)
		return
	}
	for i, e := range r.Events {
		rev := e.Kv.ModRevision
		if rev < log.last || (rev == log.last && i == 0 && !log.parts) {
			w.breaks("watcher %d got revision %d after %d", r.WatchId, rev, log.last)
		}
		if rev > r.Header.GetRevision() {
			w.breaks("watcher %d got revision %d under header revision %d", r.WatchId, rev, r.Header.GetRevision())
		}
		if rev <= log.progressRevision {
			w.breaks("watcher %d got revision %d after progress said %d", r.WatchId, rev, log.progressRevision)
		}
		log.last = rev
	}
	if len(r.Events) == 0 {
		if !log.notify || log.parts || r.Fragment {
			w.breaks("watcher %d got a reply without events: %s", r.WatchId, show(r))
		}
		// A progress notification means that all events up to its revision were sent.
		log.progressRevision = max(log.progressRevision, r.Header.GetRevision())
	}
	log.parts = r.Fragment
	log.events = append(log.events, r.Events...)
}

func (w *watchStream) breaks(format string, args ...any) {
	w.broken = append(w.broken, fmt.Sprintf(format, args...))
}

// signal returns a channel that is closed when a reply arrives. Callers must get it before they
// check the state, because otherwise they could miss a change.
func (w *watchStream) signal() <-chan struct{} {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.changed
}

// wait waits for the signal. It returns an error at the deadline, or when the stream ends.
func (w *watchStream) wait(signal <-chan struct{}, deadline time.Time) error {
	timer := time.NewTimer(time.Until(deadline))
	defer timer.Stop()
	select {
	case <-signal:
		return nil
	case <-timer.C:
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.end != nil {
		return fmt.Errorf("watch stream ended: %w", w.end)
	}
	return errors.New("nothing came in time")
}

// send sends a request to the server.
func (w *watchStream) send(r *pb.WatchRequest) error { return w.stream.Send(r) }

// create sends a create request and waits for its reply.
func (w *watchStream) create(r *pb.WatchCreateRequest) (*pb.WatchResponse, error) {
	w.mu.Lock()
	w.notify = r.ProgressNotify
	w.mu.Unlock()
	if err := w.send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: r}}); err != nil {
		return nil, err
	}
	return w.nextControl()
}

// nextControl waits for the next created or canceled reply.
func (w *watchStream) nextControl() (*pb.WatchResponse, error) {
	deadline := time.Now().Add(callLimit)
	for {
		signal := w.signal()
		w.mu.Lock()
		if len(w.control) > 0 {
			r := w.control[0]
			w.control = w.control[1:]
			w.mu.Unlock()
			return r, nil
		}
		w.mu.Unlock()
		if err := w.wait(signal, deadline); err != nil {
			return nil, err
		}
	}
}

// take removes and returns the received events of a watcher, and the revision up to which they are
// complete. While a fragmented reply is incomplete, it returns nothing.
func (w *watchStream) take(id int64) ([]*mvccpb.Event, int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	log := w.logs[id]
	if log == nil || log.parts {
		return nil, 0
	}
	events := log.events
	log.events = nil
	return events, log.last
}

// compactedAt returns the compacted revision with which a watcher was canceled, or 0.
func (w *watchStream) compactedAt(id int64) int64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	if log := w.logs[id]; log != nil {
		return log.compacted
	}
	return 0
}

// progressCount returns the number of progress replies, and the revision of the last one.
func (w *watchStream) progressCount() (int, int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.progress) == 0 {
		return 0, 0
	}
	return len(w.progress), w.progress[len(w.progress)-1]
}

// allowProgress permits progress replies from now on. This is never reversed, because repeated
// requests may cause late replies.
func (w *watchStream) allowProgress() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.quiet = -1
	w.asked = true
}

// forbidProgress treats further progress replies as errors, unless earlier requests may still be
// answered.
func (w *watchStream) forbidProgress() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.asked {
		w.quiet = len(w.progress)
	}
}

// faults returns and clears the recorded faults: rule violations and unrequested control replies.
func (w *watchStream) faults() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	out := w.broken
	w.broken = nil
	if w.quiet >= 0 && len(w.progress) > w.quiet {
		out = append(out, fmt.Sprintf("progress said %d while a watcher was not in step", w.progress[len(w.progress)-1]))
	}
	for _, r := range w.control {
		out = append(out, "unexpected reply "+show(r))
	}
	w.control = nil
	return out
}

// diffEvents compares received events with the expected ones.
func diffEvents(got, want []*mvccpb.Event) []string {
	for i := range min(len(got), len(want)) {
		if !proto.Equal(got[i], want[i]) {
			return append(diffMessages(fmt.Sprintf("event[%d] (expected against received)", i), want[i], got[i]),
				"expected "+show(want[i]), "received "+show(got[i]))
		}
	}
	if len(got) != len(want) {
		return []string{fmt.Sprintf("%d events expected, %d received", len(want), len(got))}
	}
	return nil
}
