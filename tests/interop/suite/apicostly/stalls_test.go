//go:build linux

package apicostly

import (
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
)

// A stall is a client that makes the server hold memory, and then does nothing until the round ends.
type stall struct {
	name        string
	protocol    string
	connections int
	// run may end early when the server closes the connection.
	run func(connection net.Conn, random *rand.Rand)
}

var filler = strings.Repeat("x", bodyMax)

var stalls = []stall{
	{"lists that are not read, HTTP/1.1", "http/1.1", 100, func(c net.Conn, _ *rand.Rand) {
		fmt.Fprintf(c, "GET %s HTTP/1.1\r\nHost: a\r\nAuthorization: Bearer editor\r\n\r\n", configMaps)
		_, _ = c.Read(make([]byte, 1))
	}},
	{"objects that are not read, HTTP/2", "h2", 10, func(c net.Conn, _ *rand.Rand) {
		openStreams(c, 120, "GET", configMaps+"/large0", editor)
	}},
	{"watches that are not read", "h2", 10, func(c net.Conn, _ *rand.Rand) {
		openStreams(c, 200, "GET", configMaps+"?watch=1", editor)
	}},
	{"watches with long selectors", "h2", 4, func(c net.Conn, _ *rand.Rand) {
		openStreams(c, 150, "GET", pods+"?watch=1&labelSelector="+strings.Repeat("a,", 30_000)+"a", editor)
	}},
	{"long selectors of one name, without a login", "h2", 10, func(c net.Conn, _ *rand.Rand) {
		openStreams(c, 150, "GET", podWithLabels(30_000), anonymous)
	}},
	{"bodies that do not end", "http/1.1", 400, func(c net.Conn, random *rand.Rand) {
		const head = "POST %s HTTP/1.1\r\nHost: a\r\nAuthorization: Bearer %s\r\nContent-Length: %d\r\n\r\n"
		// Flow control does not limit administrators.
		fmt.Fprintf(c, head, reviews, pick(random, guest, root, root, root), len(filler)+1)
		_, _ = io.WriteString(c, filler)
	}},
	{"headers that do not end, HTTP/1.1, without a login", "http/1.1", 1100, func(c net.Conn, _ *rand.Rand) {
		_, _ = io.WriteString(c, "GET /version HTTP/1.1\r\nX: "+filler[:1_000_000])
	}},
	{"headers that do not end, HTTP/2, without a login", "h2", 1100, func(c net.Conn, _ *rand.Rand) {
		frames, part := preface(c), make([]byte, 16_000)
		err := frames.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, BlockFragment: part})
		for sent := 0; sent < 62 && err == nil; sent++ {
			err = frames.WriteContinuation(1, false, part)
		}
	}},
	{"long queries, without a login", "h2", 10, func(c net.Conn, random *rand.Rand) {
		openStreams(c, 50, "GET", pick(random, "/version?", "/readyz?")+strings.Repeat("a&", 30_000), anonymous)
	}},
}

// preface begins HTTP/2 with a window of zero, so that the server can send headers but no data.
func preface(c net.Conn) *http2.Framer {
	_, _ = io.WriteString(c, http2.ClientPreface)
	frames := http2.NewFramer(c, c)
	_ = frames.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize})
	return frames
}

// encodeHead returns the header block of a request.
func encodeHead(method, path, user string) []byte {
	var block bytes.Buffer
	encoder := hpack.NewEncoder(&block)
	fields := [][2]string{{":method", method}, {":scheme", "https"}, {":path", path}}
	if user != anonymous {
		fields = append(fields, [2]string{"authorization", "Bearer " + user})
	}
	for _, field := range fields {
		// A sensitive field is not indexed, so the block can be sent again.
		_ = encoder.WriteField(hpack.HeaderField{Name: field[0], Value: field[1], Sensitive: true})
	}
	return block.Bytes()
}

// writeHead sends a request without a body.
func writeHead(frames *http2.Framer, stream uint32, block []byte) error {
	const frameMax = 16_384
	first := min(len(block), frameMax)
	err := frames.WriteHeaders(http2.HeadersFrameParam{StreamID: stream, BlockFragment: block[:first], EndStream: true, EndHeaders: first == len(block)})
	for rest := block[first:]; len(rest) > 0 && err == nil; rest = rest[min(len(rest), frameMax):] {
		err = frames.WriteContinuation(stream, len(rest) <= frameMax, rest[:min(len(rest), frameMax)])
	}
	return err
}

// openStreams sends requests, and waits for the headers of their replies.
func openStreams(c net.Conn, count int, method, path, user string) {
	frames := preface(c)
	block := encodeHead(method, path, user)
	for stream := uint32(1); stream < uint32(2*count); stream += 2 {
		if writeHead(frames, stream, block) != nil {
			return
		}
	}
	for count > 0 {
		frame, err := frames.ReadFrame()
		if err != nil {
			return
		}
		if _, isHead := frame.(*http2.HeadersFrame); isHead {
			count--
		}
	}
}

// begin runs the stall until all its connections have stalled or the context has ended. It returns
// the connections, which are still open.
func (st stall) begin(ctx context.Context, s *server, seed uint64) []net.Conn {
	config := s.tls.Clone()
	config.NextProtos = []string{st.protocol}
	// With a small buffer, the kernel does not take a reply off the server's hands.
	dialer := tls.Dialer{Config: config, NetDialer: &net.Dialer{Control: func(_, _ string, raw syscall.RawConn) error {
		return raw.Control(func(socket uintptr) {
			_ = syscall.SetsockoptInt(int(socket), syscall.SOL_SOCKET, syscall.SO_RCVBUF, 16<<10)
		})
	}}}
	var connections []net.Conn
	var running sync.WaitGroup
	for index := range st.connections {
		connection, err := dialer.DialContext(ctx, "tcp", s.address)
		if err != nil {
			break
		}
		// Closing the socket itself does not wait to send an alert.
		connections = append(connections, connection.(*tls.Conn).NetConn())
		stop := context.AfterFunc(ctx, func() { _ = connection.SetDeadline(time.Now()) })
		running.Go(func() {
			defer stop()
			st.run(connection, rand.New(rand.NewPCG(seed, uint64(index))))
		})
	}
	running.Wait()
	return connections
}
