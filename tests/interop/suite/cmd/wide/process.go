package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"mainstay.dev/tests/interop/starter"
	"mainstay.dev/tests/interop/suite/harness"
)

// A run is one group, for one side at one size.
type run struct {
	group       string
	ours, large bool
	dir         string
	ctx         context.Context
	// flushing is the time that the current row has spent in flush.
	flushing time.Duration
	// perfFile is set while a row is profiled.
	perfFile string

	mu       sync.Mutex
	procs    []*proc
	cleanups []func()
}

// A proc is a server or a command. The rows count it unless it is aside.
type proc struct {
	*starter.Process
	aside bool
}

// newRun makes a directory in which the programs of one side have upstream's names.
func newRun(group string, ours, large bool) *run {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Minute)
	r := &run{group: group, ours: ours, large: large, dir: must(os.MkdirTemp("", "wide")), ctx: ctx, cleanups: []func(){cancel}}
	// A call without the context would wait for ever at a server that accepts connections and does not answer.
	context.AfterFunc(ctx, r.kill)
	for _, name := range []string{"etcd", "etcdctl", "etcdutl", "kube-apiserver", "mainstay", "kubectl"} {
		target := filepath.Join(*kubeDir, name)
		if name == "mainstay" || ours && name != "kubectl" {
			target = *mainstay
		} else if strings.HasPrefix(name, "etcd") {
			target = must(harness.Ctl(name, "3.7"))
		}
		check(os.Symlink(target, r.path(name)))
	}
	return r
}

// Cleanup adds work for the end of the run.
func (r *run) Cleanup(work func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.cleanups = append(r.cleanups, work)
}

func (r *run) close() {
	for _, cleanup := range r.cleanups {
		cleanup()
	}
	r.kill()
	os.RemoveAll(r.dir)
}

func (r *run) kill() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, p := range r.procs {
		p.stop(syscall.SIGKILL)
	}
}

func (r *run) address() string { return fmt.Sprint("127.0.0.1:", must(starter.KeepPort(r))) }

func (r *run) path(name string) string { return filepath.Join(r.dir, name) }

func (r *run) remove(names ...string) {
	for _, name := range names {
		check(os.RemoveAll(r.path(name)))
	}
}

func (r *run) write(name, text string) { check(os.WriteFile(r.path(name), []byte(text), 0o600)) }

// spawn starts a line of words. A last word ">FILE" receives the standard output.
func (r *run) spawn(line string) *proc {
	check(r.ctx.Err())
	words := strings.Fields(line)
	if _, err := os.Lstat(r.path(words[0])); err == nil {
		words[0] = r.path(words[0])
	}
	log := must(os.CreateTemp(r.dir, "log"))
	defer log.Close()
	stdout := log
	if name, ok := strings.CutPrefix(words[len(words)-1], ">"); ok {
		stdout, words = must(os.Create(r.path(name))), words[:len(words)-1]
		defer stdout.Close()
	}
	if r.perfFile != "" {
		words = slices.Concat([]string{"perf", "record", "-q", "-F", "2000", "-o", r.perfFile + ".started.data", "--"}, words)
	}
	cmd := exec.Command(words[0], words[1:]...)
	cmd.Dir, cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = r.dir, stdout, log, &syscall.SysProcAttr{Setpgid: true}
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + r.dir, "TMPDIR=" + r.dir, "MAINSTAY_CONTROLLERS=false"}
	p := &proc{Process: must(starter.Start(cmd, starter.Options{}))}
	p.LogPath = log.Name()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.procs = append(r.procs, p)
	return p
}

// sh runs a command to its end, and returns what it has printed.
func (r *run) sh(line string) string { return r.spawn(line).finish() }

func (p *proc) finish() string {
	check(p.WaitExit(10 * time.Minute))
	// With the exit code 3, these two have done all their work, and have found the cluster unhealthy.
	last := p.Cmd.Args[len(p.Cmd.Args)-1]
	if code := p.Cmd.ProcessState.ExitCode(); code != 0 && (code != 3 || last != "status" && last != "doctor") {
		panic(fmt.Sprintf("exit code %d: %s", code, p.LogTail(5)))
	}
	return p.Log()
}

// either runs Mainstay's command, or the commands of the baseline.
func (r *run) either(ours string, baseline ...string) {
	if r.ours {
		baseline = []string{ours}
	}
	for _, line := range baseline {
		r.sh(line)
	}
}

// stop signals the whole process group, because the program may run below perf.
func (p *proc) stop(signal syscall.Signal) {
	if p.Running() {
		_ = syscall.Kill(-p.Pid(), signal)
		check(p.WaitExit(10 * time.Minute))
	}
}
