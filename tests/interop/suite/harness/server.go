package harness

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"
)

const (
	// readyWait is the maximum time from the start until /health reports success.
	readyWait = 60 * time.Second
	// stopWait is the maximum duration of a graceful stop. A leader may need 7 s to transfer its
	// leadership.
	stopWait = 30 * time.Second
	// portTries is the maximum number of start attempts if other processes take the chosen ports.
	portTries = 20
	// advertisedPeer is the peer address that all standalone servers advertise. The member and cluster
	// ids are derived from it, so these servers have the same ids.
	advertisedPeer = "127.0.0.1:2380"
	// healthPath is used to check whether a server is ready. It ignores alarms, because a directory
	// may already contain some.
	healthPath = "/health?exclude=NOSPACE&exclude=CORRUPT"
)

// Options define how a server is started. The zero value starts a single member with a new
// directory.
type Options struct {
	// DataDir is the data directory. If it is empty, a new one is created in WorkDir.
	DataDir string
	// WorkDir is the directory for the log file and for a new data directory.
	WorkDir string
	// Args are appended to the generated flags, so they override them.
	Args []string
	// Env is added to the environment.
	Env []string
	// Metrics adds --listen-metrics-urls. Readiness is then checked there.
	Metrics bool
	// TLS enables TLS for clients and members, and requires client certificates.
	TLS *TLS
	// AsEtcd starts mainstay through a symbolic link with the name etcd.
	AsEtcd bool

	// autoTLS enables TLS between members, which create their own certificates.
	autoTLS bool
	// discovers omits --initial-cluster.
	discovers bool
	// member is set for members of a [Cluster].
	member *membership
	// restore creates the data directory before the start.
	restore Restore
	// command is put in front of the command line.
	command []string
	// login is the user of the clients from [Server.Dial].
	login Login
}

// scheme returns the prefix of client URLs.
func (o Options) scheme() string {
	if o.TLS != nil {
		return "https://"
	}
	return "http://"
}

// peerScheme returns the prefix of peer URLs.
func (o Options) peerScheme() string {
	if o.autoTLS {
		return "https://"
	}
	return o.scheme()
}

// membership defines the cluster to which a server belongs.
type membership struct {
	name string
	// initial is --initial-cluster, and state is --initial-cluster-state.
	initial, state string
}

// Server is a process, which may have exited.
type Server struct {
	// Bin is the binary of the process.
	Bin Binary
	// DataDir is the directory in --data-dir.
	DataDir string
	// Addr is the client endpoint, HOST:PORT.
	Addr string
	// MetricsAddr is the endpoint for metrics and health checks, HOST:PORT. Without Options.Metrics
	// it is the client endpoint.
	MetricsAddr string
	// PeerAddr is the peer endpoint, HOST:PORT.
	PeerAddr string
	// LogPath is the file with the process's standard output and error.
	LogPath string

	opts Options
	at   ports
	cmd  *exec.Cmd
	done chan struct{}

	mu      sync.Mutex
	exitErr error
}

// Launch starts a server and waits until it is healthy, regardless of alarms.
func Launch(ctx context.Context, bin Binary, opts Options) (*Server, error) {
	if opts.WorkDir == "" {
		return nil, errors.New("harness: WorkDir is required")
	}
	if opts.DataDir == "" {
		opts.DataDir = filepath.Join(opts.WorkDir, "data")
	}
	var err error
	for range portTries {
		var s *Server
		if s, err = launchOnce(ctx, bin, opts); err == nil {
			return s, nil
		}
		if s == nil || !s.portTaken() {
			return nil, err
		}
	}
	return nil, err
}

// Spawn starts a server without waiting, so that the caller can kill it during the start.
func Spawn(bin Binary, opts Options) (*Server, error) {
	at, err := freePorts()
	if err != nil {
		return nil, err
	}
	return spawn(bin, opts, at)
}

func launchOnce(ctx context.Context, bin Binary, opts Options) (*Server, error) {
	at, err := freePorts()
	if err != nil {
		return nil, err
	}
	return launchAt(ctx, bin, opts, at)
}

// Restart kills the server if it still runs, and starts it again with the same directory, ports and
// flags.
func (s *Server) Restart(ctx context.Context) (*Server, error) {
	s.Kill()
	return launchAt(ctx, s.Bin, s.opts, s.at)
}

// Move restarts the server with the same directory, but on new ports, because another process may
// have taken the old ones.
func (s *Server) Move(ctx context.Context) (*Server, error) {
	s.Kill()
	return Launch(ctx, s.Bin, s.opts)
}

func launchAt(ctx context.Context, bin Binary, opts Options, at ports) (*Server, error) {
	s, err := spawn(bin, opts, at)
	if err != nil {
		return nil, err
	}
	if err := s.waitReady(ctx); err != nil {
		s.Kill()
		return s, err
	}
	return s, nil
}

