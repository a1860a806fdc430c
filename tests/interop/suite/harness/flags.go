package harness

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"mainstay.dev/tests/interop/starter"
)

// commandLine returns the executable and its arguments.
func commandLine(bin Binary, opts Options, at ports) (string, []string, error) {
	path, args := bin.Path, append([]string{}, bin.Prefix...)
	if opts.AsEtcd {
		link := filepath.Join(opts.WorkDir, "etcd")
		if err := os.Symlink(bin.Path, link); err != nil && !os.IsExist(err) {
			return "", nil, err
		}
		path, args = link, nil
	}
	scheme := opts.scheme()
	if opts.TLS != nil {
		args = append(args, opts.TLS.Flags()...)
	}
	if opts.Metrics {
		args = append(args, "--listen-metrics-urls=http://"+at.metrics)
	}
	if opts.autoTLS {
		args = append(args, "--peer-auto-tls")
	}
	advertised := opts.peerScheme() + advertisedPeer
	member := membership{name: "m0", initial: "m0=" + advertised, state: "new"}
	if opts.member != nil {
		advertised, member = opts.peerScheme()+at.announced(), *opts.member
	}
	args = append(args,
		"--name="+member.name,
		"--data-dir="+opts.DataDir,
		"--listen-client-urls="+scheme+at.client,
		"--advertise-client-urls="+scheme+at.client,
		"--listen-peer-urls="+opts.peerScheme()+at.peer,
		"--initial-advertise-peer-urls="+advertised,
		"--initial-cluster-state="+member.state,
		"--initial-cluster-token=interop",
		"--socket-reuse-port",
		"--log-level=info",
		// Mainstay hashes passwords at a low priority, which takes seconds at the usual cost while other tests run.
		"--bcrypt-cost=4",
	)
	if !opts.discovers {
		args = append(args, "--initial-cluster="+member.initial)
	}
	args = append(append(args, opts.Args...), bin.Flags...)
	if len(opts.command) > 0 {
		path, args = opts.command[0], append(append(append([]string{}, opts.command[1:]...), path), args...)
	}
	return path, args, nil
}

// cleanEnv returns the environment without ETCD_ variables, because servers treat them as flags.
func cleanEnv() []string {
	var env []string
	for _, kv := range os.Environ() {
		if !strings.HasPrefix(kv, "ETCD_") && !strings.HasPrefix(kv, "ETCDCTL_") {
			env = append(env, kv)
		}
	}
	return env
}

// ports contains the addresses of one server's listeners, each as HOST:PORT.
type ports struct {
	client, peer, metrics string
	// front, if not empty, is advertised to other members instead of the address in peer.
	front string
	// held contains the open sockets that reserve the ports.
	held []*os.File
}

// announced returns the address at which other members find this one.
func (p ports) announced() string {
	if p.front != "" {
		return p.front
	}
	return p.peer
}

// freePorts returns unused ports on the loopback interface, which the system chooses.
func freePorts() (ports, error) {
	at, err := freePortsFor(1)
	if err != nil {
		return ports{}, err
	}
	return at[0], nil
}

// freePortsFor is [freePorts] for several servers. All ports are different.
func freePortsFor(servers int) ([]ports, error) {
	at := make([]ports, servers)
	for i := range at {
		for _, to := range []*string{&at[i].client, &at[i].peer, &at[i].metrics} {
			port, held, err := starter.ReservePort()
			if err != nil {
				return nil, err
			}
			*to, at[i].held = fmt.Sprint("127.0.0.1:", port), append(at[i].held, held)
		}
	}
	return at, nil
}
