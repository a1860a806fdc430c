package recipes

import (
	"bufio"
	"errors"
	"os"
	"os/exec"
	"sync"
	"syscall"
)

var errEnded = errors.New("etcdctl ended before it had anything")

// process is a running etcdctl.
type process struct {
	cmd *exec.Cmd
	// lines receives the lines of the output, and is closed at the end.
	lines chan string
	// end waits for the process to exit. It may be called only once.
	end func() error
}

// start runs etcdctl. The process ends with the test at the latest.
func (w *world) start(k kind, args ...string) *process {
	w.t.Helper()
	cmd := exec.CommandContext(w.ctx, w.ctl[k], append([]string{"--endpoints=" + w.addr}, args...)...)
	cmd.Env = []string{"PATH=" + os.Getenv("PATH")}
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	out, err := cmd.StdoutPipe()
	w.check(err)
	w.check(cmd.Start())
	// The buffer is larger than the output in any test, so that the process never blocks.
	p := &process{cmd: cmd, lines: make(chan string, 100)}
	read := make(chan struct{})
	go func() {
		defer close(read)
		defer close(p.lines)
		for scanner := bufio.NewScanner(out); scanner.Scan(); {
			p.lines <- scanner.Text()
		}
	}()
	p.end = sync.OnceValue(func() error {
		<-read
		return cmd.Wait()
	})
	w.t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = p.end()
	})
	return p
}

// interrupt sends SIGINT to the process and waits until it exits.
func (p *process) interrupt() error {
	if err := p.cmd.Process.Signal(os.Interrupt); err != nil {
		return err
	}
	// After an interrupt, the exit code is not zero.
	_ = p.end()
	return nil
}

// kill terminates the process without giving it time to delete its keys.
func (p *process) kill() error {
	if err := p.cmd.Process.Kill(); err != nil {
		return err
	}
	_ = p.end()
	return nil
}
