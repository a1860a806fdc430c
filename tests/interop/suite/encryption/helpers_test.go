package encryption

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"mainstay.dev/tests/interop/starter"
	"mainstay.dev/tests/interop/suite/harness"
)

// limit is the deadline of each command, and of each wait.
const limit = time.Minute

// Markers that must not appear in any file. All password hashes in the tests begin with hashMarker.
const (
	keyMarker   = "marked-key-"
	valueMarker = "marked-value-"
	hashMarker  = "$2a$04$"
	userMarker  = "marked-user"
)

var markers = []string{keyMarker, valueMarker, hashMarker, userMarker}

// quick are the flags of every member.
var quick = []string{"--heartbeat-interval=50", "--election-timeout=500", "--bcrypt-cost=4"}

// TestMain runs all tests at once. They mostly wait, and would otherwise take turns on two CPUs.
func TestMain(m *testing.M) {
	if err := flag.Set("test.parallel", "8"); err != nil {
		panic(err)
	}
	m.Run()
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// ours returns the server under test with additional flags.
func ours(t testing.TB, flags ...string) harness.Binary {
	t.Helper()
	bin := harness.MustTarget(t)
	if !bin.IsMainstay() {
		t.Skip("skipped: etcd has no encryption at rest")
	}
	bin.Prefix = slices.Concat(bin.Prefix, quick, flags)
	return bin
}

// attempt runs mainstay with additional environment variables. It returns stdout, stderr and the
// exit code.
func attempt(t testing.TB, env []string, args ...string) (stdout, stderr string, code int) {
	t.Helper()
	var out, errs bytes.Buffer
	cmd := exec.CommandContext(harness.Context(t, limit), ours(t).Path, args...)
	cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), env...), &out, &errs
	if err := cmd.Run(); err != nil && !errors.As(err, new(*exec.ExitError)) {
		t.Fatal(err)
	}
	return out.String(), errs.String(), cmd.ProcessState.ExitCode()
}

// run returns the output of a command that must succeed.
func run(t testing.TB, args ...string) string {
	t.Helper()
	out, errs, code := attempt(t, nil, args...)
	if code != 0 {
		t.Fatalf("%v: exit code %d\n%s%s", args, code, out, errs)
	}
	return out
}

// fails checks that a command fails with an error that contains text.
func fails(t testing.TB, text string, args ...string) {
	t.Helper()
	if out, errs, code := attempt(t, nil, args...); code <= 0 || !strings.Contains(out+errs, text) {
		t.Errorf("%v: exit code %d, expected a failure with %q\n%s%s", args, code, text, out, errs)
	}
}

func contains(t testing.TB, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("%q is not in\n%s", part, text)
		}
	}
}

// until repeats a check until it returns no error.
func until(t testing.TB, check func() error) {
	t.Helper()
	must(t, starter.Within(limit, check))
}

func read(t testing.TB, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	must(t, err)
	return string(text)
}

// logs waits until a server has logged a text.
func logs(t testing.TB, s *harness.Server, text string) {
	t.Helper()
	until(t, func() error {
		if !strings.Contains(read(t, s.LogPath), text) {
			return fmt.Errorf("%q is not in the log:\n%s", text, s.LogTail(20))
		}
		return nil
	})
}

// keyFile is a file from `encryption new-key`.
type keyFile struct{ path, id string }

func newKey(t testing.TB) keyFile {
	t.Helper()
	path := filepath.Join(t.TempDir(), "key")
	return keyFile{path, strings.TrimSpace(run(t, "encryption", "new-key", path, "-o", "name"))}
}

func (k keyFile) flag() string { return "--encryption-key-file=" + k.path }

// keyStatus is the `key` field in the output of `encryption status -o jsonl`.
type keyStatus struct {
	KeyID    string `json:"key_id"`
	Source   string
	DataKey  int `json:"data_key"`
	Since    int64
	Rotation *int `json:"rotation_percent"`
	Problem  string
}

// statusOf returns the key status of a single-member cluster, or of a data directory.
func statusOf(t testing.TB, args ...string) keyStatus {
	t.Helper()
	out, errs, _ := attempt(t, nil, append([]string{"encryption", "status", "-o", "jsonl"}, args...)...)
	var row struct{ Key keyStatus }
	if err := json.Unmarshal([]byte(out), &row); err != nil {
		t.Fatalf("%v\n%s%s", err, out, errs)
	}
	return row.Key
}

