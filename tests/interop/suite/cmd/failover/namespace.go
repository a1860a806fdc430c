package main

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"strings"
	"syscall"

	"mainstay.dev/tests/interop/starter"
)

// outerEnv names the network namespace in which the command was started.
const outerEnv = "FAILOVER_OUTER_NAMESPACE"

// enterNamespace runs this program again in a new network namespace, and returns true there.
func enterNamespace() (inside bool, err error) {
	own, err := os.Readlink("/proc/self/ns/net")
	if err != nil {
		return false, err
	}
	if outer := os.Getenv(outerEnv); outer != "" {
		// Check that the namespace really is new. The variable alone does not prove it, and the
		// machine's own network must never be changed.
		interfaces, err := net.Interfaces()
		if err != nil {
			return false, err
		}
		for _, i := range interfaces {
			if own == outer || i.Flags&net.FlagUp != 0 {
				return false, fmt.Errorf("%s is set, but this network namespace is not new", outerEnv)
			}
		}
		return true, ip(nil, "link set lo up")
	}
	exe, err := os.Executable()
	if err != nil {
		return false, err
	}
	cmd := exec.Command(exe, os.Args[1:]...)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	cmd.Env = append(os.Environ(), outerEnv+"="+own)
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET, Pdeathsig: syscall.SIGKILL}
	if os.Geteuid() != 0 {
		cmd.SysProcAttr.Cloneflags |= syscall.CLONE_NEWUSER
		cmd.SysProcAttr.UidMappings = []syscall.SysProcIDMap{{HostID: os.Geteuid(), Size: 1}}
		cmd.SysProcAttr.GidMappings = []syscall.SysProcIDMap{{HostID: os.Getegid(), Size: 1}}
	}
	return false, cmd.Run()
}

// ip runs commands of iproute2. `enter` is prepended to the command line.
func ip(enter []string, lines ...string) error {
	command := append(append([]string{}, enter...), "ip", "-batch", "-")
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Stdin = strings.NewReader(strings.Join(lines, "\n") + "\n")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("ip %q: %w: %s", lines, err, out)
	}
	return nil
}

// logged starts a program whose output is appended to a file, after prepare has run on its thread.
func logged(log string, command []string, prepare func() error) (*starter.Process, error) {
	cmd := exec.Command(command[0], command[1:]...)
	// Variables such as ETCD_NAME would change the default flags.
	cmd.Env = []string{"PATH=" + os.Getenv("PATH")}
	return starter.Start(cmd, starter.Options{Log: log, Prepare: prepare})
}
