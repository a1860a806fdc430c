package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"mainstay.dev/tests/interop/starter"
)

const (
	token = "a-token"
	// timeout is the longest wait for anything that the server does by itself.
	timeout = time.Minute
	// writers is the number of clients that fill the store.
	writers = 64
	inJSON  = "application/json"
	// auditPolicy logs the requests of one resource, with their bodies.
	auditPolicy = `{"apiVersion":"audit.k8s.io/v1","kind":"Policy","rules":` +
		`[{"level":"RequestResponse","resources":[{"group":"scaling.example","resources":["ledgers"]}]}]}`
)

// server is `mainstay apiserver` with a data directory of its own.
type server struct {
	program, dir, url string
	process           *starter.Process
	client            *http.Client
	// These take effect at the next start.
	audits bool
	flags  []string
}

func start(program string) (*server, error) {
	dir, err := os.MkdirTemp(*parent, "scaling")
	if err != nil {
		return nil, err
	}
	s := &server{program: program, dir: dir, client: newClient()}
	err = errors.Join(os.WriteFile(filepath.Join(dir, "tokens"), []byte(token+",admin,1,system:masters\n"), 0o600),
		os.WriteFile(filepath.Join(dir, "policy"), []byte(auditPolicy), 0o600))
	if err == nil {
		err = s.restart()
	}
	if err != nil {
		s.remove()
		return nil, err
	}
	return s, nil
}

// newClient returns a client with its own connection. It talks only to servers that this program has
// started, so it need not verify their new certificates.
func newClient() *http.Client {
	return &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, ForceAttemptHTTP2: true}}
}

func (s *server) restart() error {
	s.stop()
	cmd := exec.Command(s.program, "apiserver", "--secure-port=0", "--data-dir="+filepath.Join(s.dir, "data"),
		"--token-auth-file="+filepath.Join(s.dir, "tokens"), "--disable-admission-plugins=ServiceAccount")
	cmd.Args = append(cmd.Args, s.flags...)
	if s.audits {
		cmd.Args = append(cmd.Args, "--audit-policy-file="+filepath.Join(s.dir, "policy"), "--audit-log-path="+filepath.Join(s.dir, "audit"))
	}
	process, err := starter.Start(cmd, starter.Options{Log: filepath.Join(s.dir, "log")})
	if err != nil {
		return err
	}
	s.process = process
	address, err := process.AwaitAPI(context.Background(), 5*timeout, token)
	s.url = "https://" + address
	return err
}

func (s *server) stop() {
	if s.process != nil {
		s.process.End(syscall.SIGTERM)
		s.process = nil
	}
}

func (s *server) remove() {
	if s.process != nil {
		s.process.Kill()
	}
	os.RemoveAll(s.dir)
}

// request is what a client sends. In `method`, the HTTP method may be followed by a space and a content
// subtype. Without a user, the request is sent as the administrator.
type request struct{ method, path, body, accept, user string }

func (s *server) open(client *http.Client, r request) (*http.Response, error) {
	method, kind, ok := strings.Cut(r.method, " ")
	if !ok {
		kind = "json"
	}
	sent, err := http.NewRequest(method, s.url+r.path, strings.NewReader(r.body))
	if err != nil {
		return nil, err
	}
	sent.Header = http.Header{"Authorization": {"Bearer " + token}, "Content-Type": {"application/" + kind}, "Accept": {r.accept}}
	if r.user != "" {
		sent.Header.Set("Impersonate-User", r.user)
	}
	return client.Do(sent)
}

// send fails unless the response is successful. It returns the size of the body.
func (s *server) send(r request, body io.Writer) (int64, error) {
	answer, err := s.open(s.client, r)
	if err != nil {
		return 0, err
	}
	defer answer.Body.Close()
	if answer.StatusCode >= 300 {
		text, _ := io.ReadAll(io.LimitReader(answer.Body, 500))
		return 0, fmt.Errorf("%s %s: %s: %s", r.method, r.path, answer.Status, text)
	}
	return io.Copy(body, answer.Body)
}

func (s *server) do(method, path, body string) error {
	_, err := s.send(request{method: method, path: path, body: body}, io.Discard)
	return err
}

// await polls a path until its body contains a text.
func (s *server) await(path, text string) (err error) {
	for begun := time.Now(); time.Since(begun) < timeout; time.Sleep(10 * time.Millisecond) {
		var body strings.Builder
		if _, err = s.send(request{method: "GET", path: path}, &body); strings.Contains(body.String(), text) {
			return nil
		}
	}
	return errors.Join(fmt.Errorf("%s does not show %s", path, text), err)
}

// fill calls create for each number in the half-open range from first to end, from many clients.
func fill(first, end int, create func(n int) error) error {
	var next atomic.Int64
	var all sync.WaitGroup
	failures := make([]error, writers)
	for writer := range writers {
		all.Go(func() {
			for n := first + int(next.Add(1)) - 1; n < end && failures[writer] == nil; n = first + int(next.Add(1)) - 1 {
				failures[writer] = create(n)
			}
		})
	}
	all.Wait()
	for _, failure := range failures {
		if failure != nil {
			return failure
		}
	}
	return nil
}

// processor returns the CPU time of the server with all its threads, including threads that have exited.
func (s *server) processor() time.Duration {
	used, err := starter.CPUTime(s.process.Pid())
	if err != nil {
		panic(err)
	}
	return used
}

// settle waits until the server has no work left in the background.
func (s *server) settle() {
	const interval = 300 * time.Millisecond
	for begun := time.Now(); time.Since(begun) < timeout; {
		before := s.processor()
		time.Sleep(interval)
		if s.processor()-before < interval/20 {
			return
		}
	}
}

// growth returns the peak increase in the server's resident memory during work, in bytes.
func (s *server) growth(work func() error) (int64, error) {
	pid := s.process.Pid()
	if err := starter.ResetPeak(pid); err != nil {
		return 0, err
	}
	before, err := starter.Peak(pid)
	if err == nil {
		err = work()
	}
	after, failure := starter.Peak(pid)
	return int64(after - before), errors.Join(err, failure)
}
