package trust

import (
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"mainstay.dev/tests/interop/starter"
	"mainstay.dev/tests/interop/suite/harness"
)

// site is an operator's directory with `certs`, and a directory for each machine.
type site struct {
	*testing.T
	dir, binary string
	machines    []*machine
}

type machine struct {
	starter.Member
	process *starter.Process
}

func (m *machine) isUp() bool { return m.process != nil && m.process.Running() }

// newSite makes the certificates of root and of some machines, and starts nothing.
func newSite(t *testing.T, machines int) *site {
	target := harness.MustTarget(t)
	if !target.IsMainstay() {
		t.Skip("skipped: this needs our binary")
	}
	s := &site{T: t, dir: t.TempDir(), binary: target.Path}
	s.run("cert init")
	s.run("cert user root")
	for n := range machines {
		m := &machine{Member: starter.NewMember(t, fmt.Sprint("db", n+1), "data").WithTLS(true)}
		s.machines = append(s.machines, m)
		s.run("cert member " + m.Name + " 127.0.0.1")
		s.equip(m)
	}
	return s
}

// number reads a variable that sets the size or the seed of a test.
func number(variable string, usual int) int {
	if given, err := strconv.Atoi(os.Getenv(variable)); err == nil {
		return given
	}
	return usual
}

func (s *site) check(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func (s *site) path(parts ...string) string { return filepath.Join(s.dir, filepath.Join(parts...)) }

func (s *site) read(name string) []byte {
	s.Helper()
	content, err := os.ReadFile(s.path(name))
	s.check(err)
	return content
}

func (s *site) write(name string, content []byte) {
	s.check(os.MkdirAll(filepath.Dir(s.path(name)), 0o700))
	s.check(os.WriteFile(s.path(name+".new"), content, 0o600))
	s.check(os.Rename(s.path(name+".new"), s.path(name)))
}

func (s *site) copy(m *machine, files ...string) {
	for _, file := range files {
		s.write(m.Name+"/certs/"+file, s.read("certs/"+file))
	}
}

// equip copies what a member needs, which does not include the revocation list.
func (s *site) equip(m *machine) { s.copy(m, "ca.crt", m.Name+".key", m.Name+".crt") }

func (s *site) up() []*machine {
	return slices.DeleteFunc(slices.Clone(s.machines), func(m *machine) bool { return !m.isUp() })
}

// try runs a command of the operator, with the endpoints of the running members.
func (s *site) try(line string) (string, error) {
	var endpoints []string
	for _, m := range s.up() {
		endpoints = append(endpoints, m.URL())
	}
	cmd := exec.CommandContext(harness.Context(s, 2*time.Minute), s.binary, strings.Fields(line)...)
	cmd.Dir = s.dir
	cmd.Env = append(os.Environ(), "MAINSTAY_CERTS_DIR=certs", "MAINSTAY_TIMEOUT=20s", "MAINSTAY_ENDPOINTS="+strings.Join(endpoints, ","))
	out, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s: %w: %s", line, err, out)
	}
	return string(out), err
}

func (s *site) run(line string) string {
	s.Helper()
	out, err := s.try(line)
	s.check(err)
	return out
}

// insist repeats a command until it succeeds.
func (s *site) insist(line string) {
	s.Helper()
	s.await(func() error { _, err := s.try(line); return err })
}

func (s *site) refused(line, text string) {
	s.Helper()
	if out, err := s.try(line); err == nil || !strings.Contains(out, text) {
		s.Fatalf("%s is not refused with %q: %s", line, text, out)
	}
}

func (s *site) await(condition func() error) {
	s.Helper()
	s.check(starter.Within(time.Minute, condition))
}

func unless(holds bool, format string, args ...any) error {
	if holds {
		return nil
	}
	return fmt.Errorf(format, args...)
}

func (s *site) launch(m *machine, program string, args ...string) {
	cmd := exec.Command(program, append(args, m.Flags()...)...)
	cmd.Dir, cmd.Env = s.path(m.Name), append(os.Environ(), "MAINSTAY_TEST_CHECK_MILLIS=1000")
	m.process = starter.Run(s, cmd)
}

func (s *site) spawn(m *machine, flags ...string) {
	s.launch(m, s.binary, append([]string{"server", "--certs-dir=certs"}, flags...)...)
}

func (s *site) awaitLog(m *machine, pattern string) {
	s.Helper()
	_, err := m.process.AwaitLog(s.Context(), time.Minute, pattern)
	s.check(err)
}

const ready = "ready to serve client requests"

func (s *site) start(m *machine, flags ...string) {
	s.Helper()
	s.spawn(m, flags...)
	s.awaitLog(m, ready)
}

func (s *site) stop(m *machine) { _ = m.process.Stop(time.Minute) }

// found starts the machines that do not run, as the first members of a cluster.
func (s *site) found() {
	for _, m := range s.machines {
		if !m.isUp() {
			s.spawn(m, starter.InitialCluster(s.machines...))
		}
	}
	for _, m := range s.machines {
		s.awaitLog(m, ready)
	}
}

func (s *site) pair(name string) tls.Certificate {
	s.Helper()
	pair, err := tls.X509KeyPair(s.read("certs/"+name+".crt"), s.read("certs/"+name+".key"))
	s.check(err)
	return pair
}

// showing sends a certificate whatever the server asks for, and accepts any server.
func showing(pair tls.Certificate) *tls.Config {
	return &tls.Config{InsecureSkipVerify: true, GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &pair, nil }}
}

func get(config *tls.Config, url string) ([]byte, error) {
	client := http.Client{Transport: &http.Transport{TLSClientConfig: config, DisableKeepAlives: true}, Timeout: 30 * time.Second}
	response, err := client.Get(url)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	return io.ReadAll(response.Body)
}

func works(pair tls.Certificate, address string) bool {
	_, err := get(showing(pair), "https://"+address+"/version")
	return err == nil
}

func (s *site) expect(pair tls.Certificate, shallWork bool) {
	s.Helper()
	for _, m := range s.up() {
		s.check(unless(works(pair, m.Addr) == shallWork, "%s works at %s: %v", pair.Leaf.Subject, m.Name, !shallWork))
	}
}

// awaitFinding waits until the findings with this id and weight name exactly these members.
func (s *site) awaitFinding(id, weight string, members ...string) {
	s.Helper()
	s.await(func() error {
		out, _ := s.try("doctor -o json")
		var findings []struct{ ID, Weight, What string }
		if err := json.NewDecoder(strings.NewReader(out)).Decode(&findings); err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		var named []string
		for _, finding := range findings {
			if finding.ID == id && finding.Weight == weight {
				at := finding.What[strings.LastIndex(finding.What, "(")+1:]
				named = append(named, strings.Split(strings.TrimSuffix(at, ")"), ", ")...)
			}
		}
		slices.Sort(named)
		return unless(slices.Equal(slices.Compact(named), members), "%s does not name just %v: %s", id, members, out)
	})
}
