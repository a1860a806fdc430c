package client

import (
	"bytes"
	"context"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"golang.org/x/net/http2"
	"google.golang.org/grpc"

	"mainstay.dev/tests/interop/suite/harness"
)

// A slowLink delays what a client sends, and records the window that the client announces.
type slowLink struct {
	net.Conn
	sent   *io.PipeWriter
	window atomic.Uint32
}

func (l *slowLink) dial(_ context.Context, address string) (conn net.Conn, err error) {
	if l.Conn, err = net.Dial("tcp", address); err != nil {
		return nil, err
	}
	var sent *io.PipeReader
	sent, l.sent = io.Pipe()
	go func() {
		frames := http2.NewFramer(nil, sent)
		for {
			frame, err := frames.ReadFrame()
			if err != nil {
				sent.CloseWithError(err)
				return
			}
			if settings, ok := frame.(*http2.SettingsFrame); ok {
				if window, ok := settings.Value(http2.SettingInitialWindowSize); ok {
					l.window.Store(window)
				}
			}
		}
	}()
	return l, nil
}

func (l *slowLink) Write(data []byte) (int, error) {
	time.Sleep(2 * time.Millisecond)
	if _, err := l.sent.Write(bytes.TrimPrefix(data, []byte(http2.ClientPreface))); err != nil {
		return 0, err
	}
	return l.Conn.Write(data)
}

func (l *slowLink) Close() error {
	_ = l.sent.Close()
	return l.Conn.Close()
}

// After many small replies, Mainstay delays its answers to the client's bandwidth probes. The client must still
// enlarge its window for large replies, or each 64 KiB of a list would take a round trip.
func TestWindowGrowsAfterSmallReplies(t *testing.T) {
	each(t, func(t *testing.T, ctx context.Context, s *harness.Server, writer *clientv3.Client) {
		put(t, ctx, writer, "large", strings.Repeat("v", 1<<20))
		link := &slowLink{}
		c, err := clientv3.New(clientv3.Config{
			Endpoints: []string{s.Addr}, Logger: zap.NewNop(), DialOptions: []grpc.DialOption{grpc.WithContextDialer(link.dial)},
		})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		get := func(key string) {
			if _, err := c.Get(ctx, key); err != nil {
				t.Fatal(err)
			}
		}
		for range 700 {
			get("absent")
		}
		if window := link.window.Load(); window != 0 {
			t.Fatalf("small replies have enlarged the window to %d bytes", window)
		}
		gets := 0
		for ; link.window.Load() < 256<<10; gets++ {
			if gets == 200 {
				t.Fatalf("the window has only %d bytes after %d large replies", link.window.Load(), gets)
			}
			get("large")
		}
		t.Logf("the window has %d bytes after %d large replies", link.window.Load(), gets)
	})
}
