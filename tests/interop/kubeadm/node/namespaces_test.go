package node

import (
	"errors"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
)

func TestIsolationIsProved(t *testing.T) {
	if !Inside(t) {
		return
	}
	outside := os.Getenv(outsideEnv)
	must(t, proveIsolation(outside))
	refused := func(outside, why string) {
		t.Helper()
		if err := proveIsolation(outside); err == nil || !strings.Contains(err.Error(), why) {
			t.Errorf("expected %q, got %v", why, err)
		}
	}
	refused("", "not the test's own")
	own, err := ownNamespaces()
	must(t, err)
	for _, shared := range own {
		refused(outside+" "+shared, shared)
	}
	ip := func(line string) { must(t, exec.Command("ip", strings.Fields(line)...).Run()) }
	ip("link set lo up")
	for _, family := range []string{"-4", "-6"} {
		ip(family + " route add default dev lo")
		refused(outside, "default route")
		ip(family + " route delete default dev lo")
	}
	must(t, proveIsolation(outside))
	ip("link add name other up type bridge")
	refused(outside, "link other")
}

func TestTheMachineIsReadOnly(t *testing.T) {
	if !Inside(t) {
		return
	}
	isolate(t)
	const write = 2
	for _, path := range []string{"/", "/usr", ".", "/proc/sys/vm/swappiness", "/sys/module", "/sys/fs/cgroup"} {
		if err := syscall.Access(path, write); !errors.Is(err, syscall.EROFS) {
			t.Errorf("%s: %v", path, err)
		}
	}
	must(t, syscall.Access("/var/lib", write))
}
