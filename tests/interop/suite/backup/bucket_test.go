package backup

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"mainstay.dev/tests/interop/starter"
	"mainstay.dev/tests/interop/suite/harness"
)

// key and secret are the credentials that the tests use. No other server accepts them.
const key, secret = "backup-test", "not a secret"

// bucket is an S3 server behind a proxy that loses, repeats and delays requests. Everything runs on
// loopback interfaces and in local files.
type bucket struct {
	forward http.RoundTripper
	faulty  bool

	lock   sync.Mutex
	random *rand.Rand
	// stalls is the number of requests that are still to be delayed for longer than the client's
	// timeout. BACKUP_STALLS sets it.
	stalls int
	// lists contains earlier listings, which may be returned again.
	lists    map[string]*answer
	requests int
	faults   map[string]int
}

type answer struct {
	status int
	header http.Header
	body   []byte
	at     time.Time
}

// startBucket starts a bucket and sets the environment variables through which the commands find
// it.
func startBucket(t testing.TB, faulty bool) *bucket {
	t.Helper()
	path := harness.MustTool(t, "s3")
	dir := t.TempDir()
	socket, objects, attributes := filepath.Join(dir, "s"), filepath.Join(dir, "objects"), filepath.Join(dir, "attributes")
	for _, folder := range []string{filepath.Join(objects, "backups"), attributes} {
		if err := os.MkdirAll(folder, 0o700); err != nil {
			t.Fatal(err)
		}
	}
	server := exec.Command(path, socket, objects, attributes)
	server.Env = append(os.Environ(), "S3_KEY="+key, "S3_SECRET="+secret)
	must(t, starter.Run(t, server).Await(t.Context(), 30*time.Second, starter.Listens("unix", socket)))
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, "unix", socket)
	}
	b := &bucket{
		forward: &http.Transport{DialContext: dial, DisableCompression: true},
		faulty:  faulty,
		random:  rand.New(rand.NewPCG(1, 2)),
		stalls:  number("BACKUP_STALLS", 0),
		lists:   map[string]*answer{},
		faults:  map[string]int{},
	}
	proxy := httptest.NewServer(b)
	t.Cleanup(proxy.Close)
	isolate(t)
	if faulty && b.stalls > 0 {
		shortenSilence(t)
	}
	for name, value := range map[string]string{
		"AWS_ACCESS_KEY_ID":     key,
		"AWS_SECRET_ACCESS_KEY": secret,
		"AWS_ENDPOINT_URL":      proxy.URL,
		"AWS_REGION":            "us-east-1",
	} {
		t.Setenv(name, value)
	}
	return b
}

const shortSilence = 3 * time.Second

// shortenSilence makes commands give up on a silent server after [shortSilence].
func shortenSilence(t testing.TB) {
	t.Setenv("MAINSTAY_TEST_SILENCE_MILLIS", fmt.Sprint(shortSilence.Milliseconds()))
}

// fault randomly chooses the fault to inject into a request.
func (b *bucket) fault(r *http.Request) string {
	b.lock.Lock()
	defer b.lock.Unlock()
	b.requests++
	if !b.faulty {
		return ""
	}
	what := ""
	switch b.random.IntN(20) {
	case 0:
		what = "busy"
	case 1:
		what = "lost"
	case 2:
		what = "cut"
	case 3:
		what = "twice"
	case 4, 5:
		if r.URL.Query().Has("list-type") {
			what = "late"
		}
	}
	if b.stalls > 0 && r.Method == http.MethodPut && b.requests > 20 {
		b.stalls--
		what = "stalled"
	}
	b.faults[what]++
	return what
}

func (b *bucket) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return
	}
	fault := b.fault(r)
	if fault == "busy" {
		w.WriteHeader(http.StatusServiceUnavailable)
		_, _ = io.WriteString(w, "<Error><Code>SlowDown</Code><Message>later</Message></Error>")
		return
	}
	if fault == "stalled" {
		// By this time, the client has given up and repeated the request, so the old request is
		// executed last.
		time.Sleep(2 * shortSilence)
	}
	got, err := b.pass(r, body)
	if err == nil && fault == "twice" {
		got, err = b.pass(r, body)
	}
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	if r.URL.Query().Has("list-type") {
		b.lock.Lock()
		old := b.lists[r.URL.RawQuery]
		if fault == "late" && old != nil && time.Since(old.at) < 5*time.Second {
			got = old
		} else {
			b.lists[r.URL.RawQuery] = got
		}
		b.lock.Unlock()
	}
	for name, values := range got.header {
		w.Header()[name] = values
	}
	if fault == "lost" {
		panic(http.ErrAbortHandler)
	}
	w.WriteHeader(got.status)
	if fault == "cut" {
		_, _ = w.Write(got.body[:len(got.body)/2])
		panic(http.ErrAbortHandler)
	}
	_, _ = w.Write(got.body)
}

