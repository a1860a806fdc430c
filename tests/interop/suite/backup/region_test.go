package backup

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"mainstay.dev/tests/interop/suite/harness"
)

// TestRegion runs the commands of the page on moving to another region, and measures loss and time.
func TestRegion(t *testing.T) {
	text, err := os.ReadFile("../../../../docs/region-failover.md")
	must(t, err)
	blocks := regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(string(text), -1)
	if len(blocks) != 3 {
		t.Fatalf("the page has %d blocks of commands", len(blocks))
	}
	for name, stop := range map[string]string{"planned": blocks[1][1], "sudden": "kill -9 $(cat old.pid)"} {
		t.Run(name, func(t *testing.T) {
			if !harness.Inside(t) {
				return
			}
			startBucket(t, false)
			dir := t.TempDir()
			must(t, os.Symlink(harness.MustTarget(t).Path, filepath.Join(dir, "mainstay")))
			paste(t, dir, blocks[0][1])
			// This ends between two uploads, so a sudden loss takes some writes and leaves others.
			acknowledged := writeFor(t, 15*time.Second)
			paste(t, dir, stop)
			begun := time.Now()
			paste(t, dir, blocks[2][1])
			took := time.Since(begun)

			c, err := harness.Dial("127.0.0.1:32379")
			must(t, err)
			defer c.Close()
			found, err := c.KV.Range(harness.Context(t, time.Minute), &pb.RangeRequest{Key: []byte("n/"), RangeEnd: []byte("n0"), CountOnly: true})
			must(t, err)
			lost := acknowledged[found.Count:]
			var window time.Duration
			if len(lost) > 0 {
				window = lost[len(lost)-1].Sub(lost[0])
			}
			t.Logf("lost %d of %d writes, those of the last %v; three members after %v", len(lost), len(acknowledged), window, took)
			if found.Count == 0 || name == "planned" && len(lost) > 0 {
				t.Fail()
			}
		})
	}
}

// writeFor writes new keys of 1 KiB to the old cluster, and returns when each was acknowledged. By then
// the backup has the first.
func writeFor(t *testing.T, duration time.Duration) []time.Time {
	t.Helper()
	c, err := harness.Dial("127.0.0.1:2379")
	must(t, err)
	defer c.Close()
	var times []time.Time
	var first int64
	for begun := time.Now(); time.Since(begun) < duration; time.Sleep(20 * time.Millisecond) {
		put, err := c.KV.Put(t.Context(), &pb.PutRequest{Key: fmt.Appendf(nil, "n/%d", len(times)), Value: make([]byte, 1024)})
		must(t, err)
		times = append(times, time.Now())
		first = cmp.Or(first, put.Header.Revision)
	}
	reached(t, "s3://backups/store", first)
	return times
}

// paste runs commands in a directory that has the binary. What they leave running is killed with the test.
func paste(t *testing.T, dir, commands string) {
	t.Helper()
	log, err := os.CreateTemp(dir, "shell")
	must(t, err)
	defer log.Close()
	shell := exec.CommandContext(harness.Context(t, 2*time.Minute), "bash", "-euc", commands)
	shell.Dir, shell.Stdout, shell.Stderr = dir, log, log
	shell.Env = append(os.Environ(), "PATH="+dir+":"+os.Getenv("PATH"))
	shell.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	must(t, shell.Start())
	t.Cleanup(func() { _ = syscall.Kill(-shell.Process.Pid, syscall.SIGKILL) })
	if err := shell.Wait(); err != nil {
		out, _ := os.ReadFile(log.Name())
		t.Fatalf("%s: %v\n%s", strings.TrimSpace(commands), err, out)
	}
}
