// Package starter starts, watches and stops the processes of tests and benchmarks.
//
// A [Process] has a log, is polled until it is ready, and ends when this program does. Tests use [Run].
// A [Member] has reserved ports, and the flags that every member needs.
// The package is a module without dependencies, so that all other modules can use it.
// tests/starter does the same in Rust.
package starter

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"
)

const (
	// logLines is the number of lines of the log that are shown after a failure.
	logLines = 60
	// panicBytes is the maximum length of the report of a panic.
	panicBytes = 4096
)

// Options define how a process is started.
type Options struct {
	// Log is the file to which standard output and standard error are appended. If it is empty, they
	// stay as the command has them.
	Log string
	// Prepare runs before the start, on the thread from which the process inherits its seccomp filter. That thread ends
	// with the process, so a program that uses Prepare must not set Pdeathsig for other children itself.
	Prepare func() error
	// OnExit runs when the process has exited, before any caller learns of that.
	OnExit func(*Process)
	// IsTimed makes [Process.Await] notice readiness within a hundredth of the time that it has waited.
	IsTimed bool
}

// Process is a process, which may have exited.
type Process struct {
	// Cmd has been started. Its ProcessState may be read after the process has exited.
	Cmd *exec.Cmd
	// LogPath is the file with the process's standard output and error.
	LogPath string

	// logStart is the length that the file had before the start.
	logStart int64
	isTimed  bool
	exited   chan struct{}
	exitErr  error
}

// Start starts a command. The process is killed when this program ends, for whatever reason.
func Start(cmd *exec.Cmd, opts Options) (*Process, error) {
	p := &Process{Cmd: cmd, LogPath: opts.Log, isTimed: opts.IsTimed, exited: make(chan struct{})}
	if opts.Log != "" {
		log, err := os.OpenFile(opts.Log, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
		if err != nil {
			return nil, err
		}
		defer log.Close()
		if p.logStart, err = log.Seek(0, io.SeekEnd); err != nil {
			return nil, err
		}
		cmd.Stdout, cmd.Stderr = log, log
	}
	if cmd.SysProcAttr == nil {
		cmd.SysProcAttr = &syscall.SysProcAttr{}
	}
	cmd.SysProcAttr.Pdeathsig = syscall.SIGKILL
	started := make(chan error)
	go p.supervise(opts, started)
	if err := <-started; err != nil {
		return nil, fmt.Errorf("start %s: %w", cmd.Path, err)
	}
	return p, nil
}

// supervise starts the process and waits for it on one thread, because the kernel sends Pdeathsig when the
// starting thread ends.
func (p *Process) supervise(opts Options, started chan<- error) {
	runtime.LockOSThread()
	var err error
	if opts.Prepare != nil {
		// The thread stays locked, so that no other goroutine gets what Prepare has done to it.
		err = opts.Prepare()
	} else {
		// Go ends a thread that stays locked, which would kill what other goroutines have started on it before.
		defer runtime.UnlockOSThread()
	}
	if err == nil {
		err = p.Cmd.Start()
	}
	if started <- err; err != nil {
		return
	}
	p.exitErr = p.Cmd.Wait()
	if opts.OnExit != nil {
		opts.OnExit(p)
	}
	close(p.exited)
}

// Run starts a command for a test. At the end of the test the process is killed. The test fails if the program
// has panicked, and a test that has failed prints the end of the log.
func Run(t testing.TB, cmd *exec.Cmd) *Process {
	t.Helper()
	p, err := Start(cmd, Options{Log: filepath.Join(t.TempDir(), "log")})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		p.Kill()
		if report := p.Panic(); report != "" {
			t.Errorf("%s has%s", cmd.Path, report)
		}
		if t.Failed() {
			t.Log(p.Report())
		}
	})
	return p
}

// Pid returns the process id.
func (p *Process) Pid() int { return p.Cmd.Process.Pid }

// Running reports whether the process is still running.
func (p *Process) Running() bool {
	select {
	case <-p.exited:
		return false
	default:
		return true
	}
}

// ExitError returns the exit status of the process as an error, or nil while it runs.
func (p *Process) ExitError() error {
	if p.Running() {
		return nil
	}
	return p.exitErr
}

// Signal sends a signal. It fails if the process has exited.
func (p *Process) Signal(signal syscall.Signal) error { return p.Cmd.Process.Signal(signal) }

// Pause stops the process temporarily, like a machine that hangs.
// It waits until the process has stopped: on a busy machine, threads go on for a while after the signal.
func (p *Process) Pause() error {
	if err := p.Signal(syscall.SIGSTOP); err != nil {
		return err
	}
	for end := time.Now().Add(pauseTimeout); p.hasRunningThread(); time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			return fmt.Errorf("the process has not stopped after %v", pauseTimeout)
		}
	}
	return nil
}

const pauseTimeout = 30 * time.Second

// hasRunningThread leaves out threads that wait for a disk, which some tests make hang.
func (p *Process) hasRunningThread() bool {
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/status", p.Cmd.Process.Pid))
	for _, path := range threads {
		// A thread that has ended has no file.
		status, _ := os.ReadFile(path)
		if bytes.Contains(status, []byte("\nState:\tR")) || bytes.Contains(status, []byte("\nState:\tS")) {
			return true
		}
	}
	return false
}

// Resume continues the process after [Process.Pause].
func (p *Process) Resume() error { return p.Signal(syscall.SIGCONT) }

// End sends a signal, unless the process has exited, and waits for it to exit.
func (p *Process) End(signal syscall.Signal) {
	_ = p.Signal(signal)
	<-p.exited
}

// Kill sends SIGKILL and waits for the process to exit.
func (p *Process) Kill() { p.End(syscall.SIGKILL) }

// Stop sends SIGTERM and waits for the process to exit. After the timeout it kills the process, and returns an
// error.
func (p *Process) Stop(timeout time.Duration) error {
	_ = p.Signal(syscall.SIGTERM)
	defer p.Kill()
	return p.WaitExit(timeout)
}

// WaitExit waits until the process exits by itself.
func (p *Process) WaitExit(timeout time.Duration) error {
	select {
	case <-p.exited:
		return nil
	case <-time.After(timeout):
		return fmt.Errorf("the process still runs after %s\n%s", timeout, p.Report())
	}
}

// Log returns what the file of the log has got since the start.
func (p *Process) Log() string {
	// The file is gone if the test has removed its directory.
	log, _ := os.ReadFile(p.LogPath)
	return string(log[min(p.logStart, int64(len(log))):])
}

// LogTail returns the last n lines of the log.
func (p *Process) LogTail(n int) string {
	lines := strings.Split(strings.TrimRight(p.Log(), "\n"), "\n")
	return strings.Join(lines[max(0, len(lines)-n):], "\n")
}

// Report returns the end of the log under a heading. It leaves out the arguments, because tests search errors for them.
func (p *Process) Report() string {
	return fmt.Sprintf("log of %s:\n%s", filepath.Base(p.Cmd.Path), p.LogTail(logLines))
}

// Panic returns the report of the first Rust panic in the log, or "" if there is none.
func (p *Process) Panic() string {
	log := p.Log()
	at := strings.Index(log, " panicked at ")
	if at < 0 {
		return ""
	}
	return log[at:min(len(log), at+panicBytes)]
}
