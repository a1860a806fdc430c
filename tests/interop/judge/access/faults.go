package access

// Dependencies that fail on demand: a KMS plugin, webhooks, an issuer, and a forwarder in front of the store.

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"path"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// The timeout that the servers are given for calls to the plugin and to webhooks.
const callTimeout = 2 * time.Second

type dependency string

const (
	kmsPlugin         dependency = "kms"
	storedValue       dependency = "value"
	storeLink         dependency = "store"
	admissionHook     dependency = "admission"
	tokenHook         dependency = "tokens"
	authorizationHook dependency = "authorization"
	conversionHook    dependency = "conversion"
	issuerPages       dependency = "issuer"
)

// A fault is one way in which one dependency fails.
type fault struct {
	dependency dependency
	mode       string
	// The plugin fails only the calls that contain this text.
	mark string
	// The forwarder breaks each connection after this many bytes from the store, in the mode `break`.
	bytesMax int64
	// Whether a call has met the fault.
	isHit atomic.Bool
	ended chan struct{}
}

// An outage holds the current fault, if there is one.
type outage struct{ atomic.Pointer[fault] }

func (o *outage) of(wanted dependency) *fault {
	if current := o.Load(); current != nil && current.dependency == wanted {
		return current
	}
	return nil
}

func (o *outage) end() {
	if current := o.Swap(nil); current != nil {
		close(current.ended)
	}
}

// hang blocks until the fault ends or the caller gives up, and then breaks the call.
func (f *fault) hang(r *http.Request) {
	select {
	case <-f.ended:
	case <-r.Context().Done():
	}
	panic(http.ErrAbortHandler)
}

// The gRPC status of each mode in which Decrypt fails. Real plugins report most errors of their service as Unknown.
var decryptStatus = map[string]string{"unknown": "2", "missing-key": "2", "denied": "7", "internal": "13", "unavailable": "14"}

// answerAsPlugin fails only Decrypt. Status stays healthy, as it does in most real plugins.
func (o *outage) answerAsPlugin(w http.ResponseWriter, r *http.Request) {
	request, _ := io.ReadAll(r.Body)
	r.Body = io.NopCloser(bytes.NewReader(request))
	f := o.of(kmsPlugin)
	if f == nil || path.Base(r.URL.Path) != "Decrypt" || !bytes.Contains(request, []byte(f.mark)) {
		answerAsPlugin(w, r)
		return
	}
	f.isHit.Store(true)
	if f.mode == "hang" {
		f.hang(r)
	}
	w.Header().Set("Content-Type", "application/grpc")
	w.Header().Set("Grpc-Status", decryptStatus[f.mode])
	w.Header().Set("Grpc-Message", "the key service has failed")
}

func calleeAt(path string) dependency {
	switch {
	case path == "/reviewers/tokens":
		return tokenHook
	case path == "/reviewers/rights":
		return authorizationHook
	case path == "/convert":
		return conversionHook
	case strings.HasPrefix(path, "/issuers/"):
		return issuerPages
	}
	return admissionHook
}

// before wraps the handler of the webhooks and the issuer.
func (o *outage) before(working http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		f := o.of(calleeAt(r.URL.Path))
		if f == nil {
			working.ServeHTTP(w, r)
			return
		}
		f.isHit.Store(true)
		// The body says yes, so a server that overlooks the failure lets the request in.
		usual := httptest.NewRecorder()
		working.ServeHTTP(usual, r)
		yes := strings.NewReplacer(`"allowed":false`, `"allowed":true`, `"denied":true`, `"allowed":true`, `"status":{"reason"`, `"status":{"authenticated":true,"allowed":true,"reason"`).Replace(usual.Body.String())
		w.Header().Set("Content-Type", "application/json")
		switch f.mode {
		case "hang":
			f.hang(r)
		case "reset":
			panic(http.ErrAbortHandler)
		case "garbage":
			fmt.Fprint(w, "<html>")
		case "cut-off":
			fmt.Fprint(w, yes[:len(yes)-1])
		case "forbidden":
			w.WriteHeader(http.StatusForbidden)
			fmt.Fprint(w, yes)
		default:
			w.WriteHeader(http.StatusInternalServerError)
			fmt.Fprint(w, yes)
		}
	})
}

// A forwarder passes connections on to the store.
type forwarder struct {
	*outage
	net.Listener
	// The open connections of clients.
	open sync.Map
}

func (o *outage) forward(t testing.TB, address string) *forwarder {
	f := &forwarder{outage: o, Listener: must(net.Listen("tcp", "127.0.0.1:0"))}
	t.Cleanup(func() {
		f.Close()
		f.cut()
	})
	go func() {
		for {
			client, err := f.Accept()
			if err != nil {
				return
			}
			go f.serve(client, address)
		}
	}()
	return f
}

func (f *forwarder) cut() {
	for client := range f.open.Range {
		client.(net.Conn).Close()
	}
}

func (f *forwarder) serve(client net.Conn, address string) {
	defer client.Close()
	f.open.Store(client, nil)
	defer f.open.Delete(client)
	store, err := net.Dial("tcp", address)
	if err != nil {
		return
	}
	go func() {
		f.pass(store, client)
		store.Close()
	}()
	f.pass(client, store)
}

// pass copies bytes in one direction, until a connection ends or a fault breaks it.
func (f *forwarder) pass(to, from net.Conn) {
	buffer := make([]byte, 4096)
	for passed := int64(0); ; {
		count, err := from.Read(buffer)
		passed += int64(count)
		if current := f.of(storeLink); current != nil && (current.mode != "break" || passed > current.bytesMax) {
			current.isHit.Store(true)
			if current.mode != "pause" {
				return
			}
			<-current.ended
		}
		if _, failed := to.Write(buffer[:count]); err != nil || failed != nil {
			return
		}
	}
}