// spawn starts a process without waiting.
func spawn(bin Binary, opts Options, at ports) (*Server, error) {
	log, err := os.CreateTemp(opts.WorkDir, bin.Label+"-*.log")
	if err != nil {
		return nil, err
	}
	defer log.Close()
	path, args, err := commandLine(bin, opts, at)
	if err != nil {
		return nil, err
	}
	cmd := exec.Command(path, args...)
	cmd.Stdout, cmd.Stderr = log, log
	cmd.Env = append(cleanEnv(), opts.Env...)
	// Kills the server if the test process dies.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		return nil, fmt.Errorf("start %s: %w", bin.Label, err)
	}
	s := &Server{
		Bin: bin, DataDir: opts.DataDir, Addr: at.client, MetricsAddr: at.client, PeerAddr: at.peer, LogPath: log.Name(),
		opts: opts, at: at, cmd: cmd, done: make(chan struct{}),
	}
	if opts.Metrics {
		s.MetricsAddr = at.metrics
	}
	go s.reap()
	return s, nil
}

func (s *Server) reap() {
	err := s.cmd.Wait()
	// Many callers have no test at hand, and many expect the server to end. So a server's panic
	// becomes one of the test program.
	if report := panicIn(s.LogPath); report != "" && s.Bin.Label != "released" {
		panic(fmt.Sprintf("%s has%s", s.Bin.Label, report))
	}
	s.mu.Lock()
	s.exitErr = err
	s.mu.Unlock()
	close(s.done)
}

// panicIn returns the report of the first Rust panic in a log, or "" if there is none.
func panicIn(path string) string {
	// The log is gone if the test has removed its directory.
	log, _ := os.ReadFile(path)
	at := bytes.Index(log, []byte(" panicked at "))
	if at < 0 {
		return ""
	}
	return string(log[at:min(len(log), at+4096)])
}

// waitReady polls /health until it reports success, the process exits, or the timeout expires.
func (s *Server) waitReady(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, readyWait)
	defer cancel()
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for {
		if s.healthy(ctx) {
			return nil
		}
		select {
		case <-s.done:
			return fmt.Errorf("%s ended before it was ready: %v\n%s", s.Bin.Label, s.ExitError(), s.LogTail(30))
		case <-ctx.Done():
			return fmt.Errorf("%s not ready after %s\n%s", s.Bin.Label, readyWait, s.LogTail(30))
		case <-tick.C:
		}
	}
}

func (s *Server) healthy(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+s.MetricsAddr+healthPath, nil)
	if err != nil {
		return false
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return false
	}
	resp.Body.Close()
	return resp.StatusCode == http.StatusOK
}

// Memory returns the current and the peak memory use of the process in MiB.
func (s *Server) Memory() (now, most int) {
	page, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", s.cmd.Process.Pid))
	if err != nil {
		return 0, 0
	}
	for line := range strings.Lines(string(page)) {
		var kib int
		if n, _ := fmt.Sscanf(line, "VmRSS: %d kB", &kib); n == 1 {
			now = kib >> 10
		}
		if n, _ := fmt.Sscanf(line, "VmHWM: %d kB", &kib); n == 1 {
			most = kib >> 10
		}
	}
	return now, most
}

// Running reports whether the process is still running.
func (s *Server) Running() bool {
	select {
	case <-s.done:
		return false
	default:
		return true
	}
}

// ExitError returns the exit status of the process as an error, or nil while it runs.
func (s *Server) ExitError() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.exitErr
}

// Stop sends SIGTERM and waits for the process to exit. If that takes too long, it kills the process
// and returns an error.
func (s *Server) Stop() error {
	if s.Running() {
		_ = s.cmd.Process.Signal(syscall.SIGTERM)
	}
	select {
	case <-s.done:
		return nil
	case <-time.After(stopWait):
		s.Kill()
		return fmt.Errorf("%s did not stop within %s\n%s", s.Bin.Label, stopWait, s.LogTail(30))
	}
}

// Pid returns the process id.
func (s *Server) Pid() int { return s.cmd.Process.Pid }

// Pause stops the process temporarily, like a machine that hangs. Resume continues it.
func (s *Server) Pause() error { return s.cmd.Process.Signal(syscall.SIGSTOP) }

// Resume continues the process after [Server.Pause].
func (s *Server) Resume() error { return s.cmd.Process.Signal(syscall.SIGCONT) }

// Dial connects to the server, with its certificates if it uses TLS.
func (s *Server) Dial() (*Client, error) {
	if s.opts.TLS != nil {
		return Dial(s.Addr, s.opts.TLS.Dial(), s.opts.login.Dial())
	}
	return Dial(s.Addr, s.opts.login.Dial())
}

// Kill sends SIGKILL and waits for the process to exit.
func (s *Server) Kill() {
	if s.Running() {
		_ = s.cmd.Process.Kill()
	}
	<-s.done
}

// WaitExit waits until the process exits by itself.
func (s *Server) WaitExit(limit time.Duration) error {
	select {
	case <-s.done:
		return nil
	case <-time.After(limit):
		return fmt.Errorf("%s still runs after %s", s.Bin.Label, limit)
	}
}

// LogTail returns the last n lines of the log.
func (s *Server) LogTail(n int) string {
	data, err := os.ReadFile(s.LogPath)
	if err != nil {
		return err.Error()
	}
	lines := bytes.Split(bytes.TrimRight(data, "\n"), []byte("\n"))
	if len(lines) > n {
		lines = lines[len(lines)-n:]
	}
	return string(bytes.Join(lines, []byte("\n")))
}

// portTaken reports whether the process exited because another process uses one of its ports.
func (s *Server) portTaken() bool {
	tail := strings.ToLower(s.LogTail(30))
	return strings.Contains(tail, "address already in use")
}