// pass forwards a request to the server and returns its response.
func (b *bucket) pass(r *http.Request, body []byte) (*answer, error) {
	to := r.Clone(context.Background())
	to.RequestURI, to.URL.Scheme, to.URL.Host = "", "http", r.Host
	to.Body, to.ContentLength = io.NopCloser(bytes.NewReader(body)), int64(len(body))
	reply, err := b.forward.RoundTrip(to)
	if err != nil {
		return nil, err
	}
	defer reply.Body.Close()
	got, err := io.ReadAll(reply.Body)
	return &answer{reply.StatusCode, reply.Header, got, time.Now()}, err
}

// TestBucket keeps a backup in a bucket whose requests are lost, repeated or delayed, and restores
// several revisions from it.
func TestBucket(t *testing.T) {
	b := startBucket(t, true)
	const target = "s3://backups/clusters/one"
	server := harness.Start(t, harness.MustTarget(t), harness.Options{})
	c := server.Client(t)
	// These values make the full backup so large that it is uploaded in several parts.
	random := rand.NewChaCha8([32]byte{})
	for n := range 20 {
		value := make([]byte, 1<<20)
		_, _ = random.Read(value)
		put := &pb.PutRequest{Key: fmt.Appendf(nil, "large-%02d", n), Value: value}
		if _, err := c.KV.Put(harness.Context(t, 10*time.Second), put); err != nil {
			t.Fatal(err)
		}
	}
	run := start(t, server.Addr, target)
	reached(t, target, 1)

	ctx, stop := context.WithCancel(t.Context())
	var work sync.WaitGroup
	for n := range 2 {
		work.Go(func() { write(ctx, c, uint64(n)) })
	}
	var seen []moment
	var after int64
	for n := range 4 {
		time.Sleep(1500 * time.Millisecond)
		if m, ok := look(t, c); ok {
			seen = append(seen, m)
		}
		if n == 1 {
			run.end(syscall.SIGKILL)
			put, err := c.KV.Put(harness.Context(t, 10*time.Second), &pb.PutRequest{Key: []byte("after")})
			if err != nil {
				t.Fatal(err)
			}
			after = put.Header.Revision
			run = start(t, server.Addr, target)
		}
	}
	stop()
	work.Wait()
	last, ok := look(t, c)
	if !ok {
		t.Fatal("the last state has no hash")
	}
	// Only the second process can store revision `after`. On SIGTERM, that process stores all changes that it
	// has received.
	reached(t, target, after)
	run.end(syscall.SIGTERM)
	reached(t, target, last.list.Header.Revision)
	if found := spans(t, target); len(found) != 1 {
		t.Errorf("the backup has gaps: %v", found)
	}
	for _, m := range append(seen[len(seen)-2:], last) {
		check(t, target, m)
	}
	mainstay(t, "backup", "verify", "--to", target)
	b.lock.Lock()
	t.Logf("%d requests; faults: %v", b.requests, b.faults)
	b.lock.Unlock()
}

// TestBucketRefusals requests what a bucket cannot provide. The error messages must say what to do.
func TestBucketRefusals(t *testing.T) {
	b := startBucket(t, false)
	refused := func(part string, args ...string) {
		t.Helper()
		if _, stderr, err := try(t, args...); err == nil || !strings.Contains(stderr, part) {
			t.Errorf("%v: %v, and %q is not in %q", args, err, part, stderr)
		}
	}
	list := func(target string) []string { return []string{"backup", "list", "--to", target} }
	refused("create it first", list("s3://nosuch/a")...)
	refused("no full backup", "restore", "--from", "s3://backups", "--data-dir", filepath.Join(t.TempDir(), "d"))
	t.Setenv("AWS_SECRET_ACCESS_KEY", "wrong")
	refused("does not belong to the key", list("s3://backups")...)
	before := b.requests
	t.Setenv("AWS_SECRET_ACCESS_KEY", "")
	refused("AWS_ACCESS_KEY_ID", list("s3://backups")...)
	t.Setenv("AWS_ENDPOINT_URL", "backups.example")
	refused("is not an endpoint", list("s3://backups")...)
	if b.requests != before {
		t.Error("who has no key has asked the server")
	}
}
