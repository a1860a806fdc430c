package harness

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	"mainstay.dev/tests/interop/starter"
)

const (
	// readyWait is the maximum time from the start until /health reports success.
	readyWait = 60 * time.Second
	// stopWait is the maximum duration of a graceful stop. A leader may need 7 s to transfer its
	// leadership.
	stopWait = 30 * time.Second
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
	// restore creates the data directory before the start.
	restore Restore
	// command is put in front of the command line.
	command []string
	// login is the user of the clients from [Server.Dial].
	login Login
}

// Server is a process, which may have exited.
type Server struct {
	*starter.Process
	starter.Member
	// Bin is the binary of the process.
	Bin Binary
	// MetricsAddr is the endpoint for metrics and health checks, HOST:PORT. Without Options.Metrics
	// it is the client endpoint.
	MetricsAddr string

	opts Options
	at   slot
}

// Launch starts a server and waits until it is healthy, regardless of alarms.
func Launch(ctx context.Context, bin Binary, opts Options) (*Server, error) {
	if opts.WorkDir == "" {
		return nil, errors.New("harness: WorkDir is required")
	}
	s, err := launchAt(ctx, bin, opts, standalone(opts))
	if err != nil {
		return nil, err
	}
	return s, nil
}

// Spawn starts a server without waiting, so that the caller can kill it during the start.
func Spawn(bin Binary, opts Options) (*Server, error) { return spawn(bin, opts, standalone(opts)) }

func standalone(opts Options) slot {
	at := newSlot(opts, "m0", cmp.Or(opts.DataDir, filepath.Join(opts.WorkDir, "data")))
	at.PeerFront = advertisedPeer
	at.initial = starter.InitialCluster(at)
	return at
}

// Restart kills the server if it still runs, and starts it again with the same directory, ports and
// flags.
func (s *Server) Restart(ctx context.Context) (*Server, error) {
	s.Kill()
	return launchAt(ctx, s.Bin, s.opts, s.at)
}

func launchAt(ctx context.Context, bin Binary, opts Options, at slot) (*Server, error) {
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
func spawn(bin Binary, opts Options, at slot) (*Server, error) {
	log, err := os.CreateTemp(opts.WorkDir, bin.Label+"-*.log")
	if err != nil {
		return nil, err
	}
	log.Close()
	path, args, err := commandLine(bin, opts, at)
	if err != nil {
		return nil, err
	}
	cmd := exec.Command(path, args...)
	cmd.Env = append(cleanEnv(), opts.Env...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	// Many callers have no test at hand, and many expect the server to end. So a server's panic
	// becomes one of the test program.
	passOnPanic := func(p *starter.Process) {
		if report := p.Panic(); report != "" && bin.Label != "released" {
			panic(fmt.Sprintf("%s has%s", bin.Label, report))
		}
	}
	process, err := starter.Start(cmd, starter.Options{Log: log.Name(), OnExit: passOnPanic})
	if err != nil {
		return nil, err
	}
	s := &Server{Process: process, Member: at.Member, Bin: bin, MetricsAddr: at.Addr, opts: opts, at: at}
	if opts.Metrics {
		s.MetricsAddr = at.metrics
	}
	return s, nil
}

// waitReady polls /health until it reports success, the process exits, or the timeout expires.
func (s *Server) waitReady(ctx context.Context) error {
	return s.Await(ctx, readyWait, starter.Serves("http://"+s.MetricsAddr+healthPath, ""))
}

// Memory returns the current and the peak memory use of the process in MiB, or 0 if it has exited.
func (s *Server) Memory() (now, peak int) {
	now, _ = starter.Resident(s.Pid())
	peak, _ = starter.Peak(s.Pid())
	return now >> 20, peak >> 20
}

// Stop sends SIGTERM and waits for the process to exit. If that takes too long, it kills the process
// and returns an error.
func (s *Server) Stop() error { return s.Process.Stop(stopWait) }

// Dial connects to the server, with its certificates if it uses TLS.
func (s *Server) Dial() (*Client, error) {
	if s.opts.TLS != nil {
		return Dial(s.Addr, s.opts.TLS.Dial(), s.opts.login.Dial())
	}
	return Dial(s.Addr, s.opts.login.Dial())
}
