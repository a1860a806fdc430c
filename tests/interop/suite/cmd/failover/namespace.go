package main

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"syscall"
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

// process is a child process that is killed when this program exits.
type process struct {
	*exec.Cmd
	ended chan struct{}
}

// spawn starts a command on a dedicated thread, after prepare has run there. The child inherits that
// thread's seccomp filter, and is killed when the thread ends.
func spawn(cmd *exec.Cmd, prepare func() error) (*process, error) {
	if cmd.SysProcAttr == nil {
		cmd.SysProcAttr = &syscall.SysProcAttr{}
	}
	cmd.SysProcAttr.Pdeathsig = syscall.SIGKILL
	p, started := &process{cmd, make(chan struct{})}, make(chan error)
	go func() {
		defer close(p.ended)
		// The thread is never unlocked, so that it is not reused.
		runtime.LockOSThread()
		var err error
		if prepare != nil {
			err = prepare()
		}
		if err == nil {
			err = cmd.Start()
		}
		if started <- err; err == nil {
			_ = cmd.Wait()
		}
	}()
	if err := <-started; err != nil {
		return nil, err
	}
	return p, nil
}

func (p *process) running() bool {
	select {
	case <-p.ended:
		return false
	default:
		return true
	}
}

func (p *process) kill() {
	_ = p.Process.Kill()
	<-p.ended
}

// logged starts a program whose output is appended to a file.
func logged(log string, command []string, prepare func() error) (*process, error) {
	file, err := os.OpenFile(log, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return nil, err
	}
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Stdout, cmd.Stderr = file, file
	// Variables such as ETCD_NAME would change the default flags.
	cmd.Env = []string{"PATH=" + os.Getenv("PATH")}
	p, err := spawn(cmd, prepare)
	return p, errors.Join(err, file.Close())
}

// tail returns the end of a log.
func tail(log string) string {
	text, _ := os.ReadFile(log)
	return string(text[max(0, len(text)-1500):])
}
