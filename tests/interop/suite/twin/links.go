package twin

import (
	"bytes"
	"context"
	"net"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// chunkBytes and chunksHeld limit what a proxy holds back. Further data waits in the sender's socket.
	chunkBytes, chunksHeld = 16 << 10, 512
	// cutRecheck is the interval at which held data notices the end of a cut.
	cutRecheck = 100 * time.Millisecond
)

// link is one direction between two ends. Its faults are counted, because they may overlap.
type link struct{ cuts, resets, lags atomic.Int64 }

// endpoint has two addresses, which differ if there is a proxy in front of the member.
type endpoint struct{ listen, front string }

func (c *cluster) openProxies(m *member) error {
	sharesPort := net.ListenConfig{Control: func(_, _ string, socket syscall.RawConn) error {
		return socket.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_REUSEPORT, 1) })
	}}
	for at, sender := range map[endpoint]func(net.Conn) int{{m.PeerAddr, m.PeerFront}: c.dialer, {m.Addr, m.Front}: func(net.Conn) int { return int(clients) }} {
		if at.front == at.listen {
			continue
		}
		proxy, err := sharesPort.Listen(context.Background(), "tcp", at.front)
		if err != nil {
			return err
		}
		m.proxies = append(m.proxies, proxy)
		go func() {
			for near, err := proxy.Accept(); err == nil; near, err = proxy.Accept() {
				go c.relay(near.(*net.TCPConn), sender, m.position, at.listen)
			}
		}()
	}
	return nil
}

func (c *cluster) relay(near *net.TCPConn, sender func(net.Conn) int, to int, address string) {
	defer near.Close()
	from := sender(near)
	if from == gone {
		return
	}
	out, back := &c.links[from][to], &c.links[to][from]
	// A real network would not have connected, so a member that gives up during the cut leaves no trace.
	if out.cuts.Load() > 0 {
		if c.awaitOpen(out); sender(near) == gone {
			return
		}
	}
	far, err := net.Dial("tcp", address)
	if err != nil {
		_ = near.SetLinger(0)
		return
	}
	defer far.Close()
	done := make(chan struct{}, 2)
	go func() { c.forward(near, far, out); done <- struct{}{} }()
	go func() { c.forward(far, near, back); done <- struct{}{} }()
	<-done
	if out.resets.Load() > 0 {
		_, _ = near.SetLinger(0), far.(*net.TCPConn).SetLinger(0)
	}
}

func (c *cluster) awaitOpen(l *link) {
	for l.cuts.Load() > 0 && !c.isClosed.Load() {
		time.Sleep(cutRecheck)
	}
}

// forward holds bytes back while the link is cut, and delivers them afterwards, as TCP does.
func (c *cluster) forward(source, sink net.Conn, l *link) {
	type chunk struct {
		due  time.Time
		data []byte
	}
	chunks, ended := make(chan chunk, chunksHeld), make(chan struct{})
	defer close(ended)
	go func() {
		defer close(chunks)
		var err error
		for buffer := make([]byte, chunkBytes); err == nil; {
			var n int
			n, err = source.Read(buffer)
			// The end of the stream is a chunk too, so that a cut delays it.
			select {
			case chunks <- chunk{time.Now().Add(time.Duration(l.lags.Load()) * lagDelay), bytes.Clone(buffer[:n])}:
			case <-ended:
				return
			}
		}
	}()
	for next := range chunks {
		time.Sleep(time.Until(next.due))
		if c.awaitOpen(l); l.resets.Load() > 0 {
			return
		}
		// A closed sink is noticed by the reader of the other direction.
		_, _ = sink.Write(next.data)
	}
}
