package packages

import (
	"context"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// ownCgroups creates an empty cgroup below the test's own cgroup in each hierarchy, and returns their
// directories. They are removed at the end of the test, with the groups that were made in them.
func ownCgroups(t *testing.T) (groups []string) {
	t.Helper()
	const root = "/sys/fs/cgroup"
	lines, err := os.ReadFile("/proc/self/cgroup")
	check(t, err)
	for line := range strings.Lines(string(lines)) {
		// The fields are the hierarchy id, the controllers, and the path in the hierarchy.
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3)
		name := strings.TrimPrefix(fields[1], "name=")
		if name == "" && !exists(root+"/cgroup.controllers") {
			name = "unified"
		}
		parent := filepath.Join(root, name, fields[2])
		// Processes cannot join a new, unconfigured cpuset, and systemd does not use that hierarchy.
		if name == "cpuset" || !exists(parent) {
			continue
		}
		group, err := os.MkdirTemp(parent, "mainstay-test")
		check(t, err)
		t.Cleanup(func() {
			ctx, cancel := context.WithTimeout(context.Background(), limit)
			defer cancel()
			// A group is busy until its last process has exited.
			insist(ctx, t, func() error { return removeCgroup(group) })
		})
		check(t, os.Chmod(group, 0o755))
		groups = append(groups, group)
	}
	return groups
}

// removeCgroup removes the directories from the bottom up. The kernel removes the files in them.
func removeCgroup(group string) error {
	var dirs []string
	err := filepath.WalkDir(group, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.IsDir() {
			dirs = append(dirs, path)
		}
		return err
	})
	for _, dir := range slices.Backward(dirs) {
		if err == nil {
			err = os.Remove(dir)
		}
	}
	return err
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
