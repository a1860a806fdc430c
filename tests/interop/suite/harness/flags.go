package harness

import (
	"os"
	"path/filepath"
	"strings"

	"mainstay.dev/tests/interop/starter"
)

// commandLine returns the executable and its arguments.
func commandLine(bin Binary, opts Options, at slot) (string, []string, error) {
	path, args := bin.Path, append([]string{}, bin.Prefix...)
	if opts.AsEtcd {
		link := filepath.Join(opts.WorkDir, "etcd")
		if err := os.Symlink(bin.Path, link); err != nil && !os.IsExist(err) {
			return "", nil, err
		}
		path, args = link, nil
	}
	if opts.TLS != nil {
		args = append(args, opts.TLS.Flags()...)
	}
	if opts.Metrics {
		args = append(args, "--listen-metrics-urls=http://"+at.metrics)
	}
	if opts.autoTLS {
		args = append(args, "--peer-auto-tls")
	}
	// Mainstay hashes passwords at a low priority, which takes seconds at the usual cost while other tests run.
	args = append(args, at.Flags("--initial-cluster-state="+at.state, "--initial-cluster-token=interop", "--log-level=info", "--bcrypt-cost=4")...)
	if !opts.discovers {
		args = append(args, at.initial)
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

// slot is what a server keeps through its restarts.
type slot struct {
	starter.Member
	metrics string
	// initial is the flag --initial-cluster, and state the value of --initial-cluster-state.
	initial, state string
	// reserved keeps the ports as long as the slot is in use.
	reserved *starter.Cleanups
}

func newSlot(opts Options, name, dataDir string) slot {
	reserved := new(starter.Cleanups)
	member := starter.NewMember(reserved, name, dataDir).WithTLS(opts.TLS != nil)
	member.HasPeerTLS = member.HasPeerTLS || opts.autoTLS
	return slot{Member: member, metrics: starter.KeepAddress(reserved), state: "new", reserved: reserved}
}