// reaches waits for a status.
func reaches(t testing.TB, s *harness.Server, wanted func(keyStatus) bool) {
	t.Helper()
	until(t, func() error {
		if status := statusOf(t, "--http-endpoints", s.Addr); !wanted(status) {
			return fmt.Errorf("the status is still %+v", status)
		}
		return nil
	})
}

// pair returns the nth key and value, which contain markers. Some values need several pages.
func pair(n int) (key, value string) {
	value = fmt.Sprintf("%s%d", valueMarker, n)
	if n%16 == 0 {
		value = strings.Repeat(value, 700)
	}
	return fmt.Sprintf("%s%06d", keyMarker, n), value
}

// write puts the pairs numbered `from` up to, but not including, `to`.
func write(t testing.TB, s *harness.Server, from, to int) {
	t.Helper()
	c := s.Client(t)
	for n := from; n < to; n++ {
		key, value := pair(n)
		until(t, func() error {
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
			defer cancel()
			_, err := c.KV.Put(ctx, &pb.PutRequest{Key: []byte(key), Value: []byte(value)})
			return err
		})
	}
}

// holds checks that a server has exactly the first `count` pairs.
func holds(t testing.TB, s *harness.Server, count int) {
	t.Helper()
	c := s.Client(t)
	var reply *pb.RangeResponse
	until(t, func() (err error) {
		request := &pb.RangeRequest{Key: []byte(keyMarker), RangeEnd: []byte(keyMarker + "~")}
		reply, err = c.KV.Range(harness.Context(t, 2*time.Second), request)
		return err
	})
	if len(reply.Kvs) != count {
		t.Fatalf("%s has %d keys, expected %d", s.Bin.Label, len(reply.Kvs), count)
	}
	for n, kv := range reply.Kvs {
		if key, value := pair(n); string(kv.Key) != key || string(kv.Value) != value {
			t.Fatalf("pair %d is %q", n, kv.Key)
		}
	}
}

// eachFile visits the regular files below a directory. It skips those that disappear meanwhile.
func eachFile(dir string, visit func(path string, contents []byte)) error {
	return filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.Type().IsRegular() {
			var contents []byte
			if contents, err = os.ReadFile(path); err == nil {
				visit(path, contents)
			}
		}
		if errors.Is(err, fs.ErrNotExist) && path != dir {
			return nil
		}
		return err
	})
}

// markersIn maps each marker found below a directory to a file that contains it.
func markersIn(dir string) (map[string]string, error) {
	found := map[string]string{}
	err := eachFile(dir, func(path string, contents []byte) {
		for _, marker := range markers {
			if bytes.Contains(contents, []byte(marker)) {
				found[marker] = path
			}
		}
	})
	return found, err
}

// digest identifies the names and contents of all files below a directory.
func digest(t testing.TB, dir string) string {
	t.Helper()
	hash := crc32.NewIEEE()
	must(t, eachFile(dir, func(path string, contents []byte) {
		fmt.Fprintln(hash, path, len(contents))
		hash.Write(contents)
	}))
	return fmt.Sprintf("%x", hash.Sum(nil))
}

// refuses checks that a server fails without ever serving, and that its log contains the given
// text.
func refuses(t testing.TB, bin harness.Binary, dir, text string) {
	t.Helper()
	s, err := harness.Spawn(bin, harness.Options{WorkDir: t.TempDir(), DataDir: dir})
	must(t, err)
	defer s.Kill()
	_ = s.WaitExit(limit)
	log := read(t, s.LogPath)
	if s.Running() || s.ExitError() == nil || !strings.Contains(log, text) || strings.Contains(log, "ready to serve") {
		t.Errorf("%s %v: expected a refusal with %q:\n%s", bin.Label, bin.Prefix, text, s.LogTail(8))
	}
}

// command runs another program, and returns all its output.
func command(t testing.TB, path string, args ...string) (string, error) {
	out, err := exec.CommandContext(harness.Context(t, limit), path, args...).CombinedOutput()
	return string(out), err
}
