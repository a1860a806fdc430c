package harness

import (
	"context"
	"io"
	"net/http"
	"testing"
	"time"
)

// logLines is the number of log lines that are printed after a failure.
const logLines = 60

// Start starts a server for a test. At the end of the test the server is killed, and if the test
// has failed, the end of its log is printed.
func Start(t testing.TB, bin Binary, opts Options) *Server {
	t.Helper()
	if opts.WorkDir == "" {
		opts.WorkDir = t.TempDir()
	}
	s, err := Launch(t.Context(), bin, opts)
	if err != nil {
		t.Fatal(err)
	}
	endWith(t, s)
	return s
}

// StartAgain restarts the server for the rest of the test.
func (s *Server) StartAgain(t testing.TB) *Server {
	t.Helper()
	again, err := s.Restart(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	endWith(t, again)
	return again
}

// endWith kills the server at the end of the test.
func endWith(t testing.TB, s *Server) {
	t.Cleanup(func() {
		s.Kill()
		if t.Failed() {
			t.Logf("last lines of %s:\n%s", s.Bin.Label, s.LogTail(logLines))
		}
	})
}

// Client connects to the server. The connection is closed at the end of the test.
func (s *Server) Client(t testing.TB) *Client {
	t.Helper()
	c, err := s.Dial()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// Context returns a context that is cancelled when the test ends or the limit expires.
func Context(t testing.TB, limit time.Duration) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	t.Cleanup(cancel)
	return ctx
}

// fetchWait is the timeout of [Fetch].
const fetchWait = 10 * time.Second

// Fetch requests a page and returns its status and body.
func Fetch(t testing.TB, url string) (int, string) {
	t.Helper()
	req, err := http.NewRequestWithContext(Context(t, fetchWait), http.MethodGet, url, nil)
	if err != nil {
		t.Fatal(err)
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, string(body)
}

// EachServer runs a test with the server under test and with upstream's 3.7, which verifies that
// the test expects etcd's behaviour.
func EachServer(t *testing.T, test func(t *testing.T, bin Binary)) {
	t.Helper()
	t.Run("etcd", func(t *testing.T) { test(t, MustEtcd(t, "3.7")) })
	t.Run("target", func(t *testing.T) { test(t, MustTarget(t)) })
}

// TargetAndReference is [EachServer] for a test in which the run with etcd uses nothing of ours, and
// only shows that the test expects etcd's behaviour. -short leaves that run out.
func TargetAndReference(t *testing.T, test func(t *testing.T, bin Binary)) {
	t.Helper()
	if !testing.Short() {
		t.Run("etcd", func(t *testing.T) { test(t, MustEtcd(t, "3.7")) })
	}
	t.Run("target", func(t *testing.T) { test(t, MustTarget(t)) })
}
