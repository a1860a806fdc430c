package node

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// room is the directory for the node's own files. It is in memory, and disappears with the namespaces.
const room = "/run/node"

// kernelSettings has the values that the kubelet would set for the whole machine if it did not find them
// already set.
var kernelSettings = map[string]string{
	"vm/overcommit_memory": "1", "vm/panic_on_oom": "0", "kernel/panic": "10", "kernel/panic_on_oops": "1",
	"kernel/keys/root_maxkeys": "1000000", "kernel/keys/root_maxbytes": "25000000",
}

// isolate fails the test unless it runs in dedicated namespaces. Then it makes the machine read-only, and mounts
// in-memory file systems where Kubernetes writes.
func isolate(t *testing.T) {
	t.Helper()
	must(t, proveIsolation(os.Getenv(outsideEnv)))
	mount := func(from, to, kind string, flags uintptr, options string) {
		t.Helper()
		if err := unix.Mount(from, to, kind, flags, options); err != nil {
			t.Fatalf("mount %s at %s: %v", from, to, err)
		}
	}
	// This changes the mounts of this namespace, and not their file systems.
	readOnly := func(path string) {
		t.Helper()
		must(t, unix.MountSetattr(unix.AT_FDCWD, path, unix.AT_RECURSIVE, &unix.MountAttr{Attr_set: unix.MOUNT_ATTR_RDONLY}))
	}
	mount("none", "/", "", unix.MS_REC|unix.MS_PRIVATE, "")
	mounts, err := os.ReadFile("/proc/self/mounts")
	must(t, err)
	var groups [][]string
	for line := range strings.Lines(string(mounts)) {
		if fields := strings.Fields(line); strings.HasPrefix(fields[2], "cgroup") && strings.HasPrefix(fields[1], "/sys/fs/cgroup") {
			groups = append(groups, fields)
		}
	}
	// sysfs and the cgroups must be remounted to reflect the new namespaces.
	must(t, unix.Unmount("/sys", unix.MNT_DETACH))
	mount("sysfs", "/sys", "sysfs", 0, "")
	mount("tmpfs", "/sys/fs/cgroup", "tmpfs", 0, "")
	for _, group := range groups {
		must(t, os.MkdirAll(group[1], 0o755))
		// The list begins with generic mount options, which the cgroup file system does not accept.
		controllers := slices.DeleteFunc(strings.Split(group[3], ","), func(option string) bool {
			return slices.Contains([]string{"rw", "ro", "nosuid", "nodev", "noexec"}, option) || strings.HasSuffix(option, "atime")
		})
		mount(group[0], group[1], group[2], 0, strings.Join(controllers, ","))
	}
	readOnly("/")
	mount("proc", "/proc", "proc", 0, "")
	// Network sysctls are private to the network namespace.
	mount("/proc/sys", "/proc/sys", "", unix.MS_BIND, "")
	mount("/proc/sys/net", "/proc/sys/net", "", unix.MS_BIND, "")
	must(t, unix.MountSetattr(unix.AT_FDCWD, "/proc/sys", 0, &unix.MountAttr{Attr_set: unix.MOUNT_ATTR_RDONLY}))

	for _, dir := range []string{"/run", "/var/lib", "/var/log"} {
		mount("tmpfs", dir, "tmpfs", 0, "mode=755")
	}
	for _, dir := range []string{"/etc", "/usr/libexec", "/tmp"} {
		changes, work := filepath.Join(room, "changes", dir), filepath.Join(room, "work", dir)
		must(t, os.MkdirAll(changes, 0o755))
		must(t, os.MkdirAll(work, 0o755))
		// The overlay takes its permissions from its upper directory.
		info, err := os.Stat(dir)
		must(t, err)
		must(t, os.Chmod(changes, info.Mode()))
		mount("overlay", dir, "overlay", 0, fmt.Sprintf("lowerdir=%s,upperdir=%s,workdir=%s", dir, changes, work))
	}
	for name, value := range kernelSettings {
		file := filepath.Join(room, "settings", name)
		write(t, file, value+"\n")
		mount(file, "/proc/sys/"+name, "", unix.MS_BIND, "")
	}
	// Containers need shared mount propagation. This is safe, because no mount has a peer outside the
	// namespace any more.
	mount("none", "/", "", unix.MS_REC|unix.MS_SHARED, "")
	must(t, os.Mkdir(room+"/tmp", 0o777))
	t.Setenv("TMPDIR", room+"/tmp")
}

// write replaces a file or a link, and makes its directory.
func write(t *testing.T, path, text string) {
	t.Helper()
	must(t, os.MkdirAll(filepath.Dir(path), 0o755))
	must(t, os.RemoveAll(path))
	must(t, os.WriteFile(path, []byte(text), 0o755))
}
