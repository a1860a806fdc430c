package oncall

import (
	"context"
	"crypto/tls"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials"

	"mainstay.dev/tests/interop/starter"
	"mainstay.dev/tests/interop/suite/harness"
)

// kept is the number of full backups that the writers promise. No case takes as many.
const kept = 200

// cluster is what runs, and what the judge knows of it.
type cluster struct {
	*world
	shape
	name    string
	members []*machine
	// spare runs a practice copy, and scratch the judge's own restores.
	spare, scratch *machine
	// founders is the value of --initial-cluster.
	founders string

	// expected is what the cluster has acknowledged.
	expected state
	// lastValues has the last value of each key, also of deleted ones.
	lastValues map[string]string
	revoked    []tls.Certificate
	// ids are those that the cluster has had, as in the names of lineages.
	ids []string
	// fulls are the full backups that were seen.
	fulls  []string
	serial int
	// reached is the highest revision that a client has seen.
	reached int64
	isFull  bool
}

type machine struct {
	name, dir string
	// settings has no name, because the member takes that from its certificate.
	settings starter.Member
	process  *starter.Process
	isHung   bool
	// lacksBackup starts it without the flags for the backup.
	lacksBackup bool
	// isNamedEtcd starts it under the name etcd.
	isNamedEtcd bool
	client      *harness.Client
}

func (m *machine) isUp() bool        { return m.process != nil && m.process.Running() && !m.isHung }
func (m *machine) clientURL() string { return m.settings.URL() }
func (m *machine) peerURL() string   { return m.settings.PeerURL() }
func (m *machine) data() string      { return m.dir + "/data" }
func (m *machine) alone() string     { return m.name + "=" + m.peerURL() }

func (m *machine) kill() {
	if m.process != nil {
		m.process.Kill()
	}
	m.process, m.isHung = nil, false
}

func (c *cluster) certs() string    { return c.path(c.name, "certs") }
func (c *cluster) keyFile() string  { return c.path(c.name, "backup.key") }
func (c *cluster) location() string { return c.path("backups", c.name) }

// newCluster makes the files of a cluster, and starts its members. Both clusters use the same names.
func newCluster(w *world, name string, index int, shape shape) *cluster {
	c := &cluster{world: w, shape: shape, name: name, lastValues: map[string]string{}}
	c.must(os.MkdirAll(c.path(name), 0o700))
	c.must(os.MkdirAll(c.location(), 0o700))
	dir := "--dir=" + c.certs()
	c.need("cert", "init", dir)
	c.need("cert", "user", "root", dir)
	c.need("cert", "user", "judge", dir)
	c.write(c.keyFile()+".pub", c.need("backup", "new-key", c.keyFile(), "-o", "name").stdout)
	var founders, endpoints []string
	for n := range shape.size + 2 {
		m := &machine{name: fmt.Sprint("db", n+1)}
		m.dir = c.path("machines", name, m.name)
		port := 20000 + 1000*index + 10*n
		m.settings = starter.Member{DataDir: m.data(), Addr: fmt.Sprint("127.0.0.1:", port), PeerAddr: fmt.Sprint("127.0.0.1:", port+1)}.WithTLS(true)
		c.need("cert", "member", m.name, "127.0.0.1", dir)
		c.must(os.MkdirAll(m.dir+"/certs", 0o700))
		for _, file := range []string{"ca.crt", m.name + ".crt", m.name + ".key"} {
			c.write(m.dir+"/certs/"+file, c.read(c.certs()+"/"+file))
		}
		m.client = c.dial(m, c.pair("judge"))
		c.Cleanup(m.kill)
		c.members = append(c.members, m)
		founders, endpoints = append(founders, m.alone()), append(endpoints, m.clientURL())
	}
	c.members, c.spare, c.scratch = c.members[:shape.size], c.members[shape.size], c.members[shape.size+1]
	c.founders = strings.Join(founders[:shape.size], ",")
	c.need("context", "add", name, "--endpoints", strings.Join(endpoints[:shape.size], ","), "--certs-dir", c.certs(), "--key-file", c.keyFile())
	for _, m := range c.members {
		c.start(m)
	}
	return c
}

// setUp gives the cluster users, keys and a lock.
func (c *cluster) setUp() {
	c.settle()
	for _, name := range []string{"root", "judge", "app", "leaver"} {
		c.addUser(name)
	}
	if c.isLocked {
		for _, name := range []string{"root", "judge"} {
			c.insist(func(ctx context.Context, k *harness.Client) error {
				_, err := k.Auth.UserGrantRole(ctx, &pb.AuthUserGrantRoleRequest{User: name, Role: "root"})
				return err
			})
		}
		c.insist(func(ctx context.Context, k *harness.Client) error {
			_, err := k.Auth.AuthEnable(ctx, &pb.AuthEnableRequest{})
			return err
		})
	}
	c.expected = c.observe()
	c.put("app/first")
	c.handOverLock(0)
	c.awaitBackup()
}

func (w *world) read(path string) string {
	content, err := os.ReadFile(path)
	w.must(err)
	return string(content)
}

func (w *world) write(path, content string) { w.must(os.WriteFile(path, []byte(content), 0o600)) }

func (c *cluster) pair(name string) tls.Certificate {
	pair, err := tls.LoadX509KeyPair(c.certs()+"/"+name+".crt", c.certs()+"/"+name+".key")
	c.must(err)
	return pair
}

// showing sends a certificate, and accepts any server.
func showing(pair tls.Certificate) *tls.Config {
	return &tls.Config{InsecureSkipVerify: true, Certificates: []tls.Certificate{pair}}
}

