package service

import (
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"mainstay.dev/tests/interop/suite/harness"
)

const patience = 2 * time.Minute

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// put returns the revision.
func put(t *testing.T, c *harness.Client, key string, size int) int64 {
	t.Helper()
	r, err := c.KV.Put(t.Context(), &pb.PutRequest{Key: []byte(key), Value: make([]byte, size)})
	check(t, err)
	return r.Header.Revision
}

// fill writes keys below prefix, a hundred at a time.
func fill(t *testing.T, c *harness.Client, prefix string, keys, size int) {
	t.Helper()
	for first := 0; first < keys; first += 100 {
		txn := &pb.TxnRequest{}
		for i := first; i < min(first+100, keys); i++ {
			one := &pb.PutRequest{Key: fmt.Appendf(nil, "%s%07d", prefix, i), Value: make([]byte, size)}
			txn.Success = append(txn.Success, &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: one}})
		}
		_, err := c.KV.Txn(t.Context(), txn)
		check(t, err)
	}
}

// churn rewrites five keys, and compacts after every 25 puts.
func churn(t *testing.T, c *harness.Client, puts, size int) {
	t.Helper()
	for i := 1; i <= puts; i++ {
		revision := put(t, c, fmt.Sprint("busy/", i%5), size)
		if i%25 == 0 {
			_, err := c.KV.Compact(harness.Context(t, 45*time.Second), &pb.CompactionRequest{Revision: revision, Physical: true})
			check(t, err)
		}
	}
}

func below(prefix string) *pb.RangeRequest {
	return &pb.RangeRequest{Key: []byte(prefix), RangeEnd: []byte(prefix + "\xff")}
}

func wantKeys(t *testing.T, s *harness.Server, prefix string, want int64) {
	t.Helper()
	request := below(prefix)
	request.CountOnly = true
	r, err := s.Client(t).KV.Range(t.Context(), request)
	check(t, err)
	if r.Count != want {
		t.Fatalf("%d keys below %s, want %d", r.Count, prefix, want)
	}
}

// awaitPage returns the page once it contains text.
func awaitPage(t *testing.T, s *harness.Server, path, text string) string {
	t.Helper()
	client := http.Client{Timeout: 10 * time.Second}
	var body []byte
	for end := time.Now().Add(patience); time.Now().Before(end) && s.Running(); time.Sleep(100 * time.Millisecond) {
		if r, err := client.Get("http://" + s.Addr + path); err == nil {
			body, _ = io.ReadAll(r.Body)
			_ = r.Body.Close()
			if strings.Contains(string(body), text) {
				return string(body)
			}
		}
	}
	t.Fatalf("%s lacks %q: %s\n%s", path, text, body, s.LogTail(20))
	return ""
}

func awaitServing(t *testing.T, servers ...*harness.Server) {
	t.Helper()
	for _, s := range servers {
		awaitPage(t, s, "/health", `"health":"true"`)
	}
}

func awaitLog(t *testing.T, s *harness.Server, pattern string) string {
	t.Helper()
	found, err := s.AwaitLog(t.Context(), patience, "("+pattern+")")
	check(t, err)
	return found
}

// awaitExit waits until a server has stopped by itself, with text in its log.
func awaitExit(t *testing.T, s *harness.Server, text string) {
	t.Helper()
	check(t, s.WaitExit(patience))
	if !strings.Contains(s.Log(), text) {
		t.Fatalf("the server has not stopped with %q:\n%s", text, s.LogTail(20))
	}
}

func mainstay(t *testing.T) harness.Binary {
	bin := harness.MustTarget(t)
	if !bin.IsMainstay() {
		t.Skip("etcd does not do this")
	}
	return bin
}

// failsWith runs a command of mainstay, which must fail and print text.
func failsWith(t *testing.T, text string, args ...string) {
	t.Helper()
	said, err := exec.CommandContext(t.Context(), mainstay(t).Path, args...).CombinedOutput()
	if err == nil || !strings.Contains(string(said), text) {
		t.Fatalf("%v: %v\n%s", args, err, said)
	}
	t.Logf("%s", said)
}

func long(t *testing.T) {
	if testing.Short() {
		t.Skip("takes too long for -short")
	}
}
