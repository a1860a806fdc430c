//go:build linux

package apicostly

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"mainstay.dev/tests/interop/starter"
	"mainstay.dev/tests/interop/suite/harness"
)

// memoryCap is the memory that the server may use, with its store, in bytes.
const memoryCap = 1 << 30

// A user is named by their token.
const (
	anonymous = ""
	admin     = "admin"
	// root is a second administrator, who misbehaves.
	root = "root"
	// guest has logged in, and has no role.
	guest = "guest"
	// editor may do anything in the namespace `default`.
	editor = "editor"
)

type server struct {
	*starter.Process
	address string
	tls     *tls.Config
	// clients has a client for HTTP/1.1 and one for HTTP/2.
	clients [2]*http.Client
}

// start starts a server under the cap.
func start(t *testing.T) *server {
	target := harness.MustTarget(t)
	if !target.IsMainstay() {
		t.Skip("skipped: the target is no mainstay")
	}
	limited := harness.WithMemoryLimit(t, memoryCap>>20)
	dir := t.TempDir()
	tokens := "admin,admin,1,system:masters\nroot,root,4,system:masters\nguest,guest,2\neditor,editor,3\n"
	must(t, os.WriteFile(filepath.Join(dir, "tokens"), []byte(tokens), 0o600))
	words := append(limited, target.Path, "apiserver", "--data-dir=data", "--token-auth-file=tokens", "--secure-port=0")
	cmd := exec.Command(words[0], words[1:]...)
	cmd.Dir = dir
	process := starter.Run(t, cmd)
	address, err := process.AwaitAPI(t.Context(), time.Minute, admin)
	must(t, err)
	s := &server{Process: process, address: address}
	authority, err := os.ReadFile(filepath.Join(dir, "data/kubernetes/ca.crt"))
	must(t, err)
	s.tls = &tls.Config{RootCAs: x509.NewCertPool(), CurvePreferences: []tls.CurveID{tls.X25519}, ClientSessionCache: tls.NewLRUClientSessionCache(0)}
	s.tls.RootCAs.AppendCertsFromPEM(authority)
	for index := range s.clients {
		s.clients[index] = &http.Client{Transport: &http.Transport{TLSClientConfig: s.tls.Clone(), ForceAttemptHTTP2: index == 1}}
	}
	return s
}

// peak is the most resident memory that the server has had since the last call, in bytes.
func (s *server) peak(t *testing.T) int {
	t.Helper()
	bytes, err := starter.Peak(s.Pid())
	if err != nil {
		t.Fatalf("the server has ended: %v, %v", s.ExitError(), err)
	}
	// If the peak cannot be reset, later results only include it.
	_ = starter.ResetPeak(s.Pid())
	return bytes
}

type request struct {
	user, method, path string
	// media is the content type of the body, after `application/`, or else what the client accepts.
	media  string
	body   string
	header http.Header
	// protocol is an index of server.clients.
	protocol int
}

func (r request) String() string {
	return fmt.Sprintf("%q: %s %.100s %s %.120q", r.user, r.method, r.path, r.media, r.body)
}

// send returns the status code and the beginning of the reply.
func (s *server) send(ctx context.Context, r request) (int, string, error) {
	sent, err := http.NewRequestWithContext(ctx, r.method, "https://"+s.address+r.path, strings.NewReader(r.body))
	if err != nil {
		return 0, "", err
	}
	if r.header != nil {
		sent.Header = r.header.Clone()
	}
	if r.user != anonymous {
		sent.Header.Set("Authorization", "Bearer "+r.user)
	}
	if r.body != "" {
		sent.Header.Set("Content-Type", "application/"+r.media)
	} else if r.media != "" {
		sent.Header.Set("Accept", "application/"+r.media)
	}
	reply, err := s.clients[r.protocol].Do(sent)
	if err != nil {
		return 0, "", err
	}
	defer reply.Body.Close()
	beginning, err := io.ReadAll(io.LimitReader(reply.Body, 64<<10))
	if err == nil {
		_, err = io.Copy(io.Discard, reply.Body)
	}
	return reply.StatusCode, string(beginning), err
}

// succeed fails the test unless the request succeeds.
func (s *server) succeed(t *testing.T, r request) {
	t.Helper()
	code, text, err := s.send(harness.Context(t, time.Minute), r)
	if err != nil || code >= 300 {
		t.Fatalf("%v: %d %.300s %v", r, code, text, err)
	}
}

// await repeats a request until it succeeds.
func (s *server) await(t *testing.T, r request) {
	t.Helper()
	must(t, s.Await(t.Context(), time.Minute, func(ctx context.Context) error {
		code, text, err := s.send(ctx, r)
		if err != nil || code >= 300 {
			return fmt.Errorf("%v: %d %.300s %v", r, code, text, err)
		}
		return nil
	}))
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
