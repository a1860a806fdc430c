package health

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"go.etcd.io/bbolt"

	"mainstay.dev/tests/interop/starter"
	"mainstay.dev/tests/interop/suite/harness"
)

const (
	repository  = "../../../.."
	limit       = 2 * time.Minute
	contextFile = "MAINSTAY_CONTEXT_FILE=contexts.yaml"
)

// faults is the library that gives a member the faults of its machine.
var faults string

func TestMain(m *testing.M) {
	dir, err := os.MkdirTemp("", "health")
	if err != nil {
		panic(err)
	}
	defer os.RemoveAll(dir)
	faults = filepath.Join(dir, "faulty_machine.so")
	rustc := exec.Command("rustc", "--edition=2024", "--crate-type=cdylib", "-O", "-o", faults, repository+"/tests/e2e/examples/faulty_machine.rs")
	if out, err := rustc.CombinedOutput(); err != nil {
		panic(fmt.Sprint(err, string(out)))
	}
	m.Run()
}

type member struct {
	*starter.Process
	name, dir                          string
	program                            rune
	client, http, metrics, peer, front string
	flags, env                         []string
}

func (m *member) path(name string) string { return filepath.Join(m.dir, name) }

type cluster struct {
	*testing.T
	shape
	dir, scheme string
	members     []*member
	links       links
	authority   authority
	// root and viewer are the variables with which an operator and any user reach the cluster.
	root, viewer []string
}

func (c *cluster) path(name string) string { return filepath.Join(c.dir, name) }
func (c *cluster) last() *member           { return c.members[len(c.voters)-1] }

func (c *cluster) check(err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
}

// prepare makes the files and the flags of the voters.
func prepare(t *testing.T, s shape) *cluster {
	if !harness.MustTarget(t).IsMainstay() {
		t.Skip("skipped: this needs our binary")
	}
	c := &cluster{T: t, shape: s, dir: t.TempDir(), scheme: "http://", links: links{open: map[[2]net.Conn]*member{}}}
	if s.hasTLS {
		c.scheme, c.authority = "https://", authority{}.issue(c, c.path("ca"), "etcd-ca", nil)
		c.authority.issue(c, c.path("client"), "kube-etcd-healthcheck-client", clientOnly)
		c.root = []string{"MAINSTAY_CACERT=ca.crt", "MAINSTAY_CERT=client.crt", "MAINSTAY_KEY=client.key"}
	}
	var protection []string
	if s.isProtected {
		c.expect(nil, 0, "encryption new-key data.key")
		protection = []string{"--encryption-key-file=data.key", "--backup-to=" + c.path("backups"), c.newBackupKey("backup.key")}
	}
	for _, program := range s.voters {
		c.add(program, protection)
	}
	c.root = append(c.root, "MAINSTAY_ENDPOINTS="+c.join(func(m *member) string { return c.scheme + m.client }))
	c.viewer = c.root
	return c
}

func (c *cluster) newBackupKey(file string) string {
	return "--backup-encrypt-to=" + regexp.MustCompile(`age1\w+`).FindString(c.expect(nil, 0, "backup new-key "+file))
}

func start(t *testing.T, s shape) *cluster {
	c := prepare(t, s)
	if s.lacksURLs {
		c.last().program = etcd37
	}
	for _, m := range c.members {
		c.launch(m)
	}
	for _, m := range c.members {
		c.check(c.await(m))
	}
	if s.lacksURLs {
		c.forgetURLs(c.last())
	}
	if s.hasContexts {
		other := start(t, shape{voters: "m"})
		file := []string{contextFile}
		c.expect(append(file, other.root...), 0, "context add prod")
		c.expect(append(file, c.root...), 0, "context add staging")
		c.expect(file, 0, "context use prod")
		c.root = []string{contextFile, "MAINSTAY_CONTEXT=staging"}
		c.viewer = c.root
	}
	if s.hasLearner {
		m := c.add(ours, []string{"--initial-cluster-state=existing"})
		c.eventually(func() error { return c.says(c.root, "member add "+m.name+" "+c.scheme+m.front, "added") })
		c.launch(m)
	}
	if s.hasUsers {
		for _, line := range []string{
			"user add root:secret", "user add shop:secret", "role add shop", "user grant-role shop shop",
			"role grant-permission shop readwrite --prefix=true shop/", "auth enable",
		} {
			c.expect(c.root, 0, "etcdctl "+line)
		}
		c.viewer = append(slices.Clone(c.root), "MAINSTAY_USER=shop:secret")
		c.root = append(c.root, "MAINSTAY_USER=root:secret")
	}
	return c
}

// forgetURLs replaces a member of etcd by ours, on a database whose members have no client URLs. It publishes only its own again.
func (c *cluster) forgetURLs(m *member) {
	c.eventually(func() error {
		return c.says(c.root, "member list --endpoints "+m.client, c.members[0].client, c.members[1].client, m.client)
	})
	_ = m.Stop(limit)
	db, err := bbolt.Open(m.path("data/member/snap/db"), 0o600, nil)
	c.check(err)
	c.check(db.Update(func(tx *bbolt.Tx) error {
		members, rows := tx.Bucket([]byte("members")), map[string][]byte{}
		_ = members.ForEach(func(id, row []byte) error {
			rows[string(id)] = regexp.MustCompile(`,"clientURLs":\[.*?\]`).ReplaceAll(row, nil)
			return nil
		})
		var err error
		for id, row := range rows {
			err = errors.Join(err, members.Put([]byte(id), row))
		}
		return err
	}))
	c.check(db.Close())
	m.program = ours
	c.launch(m)
	c.check(c.await(m))
}

