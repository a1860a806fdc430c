package access

import (
	"encoding/base64"
	"encoding/binary"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"
)

// The first bytes of complete frames.
const textFrame, binaryFrame, closeFrame, pingFrame, pongFrame = 0x81, 0x82, 0x88, 0x89, 0x8a

// socket asks for a WebSocket as a browser does: its token is one of the subprotocols.
func (s *server) socket(path, accept, token string, protocols ...string) *http.Response {
	protocols = append(protocols, "base64url.bearer.authorization.k8s.io."+base64.RawURLEncoding.EncodeToString([]byte(token)))
	return s.roundTrip("GET", path, http.Header{
		"Connection": {"Upgrade"}, "Upgrade": {"websocket"}, "Origin": {s.URL}, "Accept": {accept}, "Sec-Websocket-Version": {"13"},
		"Sec-Websocket-Key": {base64.StdEncoding.EncodeToString(make([]byte, 16))}, "Sec-Websocket-Protocol": {strings.Join(protocols, ", ")},
	})
}

// roundTrip returns a response whose body is open for a limited time.
func (s *server) roundTrip(method, path string, header http.Header) *http.Response {
	request, _ := http.NewRequest(method, s.URL+path, nil)
	request.Header = header
	response, err := s.Client().Transport.RoundTrip(request)
	if err != nil {
		s.t.Fatal(err)
	}
	time.AfterFunc(waitTimeout, func() { response.Body.Close() })
	return response
}

// nextFrame reads a frame of this kind. The frame must be shorter than 64 KiB.
func nextFrame(t *testing.T, socket *http.Response, kind byte) string {
	t.Helper()
	read := func(count int) []byte {
		bytes := make([]byte, count)
		if _, err := io.ReadFull(socket.Body, bytes); err != nil {
			t.Fatalf("%s: %v", socket.Status, err)
		}
		return bytes
	}
	head := read(2)
	length := int(head[1])
	if length == 126 {
		length = int(binary.BigEndian.Uint16(read(2)))
	}
	if head[0] != kind {
		t.Fatalf("%s: expected a frame of the kind %#x, found %#x", socket.Status, kind, head[0])
	}
	return string(read(length))
}

func TestWebSockets(t *testing.T) {
	const watch, protobuf = "/api/v1/namespaces?watch=1", "application/vnd.kubernetes.protobuf"
	log := core("n", "pods/p/log")
	newBench(t).onBoth(t, nil, func(t *testing.T, s *server) {
		pod := named("p", object{"spec": merged(podSpec(), object{"nodeName": "n"})})
		for _, next := range append(namespace("n", nil), loopbackNode("n"), post(core("n", "pods"), pod).until("201")) {
			s.send("setup", next)
		}
		events, encoded := s.socket(watch, "", tokenOf(""), "any"), s.socket(watch, protobuf, tokenOf(""), "any")
		for range 5 {
			if event := nextFrame(t, events, textFrame); strings.Count(event, `{"type":"ADDED"`) != 1 {
				t.Errorf("not one event: %s", event)
			}
			if event := nextFrame(t, encoded, binaryFrame); strings.LastIndex(event, "\x0a\x05ADDED") != 0 {
				t.Errorf("not one event: %q", event)
			}
		}
		_, _ = events.Body.(io.Writer).Write([]byte{pingFrame, 0x81, 0, 0, 0, 0, 'x'})
		if pong := nextFrame(t, events, pongFrame); pong != "x" {
			t.Errorf("the pong has %q", pong)
		}

		// The test's kubelet answers with JSON.
		for protocol, expected := range map[string]struct {
			kind  byte
			start string
		}{"binary.k8s.io": {binaryFrame, `{"seen`}, "base64.binary.k8s.io": {textFrame, "eyJzZWVu"}} {
			socket := s.socket(log, "", tokenOf(""), "other", protocol)
			if chosen, first := socket.Header.Get("Sec-Websocket-Protocol"), nextFrame(t, socket, expected.kind); chosen != protocol || first != "" {
				t.Errorf("%s: %s with %q", protocol, chosen, first)
			}
			// kube-apiserver drops the last bytes of a log if the read that returns them also returns EOF.
			if s.isReal {
				continue
			}
			if second := nextFrame(t, socket, expected.kind); !strings.HasPrefix(second, expected.start) {
				t.Errorf("%s: %q", protocol, second)
			}
			nextFrame(t, socket, closeFrame)
		}

		for what, refused := range map[string]*http.Response{
			"a wrong token": s.socket(watch, "", "wrong", "any"), "only a token": s.socket(watch, "", tokenOf("")),
			"two tokens": s.socket(log, "", tokenOf(""), "binary.k8s.io", "base64url.bearer.authorization.k8s.io.YQ"),
		} {
			if refused.StatusCode != http.StatusUnauthorized {
				t.Errorf("%s: %s", what, refused.Status)
			}
		}
		if unknown := s.socket(log, "", tokenOf(""), "other"); unknown.StatusCode/100 != 4 {
			t.Errorf("an unknown subprotocol: %s", unknown.Status)
		}
	})
}
