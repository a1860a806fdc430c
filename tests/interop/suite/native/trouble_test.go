package native

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"mainstay.dev/tests/interop/suite/harness"
)

// TestFullQuota fills a member until it refuses writes. Each command must report that, and the
// suggested commands must solve the problem.
func TestFullQuota(t *testing.T) {
	ours := harness.MustTarget(t)
	harness.EachServer(t, func(t *testing.T, bin harness.Binary) {
		s := harness.Start(t, bin, harness.Options{Args: []string{"--quota-backend-bytes=8388608"}})
		c := tool{ours.Path, s.Addr}
		large := strings.Repeat("large value ", 90_000)
		var stderr string
		for code, puts := 0, 0; code == 0; puts++ {
			if puts == 40 {
				t.Fatal("40 MB fit into 8")
			}
			_, stderr, code = c.run(t, large, "put", "k", "-")
		}
		if !strings.Contains(stderr, " compact`") {
			t.Error(stderr)
		}
		if out, _, code := c.run(t, "", "health"); code != 3 || !strings.Contains(out, "NOSPACE") {
			t.Errorf("%d %s", code, out)
		}
		if out, _, code := c.run(t, "", "status"); code != 3 || !strings.HasPrefix(out, "read-only") {
			t.Errorf("%d %s", code, out)
		}
		if out, stderr, code := c.run(t, "", "compact", "--yes"); code != 0 {
			t.Fatalf("%d %s%s", code, out, stderr)
		}
		if _, stderr, code := c.run(t, "", "put", "k", "v"); code != 0 {
			t.Error(stderr)
		}
		if out, _, code := c.run(t, "", "health"); code != 0 {
			t.Error(out)
		}
	})
}

// TestBenchWithLimits runs a benchmark with one endpoint down, and with more concurrent requests than
// the server allows.
func TestBenchWithLimits(t *testing.T) {
	ours := harness.MustTarget(t)
	harness.EachServer(t, func(t *testing.T, bin harness.Binary) {
		s := harness.Start(t, bin, harness.Options{Args: []string{"--max-concurrent-streams=2"}})
		c := tool{ours.Path, "127.0.0.1:1," + s.Addr}
		out, stderr, code := c.run(t, "", "bench", "put", "--requests", "200", "--clients", "2", "-o", "json")
		if code != 0 || !strings.Contains(out, `"requests": 200`) || !strings.Contains(stderr, "127.0.0.1:1 is left out") {
			t.Error(code, out, stderr)
		}
	})
}

// TestInterruptedBench interrupts a benchmark, which must delete its keys.
func TestInterruptedBench(t *testing.T) {
	each(t, func(t *testing.T, c tool) {
		cmd := exec.CommandContext(harness.Context(t, time.Minute), c.path, "--endpoints", c.endpoint, "bench", "put", "--requests", "100000000")
		var stderr strings.Builder
		cmd.Stderr = &stderr
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		count := func() string {
			out, _, _ := c.run(t, "", "get", "--prefix", "mainstay-bench/", "--count")
			return strings.TrimSpace(out)
		}
		for count() == "0" {
			if t.Context().Err() != nil {
				t.Fatal("it writes nothing")
			}
		}
		if err := cmd.Process.Signal(os.Interrupt); err != nil {
			t.Fatal(err)
		}
		if err := cmd.Wait(); err == nil || !strings.Contains(stderr.String(), "the keys of this run were removed") {
			t.Errorf("%v %s", err, stderr.String())
		}
		if left := count(); left != "0" {
			t.Errorf("%s keys are left", left)
		}
	})
}

// TestFormsOfKeys imports the output of other commands, and files in the various forms that text
// editors produce.
func TestFormsOfKeys(t *testing.T) {
	each(t, func(t *testing.T, c tool) {
		c.run(t, "", "put", "a", "1")
		ours, _, _ := c.run(t, "", "get", "--prefix", "a", "-o", "json")
		theirs, _, _ := c.run(t, "", "etcdctl", "get", "--prefix", "a", "-w", "json")
		c.run(t, "", "del", "a", "--yes")
		for _, text := range []string{ours, theirs, "\ufeff{\"key\":\"a\",\"value\":\"1\"}\r\n"} {
			if out, stderr, code := c.run(t, text, "kv", "import", "-"); code != 0 || !strings.Contains(out, "1 key written") {
				t.Errorf("%q: %d %s%s", text, code, out, stderr)
			}
			if out, _, code := c.run(t, "", "del", "a", "--yes"); code != 0 {
				t.Errorf("%q: %s", text, out)
			}
		}
		twice := `{"key":"a","value":"1"}` + "\n" + `{"key":"a","value":"2"}`
		if _, stderr, code := c.run(t, twice, "kv", "import", "-"); code != 1 || !strings.Contains(stderr, "appears twice") {
			t.Errorf("%d %s", code, stderr)
		}
	})
}

// TestSnapshotPlaces writes a snapshot to a pipe, writes one through a link, and appends one to a
// file.
func TestSnapshotPlaces(t *testing.T) {
	const sector, checksum = 512, 32
	each(t, func(t *testing.T, c tool) {
		whole := func(what string, bytes int) {
			t.Helper()
			if bytes < sector || bytes%sector != checksum {
				t.Errorf("%s has %d bytes", what, bytes)
			}
		}
		out, stderr, code := c.run(t, "", "etcdctl", "snapshot", "save", "/dev/stdout")
		if code != 0 {
			t.Fatal(stderr)
		}
		whole("the pipe", len(out))
		dir := t.TempDir()
		file, link := filepath.Join(dir, "file"), filepath.Join(dir, "link")
		if err := os.Symlink("file", link); err != nil {
			t.Fatal(err)
		}
		for _, command := range []string{"save %s/link", "save /dev/stdout >%[1]s/file", "save /dev/stdout >>%[1]s/file"} {
			command = c.path + " etcdctl snapshot " + fmt.Sprintf(command, dir)
			run := exec.CommandContext(harness.Context(t, time.Minute), "sh", "-c", command)
			run.Env = append(os.Environ(), "ETCDCTL_ENDPOINTS="+c.endpoint)
			if out, err := run.CombinedOutput(); err != nil {
				t.Fatalf("%s: %v %s", command, err, out)
			}
			saved, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			if strings.Contains(command, ">>") {
				// The file contains two snapshots, so only the second half is checked.
				saved = saved[len(saved)/2:]
			}
			whole(command, len(saved))
		}
		if there, err := os.Lstat(link); err != nil || there.Mode()&os.ModeSymlink == 0 {
			t.Errorf("the link is gone: %v %v", there, err)
		}
	})
}
