package costly

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"mainstay.dev/tests/interop/suite/harness"
)

// inCgroup returns a place in a new cgroup below the test's own, with a memory limit. A member derives
// its budgets from that limit, and the kernel kills it beyond.
func inCgroup(t *testing.T, mib int) (harness.Place, error) {
	t.Helper()
	lines, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return harness.Place{}, err
	}
	var parent, limitFile string
	for line := range strings.Lines(string(lines)) {
		// The fields are the hierarchy id, the controllers, and the path in the hierarchy.
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3)
		if fields[1] == "memory" {
			parent, limitFile = filepath.Join("/sys/fs/cgroup/memory", fields[2]), "memory.limit_in_bytes"
			break
		} else if fields[1] == "" {
			parent, limitFile = filepath.Join("/sys/fs/cgroup", fields[2]), "memory.max"
		}
	}
	group, err := os.MkdirTemp(parent, "mainstay-test")
	if err == nil {
		// This runs after the member was killed.
		t.Cleanup(func() { _ = os.Remove(group) })
		err = os.WriteFile(filepath.Join(group, limitFile), []byte(strconv.Itoa(mib<<20)), 0o644)
	}
	if err != nil {
		return harness.Place{}, err
	}
	script := fmt.Sprintf(`echo $$ > '%s/cgroup.procs' && exec "$@"`, group)
	return harness.Place{Command: []string{"sh", "-c", script, "sh"}}, nil
}