func (c *cluster) add(program rune, flags []string) *member {
	m := &member{name: fmt.Sprint("m", len(c.members)+1), program: program}
	m.dir = c.path(m.name)
	c.check(os.Mkdir(m.dir, 0o700))
	for _, address := range []*string{&m.client, &m.http, &m.metrics, &m.peer} {
		*address = starter.KeepAddress(c)
	}
	m.front = c.front(m)
	settings := starter.Member{Name: m.name, DataDir: "data", Addr: m.client, PeerAddr: m.peer, PeerFront: m.front}.WithTLS(c.hasTLS)
	if c.sharesURL && len(c.members) > 0 {
		settings.Front = c.members[0].client
	}
	m.flags = append(settings.Flags("--bcrypt-cost=4", "--quota-backend-bytes=8388608", "--listen-metrics-urls=http://"+m.metrics), flags...)
	if c.hasSecondPort {
		m.flags = append(m.flags, "--listen-client-http-urls="+c.scheme+m.http)
	}
	if c.zones != "" {
		m.flags = append(m.flags, "--zone="+c.zones[len(c.members):][:1])
	}
	if c.hasTLS {
		c.certify(m)
		m.flags = append(m.flags, "--cert-file=server.crt", "--key-file=server.key", "--trusted-ca-file=../ca.crt", "--client-cert-auth",
			"--peer-cert-file=peer.crt", "--peer-key-file=peer.key", "--peer-trusted-ca-file=../ca.crt", "--peer-client-cert-auth")
	}
	if c.hasUsers {
		m.flags = append(m.flags, "--peer-cert-allowed-cn=peer")
	}
	if c.isProtected {
		c.check(os.Link(c.path("data.key"), m.path("data.key")))
	}
	c.members = append(c.members, m)
	return m
}

func (c *cluster) join(part func(*member) string) string {
	var parts []string
	for _, m := range c.members {
		parts = append(parts, part(m))
	}
	return strings.Join(parts, ",")
}

func (c *cluster) initialCluster() string {
	return "--initial-cluster=" + c.join(func(m *member) string { return m.name + "=" + c.scheme + m.front })
}

func (c *cluster) launch(m *member) {
	// On a busy machine, a round trip through the links can take longer than one between cities.
	line := []string{harness.MustTarget(c.T).Path, "server", "--ui", "--warning-quorum-round-trip=10s"}
	if strings.ContainsRune(c.voters, etcd35) {
		line = append(line, "--emulate-version=3.6")
	}
	switch m.program {
	case released:
		line[0] = cmp.Or(os.Getenv("MAINSTAY_RELEASED"), line[0])
	case etcd35, etcd37:
		line = []string{harness.MustEtcd(c.T, "3."+string(m.program)).Path}
	}
	cmd := exec.Command(line[0], slices.Concat(line[1:], m.flags, []string{c.initialCluster()})...)
	cmd.Dir, cmd.Env = m.dir, slices.Concat(os.Environ(), m.env, []string{"MAINSTAY_TEST_CHECK_MILLIS=300", "LD_PRELOAD=" + faults})
	m.Process = starter.Run(c.T, cmd)
}

// await waits until a member serves reads, or has ended.
func (c *cluster) await(m *member) error {
	return m.Await(c.Context(), limit, starter.Serves("http://"+m.metrics+"/health?exclude=NOSPACE&exclude=CORRUPT", ""))
}

func (c *cluster) restart(m *member, flags ...string) {
	m.Kill()
	m.flags = append(m.flags, flags...)
	c.launch(m)
}

// httpFlag is what the commands need to read the pages of etcd at a second port.
func (c *cluster) httpFlag() string {
	if c.isOurs() || !c.hasSecondPort {
		return ""
	}
	return " --http-endpoints " + c.join(func(m *member) string { return m.http })
}

func (c *cluster) fleetFile() []byte {
	entry := map[string]string{"name": cmp.Or(c.name, "cluster"), "endpoints": c.scheme + c.members[0].client}
	if c.hidesMembers() {
		entry["endpoints"] = c.join(func(m *member) string { return c.scheme + m.client })
	}
	if flag := strings.Fields(c.httpFlag()); len(flag) > 0 {
		entry["http-endpoints"] = flag[1]
	}
	if c.hasTLS {
		entry["cacert"], entry["cert"], entry["key"] = "ca.crt", "client.crt", "client.key"
	}
	if c.hasUsers {
		c.check(os.WriteFile(c.path("password"), []byte("secret"), 0o600))
		entry["user"], entry["password-file"] = "shop", "password"
	}
	text, err := json.Marshal(map[string]any{"clusters": []any{entry}})
	c.check(err)
	return text
}

func (c *cluster) command(user []string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(harness.Context(c.T, limit), harness.MustTarget(c.T).Path, args...)
	cmd.Dir, cmd.Env = c.dir, append(os.Environ(), user...)
	return cmd
}

func (c *cluster) run(user []string, line string) (string, int) {
	cmd := c.command(user, strings.Fields(line)...)
	out, _ := cmd.CombinedOutput()
	return string(out), cmd.ProcessState.ExitCode()
}

func lacksAny(text string, parts []string) bool {
	return slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(text, part) })
}

func (c *cluster) says(user []string, line string, parts ...string) error {
	if out, _ := c.run(user, line); lacksAny(out, parts) {
		return fmt.Errorf("%s does not say %q: %s", line, parts, out)
	}
	return nil
}

func (c *cluster) expect(user []string, code int, line string, parts ...string) string {
	c.Helper()
	out, got := c.run(user, line)
	if got != code || lacksAny(out, parts) {
		c.Errorf("%s should exit with %d and say %q, but exits with %d: %s", line, code, parts, got, out)
	}
	return out
}

func (c *cluster) eventually(holds func() error) {
	c.Helper()
	c.check(starter.Within(limit, holds))
}
