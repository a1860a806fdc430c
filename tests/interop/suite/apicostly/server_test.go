//go:build linux

package apicostly

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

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
	process *exec.Cmd
	address string
	tls     *tls.Config
	// clients has a client for HTTP/1.1 and one for HTTP/2.
	clients [2]*http.Client
	exited  chan struct{}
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
	s := &server{process: exec.Command(words[0], words[1:]...), exited: make(chan struct{})}
	var log bytes.Buffer
	s.process.Dir, s.process.Stderr = dir, &log
	stdout, err := s.process.StdoutPipe()
	must(t, err)
	must(t, s.process.Start())
	line, readErr := bufio.NewReader(stdout).ReadString('\n')
	go func() {
		_ = s.process.Wait()
		close(s.exited)
	}()
	t.Cleanup(func() {
		_ = s.process.Process.Kill()
		<-s.exited
		if at := strings.Index(log.String(), "panicked"); at >= 0 {
			t.Errorf("the server has %.500s", log.String()[at:])
		}
	})
	must(t, readErr)
	_, s.address, _ = strings.Cut(strings.TrimSpace(line), "https://")
	authority, err := os.ReadFile(filepath.Join(dir, "data/kubernetes/ca.crt"))
	must(t, err)
	s.tls = &tls.Config{RootCAs: x509.NewCertPool(), CurvePreferences: []tls.CurveID{tls.X25519}, ClientSessionCache: tls.NewLRUClientSessionCache(0)}
	s.tls.RootCAs.AppendCertsFromPEM(authority)
	for index := range s.clients {
		s.clients[index] = &http.Client{Transport: &http.Transport{TLSClientConfig: s.tls.Clone(), ForceAttemptHTTP2: index == 1}}
	}
	s.await(t, request{user: admin, method: "GET", path: "/readyz"})
	return s
}

// peak is the most resident memory that the server has had since the last call, in bytes.
func (s *server) peak(t *testing.T) int {
	t.Helper()
	select {
	case <-s.exited:
		t.Fatalf("the server has ended: %v", s.process.ProcessState)
	default:
	}
	process := fmt.Sprint("/proc/", s.process.Process.Pid)
	status, err := os.ReadFile(process + "/status")
	must(t, err)
	found := regexp.MustCompile(`VmHWM:\s*(\d+) kB`).FindSubmatch(status)
	if found == nil {
		t.Fatal("the server has ended")
	}
	kibibytes, err := strconv.Atoi(string(found[1]))
	must(t, err)
	// If the peak cannot be reset, later results only include it.
	_ = os.WriteFile(process+"/clear_refs", []byte("5"), 0)
	return kibibytes << 10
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
	ctx := harness.Context(t, time.Minute)
	for {
		code, text, err := s.send(ctx, r)
		if err == nil && code < 300 {
			return
		}
		select {
		case <-ctx.Done():
			t.Fatalf("%v: %d %.300s %v", r, code, text, err)
		case <-s.exited:
			t.Fatalf("the server has ended: %v", s.process.ProcessState)
		case <-time.After(50 * time.Millisecond):
		}
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
