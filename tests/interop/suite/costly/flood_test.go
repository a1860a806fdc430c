package costly

import (
	"context"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"mainstay.dev/tests/interop/suite/harness"
)

const (
	// connections is the number of gRPC connections of a flood.
	connections = 4
	// window is the flow-control window of each stream, and so the most that an unread stream receives.
	window = 64 << 10
)

// flood is one run of a [kind].
type flood struct {
	// ctx carries the caller's token, and ends with the flood's time limit.
	ctx   context.Context
	addr  string
	token string
	rng   *rand.Rand
	// volume is the memory that the flood would take from a server without limits, in bytes.
	volume int
	conns  []*grpc.ClientConn

	mu sync.Mutex
	// outcomes counts the texts of errors, and "ok".
	outcomes map[string]int
}

func (f *flood) connect() error {
	for range connections {
		c, err := harness.Dial(f.addr, grpc.WithStaticStreamWindowSize(window), grpc.WithDefaultCallOptions(AsRaw))
		if err != nil {
			return err
		}
		f.conns = append(f.conns, c.Conn)
	}
	return nil
}

func (f *flood) close() {
	for _, conn := range f.conns {
		_ = conn.Close()
	}
}

// between returns a random number from low up to high.
func (f *flood) between(low, high int) int { return low + f.rng.IntN(high-low+1) }

// largeSize returns a size near the limit for requests.
func (f *flood) largeSize() int { return f.between(700<<10, 1400<<10) }

// repeat runs task count times on the given number of goroutines, or until the time limit.
func (f *flood) repeat(count, goroutines int, task func(n int, conn *grpc.ClientConn)) {
	var next atomic.Int64
	var wait sync.WaitGroup
	for range min(count, goroutines) {
		wait.Go(func() {
			for n := int(next.Add(1)) - 1; n < count && f.ctx.Err() == nil; n = int(next.Add(1)) - 1 {
				task(n, f.conns[n%connections])
			}
		})
	}
	wait.Wait()
}

// call makes a unary call, which it abandons after the timeout.
func (f *flood) call(conn *grpc.ClientConn, method string, request []byte, timeout time.Duration) {
	ctx, cancel := context.WithTimeout(f.ctx, timeout)
	defer cancel()
	err := conn.Invoke(ctx, method, request, &Raw{})
	if deadline, _ := ctx.Deadline(); err != nil && !time.Now().Before(deadline) {
		f.count("abandoned")
		return
	}
	f.record(err)
}

// open opens a stream and sends the requests. It returns nil if the stream has ended.
func (f *flood) open(conn *grpc.ClientConn, method string, requests ...[]byte) grpc.ClientStream {
	stream, err := conn.NewStream(f.ctx, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, method)
	if err != nil {
		f.record(err)
		return nil
	}
	for _, request := range requests {
		if stream.SendMsg(request) != nil {
			for f.receive(stream) != nil {
			}
			return nil
		}
	}
	return stream
}

// receive returns the next reply of a stream. At its end, it records the error and returns nil.
func (f *flood) receive(stream grpc.ClientStream) *Raw {
	reply := &Raw{}
	if err := stream.RecvMsg(reply); err != nil {
		f.record(err)
		return nil
	}
	return reply
}

func (f *flood) record(err error) {
	switch deadline, _ := f.ctx.Deadline(); {
	case err == nil:
		f.count("ok")
	// The server may notice a deadline before the client does.
	case f.ctx.Err() != nil || status.Code(err) == codes.DeadlineExceeded || !time.Now().Before(deadline):
		f.count("abandoned")
	default:
		f.count(status.Convert(err).Message())
	}
}

func (f *flood) count(outcome string) {
	// The reason for a refused watcher contains the whole status.
	if _, text, found := strings.Cut(outcome, " desc = "); found {
		outcome = text
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.outcomes[outcome]++
}
