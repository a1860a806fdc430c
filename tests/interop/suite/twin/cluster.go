package twin

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"

	"mainstay.dev/tests/interop/starter"
	"mainstay.dev/tests/interop/suite/harness"
	"mainstay.dev/tests/interop/suite/syncs"
)

// cluster is a group of members with default flags, with their disks and links.
type cluster struct {
	bin         harness.Binary
	dir, logDir string
	// tls is nil without TLS.
	tls     *harness.TLS
	members []*member
	// links is indexed by sender and receiver: the position of a member, or [clients].
	links   [clients + 1][clients + 1]link
	dialers dialers
	// ports keeps the ports reserved while their member is down.
	ports    starter.Cleanups
	isClosed atomic.Bool
	crashes  atomic.Int64
}

type member struct {
	starter.Member
	position int
	disk     syncs.Disk
	// probe is the judge's own client, which no fault of a link affects.
	probe   *clientv3.Client
	process atomic.Pointer[starter.Process]
	// isReplaced is true from the member's removal until its successor votes. It may exit meanwhile.
	isReplaced atomic.Bool

	// mu guards the following fields, and starts and kills.
	mu sync.Mutex
	// kills and pauses are counted, because faults may overlap.
	kills, pauses int
	// state is --initial-cluster-state.
	state   string
	proxies []net.Listener
}

// startCluster starts the members, and does not wait for them. It has proxies only for the links that
// the schedules affect. If logDir is empty, the logs are removed with the cluster.
func startCluster(bin harness.Binary, logDir string, schedules ...Schedule) (_ *cluster, err error) {
	c := &cluster{bin: bin, logDir: logDir}
	if c.dir, err = os.MkdirTemp("", "twin"); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			c.close()
		}
	}()
	if logDir == "" {
		c.logDir = c.dir
	} else if err := os.MkdirAll(logDir, 0o755); err != nil {
		return nil, err
	}
	if schedules[0].hasTLS {
		if c.tls, err = harness.NewTLS(c.dir, "member"); err != nil {
			return nil, err
		}
	}
	front := func(address string, needsProxy func(fault) bool) string {
		if slices.ContainsFunc(schedules, func(s Schedule) bool { return s.has(needsProxy) }) {
			return starter.KeepAddress(&c.ports)
		}
		return address
	}
	for position := range schedules[0].size {
		// etcd would reserve 123 MB for each member. Mainstay reserves little, and would otherwise write that.
		m := &member{position: position, state: "new", disk: syncs.Disk{IsVolatile: true, ReservesNothing: !bin.IsMainstay()}}
		name := fmt.Sprint("m", position)
		m.Member = starter.NewMember(&c.ports, name, filepath.Join(c.dir, name)).WithTLS(c.tls != nil)
		m.Front, m.PeerFront = front(m.Addr, fault.isOfClientLinks), front(m.PeerAddr, fault.isOfLinks)
		if m.probe, err = c.connect([]string{m.Addr}, eagerReconnects); err != nil {
			return nil, err
		}
		c.members = append(c.members, m)
	}
	for _, m := range c.members {
		if err := c.start(m); err != nil {
			return nil, err
		}
	}
	return c, nil
}

func (c *cluster) url(address string) string {
	if c.tls != nil {
		return "https://" + address
	}
	return "http://" + address
}

func (c *cluster) start(m *member) error {
	args := slices.Concat(c.bin.Prefix, m.Flags(starter.InitialCluster(c.members...), "--initial-cluster-state="+m.state))
	if c.tls != nil {
		args = append(args, c.tls.Flags()...)
	}
	cmd := inOwnSession(exec.Command(c.bin.Path, args...))
	cmd.Env = []string{"HOME=" + c.dir}
	countCrash := func(p *starter.Process) {
		wasKilled := p.Cmd.ProcessState.Sys().(syscall.WaitStatus).Signal() == syscall.SIGKILL
		if p.Panic() != "" || !wasKilled && !m.isReplaced.Load() {
			c.crashes.Add(1)
		}
	}
	process, err := starter.Start(cmd, starter.Options{Log: filepath.Join(c.logDir, m.Name+".log"), Prepare: m.disk.Attach, OnExit: countCrash})
	if err != nil {
		return err
	}
	m.process.Store(process)
	return c.openProxies(m)
}

// inOwnSession gives a process its own share of the CPUs, which Linux divides by session.
func inOwnSession(cmd *exec.Cmd) *exec.Cmd {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	return cmd
}

// kill also closes the member's proxies. A dead member must refuse connections, or fast failover would be hidden.
func (m *member) kill() {
	for _, proxy := range m.proxies {
		_ = proxy.Close()
	}
	m.proxies = nil
	if p := m.process.Load(); p != nil {
		p.Kill()
	}
}

// connect returns etcd's client with its default retries.
func (c *cluster) connect(addresses []string, options ...grpc.DialOption) (*clientv3.Client, error) {
	config := clientv3.Config{Logger: zap.NewNop(), DialOptions: options}
	if c.tls != nil {
		config.DialOptions = append(options, c.tls.Dial())
	}
	for _, address := range addresses {
		config.Endpoints = append(config.Endpoints, c.url(address))
	}
	return clientv3.New(config)
}

func (c *cluster) close() {
	c.isClosed.Store(true)
	for _, m := range c.members {
		m.kill()
		_ = m.probe.Close()
	}
	c.ports.Run()
	_ = os.RemoveAll(c.dir)
}