func (c *cluster) dial(m *machine, pair tls.Certificate) *harness.Client {
	soon := backoff.Config{BaseDelay: 500 * time.Millisecond, Multiplier: 1, MaxDelay: 500 * time.Millisecond}
	client, err := harness.Dial(m.settings.Addr, grpc.WithTransportCredentials(credentials.NewTLS(showing(pair))),
		grpc.WithConnectParams(grpc.ConnectParams{Backoff: soon, MinConnectTimeout: time.Minute}))
	c.must(err)
	c.Cleanup(func() { _ = client.Close() })
	return client
}

// start starts a machine with the cluster's flags, and these.
func (c *cluster) start(m *machine, more ...string) {
	settings, founders := m.settings, c.founders
	if !slices.Contains(c.members, m) {
		founders = m.alone()
	} else if c.sharesURL {
		settings.Front = c.members[0].settings.Addr
	}
	args := append([]string{"server"}, settings.Flags("--certs-dir="+m.dir+"/certs", "--initial-cluster="+founders,
		"--quota-backend-bytes=8388608", "--heartbeat-interval=250", "--election-timeout=2500")...)
	if m != c.scratch && !m.lacksBackup {
		args = append(args, "--backup-to="+c.location(), fmt.Sprint("--backup-keep=daily=7,last=", kept))
		if m == c.spare {
			// Its policy has no room for the cluster's backups.
			args = append(args, "--backup-keep=last=1")
		}
		if c.isLocked {
			args = append(args, "--backup-encrypt-to="+strings.TrimSpace(c.read(c.keyFile()+".pub")))
		}
	}
	cmd := c.command(context.Background(), append(args, more...)...)
	if m.isNamedEtcd {
		cmd.Args = append([]string{"etcd"}, cmd.Args[2:]...)
	}
	process, err := starter.Start(cmd, starter.Options{Log: m.dir + "/log"})
	c.must(err)
	m.process = process
}

func (c *cluster) logMembers() {
	for _, m := range append(slices.Clone(c.members), c.spare, c.scratch) {
		if m.process != nil {
			lines := slices.DeleteFunc(strings.Split(m.process.Log(), "\n"), func(line string) bool {
				return strings.Contains(line, "slow.rs") || strings.Contains(line, "prober.rs")
			})
			c.Logf("%s of %s:\n%s", m.name, c.name, strings.Join(lines[max(0, len(lines)-10):], "\n"))
		}
	}
}

func (c *cluster) up() []*machine {
	return slices.DeleteFunc(slices.Clone(c.members), func(m *machine) bool { return !m.isUp() })
}

func (c *cluster) hasQuorum() bool { return len(c.up()) > len(c.members)/2 }
func (c *cluster) isWhole() bool   { return len(c.up()) == len(c.members) }

func (c *cluster) killAll() {
	for _, m := range c.members {
		m.kill()
	}
}

func (c *cluster) wipe(m *machine) {
	m.kill()
	c.must(os.RemoveAll(m.data()))
}

type call func(ctx context.Context, k *harness.Client) error

func (m *machine) call(request call) error {
	ctx, cancel := context.WithTimeout(context.Background(), 15*time.Second)
	defer cancel()
	return request(ctx, m.client)
}

// insist repeats a request, which must do no harm a second time, until the cluster has acknowledged it.
func (c *cluster) insist(request call) {
	c.Helper()
	c.await("an answer of "+c.name, func() error {
		if !c.hasQuorum() {
			c.fault("member-ended", "%s has lost its quorum", c.name)
		}
		return c.up()[0].call(request)
	})
}

func (m *machine) listMembers() (list *pb.MemberListResponse, err error) {
	err = m.call(func(ctx context.Context, k *harness.Client) error {
		list, err = k.Cluster.MemberList(ctx, &pb.MemberListRequest{Linearizable: true})
		return err
	})
	return list, err
}

// awaitVoters waits until a machine serves, as one of so many voters. It returns the id of its cluster.
func (c *cluster) awaitVoters(m *machine, voters int) (id string) {
	c.Helper()
	c.await(fmt.Sprintf("%s of %s as one of %d voters", m.name, c.name, voters), func() error {
		if !m.isUp() {
			c.fault("member-ended", "%s of %s", m.name, c.name)
		}
		list, err := m.listMembers()
		if err != nil {
			return err
		}
		id = fmt.Sprintf("%016x", list.Header.ClusterId)
		isJoining := func(one *pb.Member) bool { return one.IsLearner || one.Name == "" }
		return unless(len(list.Members) == voters && !slices.ContainsFunc(list.Members, isJoining), "%v", list.Members)
	})
	return id
}

// settle waits until all members serve.
func (c *cluster) settle() {
	for _, m := range c.members {
		c.ids = append(c.ids, c.awaitVoters(m, len(c.members)))
	}
}

// dropRemoved forgets the machines that a command has removed from the cluster.
func (c *cluster) dropRemoved() {
	var list *pb.MemberListResponse
	c.await("the members of "+c.name, func() (err error) {
		for _, m := range c.up() {
			if list, err = m.listMembers(); err == nil {
				return nil
			}
		}
		return fmt.Errorf("none answers: %w", err)
	})
	var founders []string
	c.members = slices.DeleteFunc(c.members, func(m *machine) bool {
		isListed := slices.ContainsFunc(list.Members, func(one *pb.Member) bool { return one.Name == m.name })
		if isListed {
			founders = append(founders, m.alone())
		} else {
			m.kill()
		}
		return !isListed
	})
	c.founders = strings.Join(founders, ",")
}
