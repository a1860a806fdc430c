package harness

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"testing"
)

// WithMemoryLimit returns the words that, in front of a command line, run it in a new cgroup with
// this limit. A server derives its budgets from the limit, and the kernel kills it beyond. Where no
// cgroup can be made, the server is only told the limit, so the test must check its peak memory.
//
// Call it before the test's first TempDir, which it moves to a disk: files in a tmpfs would count
// against the limit.
func WithMemoryLimit(t testing.TB, mib int) []string {
	t.Helper()
	t.Setenv("TMPDIR", "/var/tmp")
	group, err := newCgroup(t, mib)
	if err != nil {
		t.Logf("without a cgroup, only the peak memory is checked: %v", err)
		return []string{"env", fmt.Sprint("MAINSTAY_MEMORY_LIMIT_MIB=", mib)}
	}
	return []string{"sh", "-c", `echo $$ >"$0/cgroup.procs" && exec "$@"`, group}
}

// newCgroup makes a cgroup below that of this process, and removes it after the test.
func newCgroup(t testing.TB, mib int) (string, error) {
	groups, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return "", err
	}
	root, file := "/sys/fs/cgroup/memory", "memory.limit_in_bytes"
	own := regexp.MustCompile(`(?m)^\d+:memory:(.*)$`).FindSubmatch(groups)
	if own == nil {
		root, file = "/sys/fs/cgroup", "memory.max"
		own = regexp.MustCompile(`(?m)^0::(.*)$`).FindSubmatch(groups)
	}
	if own == nil {
		return "", errors.New("this process is in no cgroup for memory")
	}
	group, err := os.MkdirTemp(filepath.Join(root, string(own[1])), "mainstay-test-")
	if err != nil {
		return "", err
	}
	// This runs after the server was killed.
	t.Cleanup(func() { _ = os.Remove(group) })
	// In a real cgroup, the kernel has made this file.
	limit, err := os.OpenFile(filepath.Join(group, file), os.O_WRONLY, 0)
	if err != nil {
		return "", err
	}
	defer limit.Close()
	_, err = fmt.Fprint(limit, mib<<20)
	return group, err
}
