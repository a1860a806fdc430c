package harness

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
)

// insideEnv is the environment variable with the name of the test that runs in its own namespaces.
const insideEnv = "HARNESS_INSIDE"

// Inside runs the whole test again in a process with its own network and mount namespaces, and
// returns true in that process. There, all ports of the loopback interface are free, and mounts do
// not affect the rest of the system. In the original process it returns false, and the test must
// return. If the user may not create namespaces, the test is skipped, or fails if CI is set.
func Inside(t *testing.T) bool {
	t.Helper()
	if os.Getenv(insideEnv) == t.Name() {
		if out, err := exec.Command("ip", "link", "set", "lo", "up").CombinedOutput(); err != nil {
			t.Fatalf("ip: %v: %s", err, out)
		}
		if err := syscall.Mount("none", "/", "", syscall.MS_REC|syscall.MS_PRIVATE, ""); err != nil {
			t.Fatal(err)
		}
		// The manual's members listen on these ports, which the system would also give to outgoing connections. Some
		// containers forbid the change; the tests then keep that small risk.
		_ = os.WriteFile("/proc/sys/net/ipv4/ip_local_reserved_ports", []byte("42379-42380,52379-52380"), 0o644)
		return true
	}
	if _, err := exec.LookPath("ip"); err != nil {
		Missing(t, err.Error())
	}
	exe, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(exe, "-test.run=^"+t.Name()+"$", "-test.v", "-test.timeout="+flag.Lookup("test.timeout").Value.String())
	cmd.Env = append(os.Environ(), insideEnv+"="+t.Name())
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWNS, Pdeathsig: syscall.SIGKILL}
	if os.Geteuid() != 0 {
		cmd.SysProcAttr.Cloneflags |= syscall.CLONE_NEWUSER
		cmd.SysProcAttr.UidMappings = []syscall.SysProcIDMap{{HostID: os.Geteuid(), Size: 1}}
		cmd.SysProcAttr.GidMappings = []syscall.SysProcIDMap{{HostID: os.Getegid(), Size: 1}}
	}
	var out strings.Builder
	cmd.Stdout, cmd.Stderr = &out, &out
	err = cmd.Run()
	switch {
	case cmd.ProcessState == nil:
		Missing(t, fmt.Sprintf("no namespaces: %v", err))
	case err != nil:
		t.Fatalf("%v\n%s", err, out.String())
	case strings.Contains(out.String(), "--- SKIP"):
		t.Skip(out.String())
	default:
		t.Log(out.String())
	}
	return false
}
