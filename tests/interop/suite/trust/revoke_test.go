package trust

import (
	"bytes"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"testing"
	"time"

	"mainstay.dev/tests/interop/starter"
)

// connect opens a connection that has been served once.
func (s *site) connect(pair tls.Certificate, m *machine) *tls.Conn {
	conn, err := tls.Dial("tcp", m.Addr, showing(pair))
	s.check(err)
	s.Cleanup(func() { _ = conn.Close() })
	s.check(ask(conn))
	return conn
}

func ask(conn *tls.Conn) error {
	_, sent := conn.Write([]byte("GET /version HTTP/1.1\r\nHost: localhost\r\n\r\n"))
	limited := conn.SetReadDeadline(time.Now().Add(time.Minute))
	_, read := conn.Read(make([]byte, 4096))
	return errors.Join(sent, limited, read)
}

func (s *site) awaitFile(name, text string) {
	s.Helper()
	s.await(func() error {
		content, _ := os.ReadFile(s.path(name))
		return unless(strings.Contains(string(content), text), "%s lacks %s", name, text)
	})
}

// flagged has etcd's flags for the files of a machine.
func flagged(m *machine) (flags []string) {
	for _, side := range []string{"--", "--peer-"} {
		flags = append(flags, side+"cert-file=certs/"+m.Name+".crt", side+"key-file=certs/"+m.Name+".key", side+"trusted-ca-file=certs/ca.crt", side+"client-cert-auth")
	}
	return flags
}

func TestRevocationIsRefusedOrFinal(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1)
	db1, root := s.machines[0], s.pair("root")
	s.found()
	for _, line := range []string{"etcdctl user add root --no-password", "etcdctl user grant-role root root", "etcdctl auth enable",
		"cert user ann", "cert init --dir other", "cert user root --dir other"} {
		s.run(line)
	}
	s.refused("cert revoke db1", "would cut off db1")
	s.refused("cert revoke root", "last root")
	s.refused("cert revoke root --user db1", "last root")
	s.refused("cert revoke anne", "no certificate with the name")
	s.refused("cert revoke certs/ca.crt", "cannot be revoked")
	s.refused("cert revoke other/root.crt", "is not signed by the authority")
	s.refused("cert revoke root --dir other", "no member of this cluster trusts")
	s.refused("cert revoke ann --user ann", "nothing was changed")
	s.refused("put mainstay/revoked/x y --user ann", "permission denied")

	// The list of an authority with the same name revokes nothing.
	s.run("cert revoke root --dir other --offline")
	s.write("db1/certs/ca.crl", s.read("other/ca.crl"))
	s.awaitFinding("trust-differs", "fail", "db1")
	s.check(os.Remove(s.path("db1/certs/ca.crl")))

	// Release 1.0 kept no record of what it overwrote.
	unrecorded := s.pair("ann")
	open := s.connect(unrecorded, db1)
	s.check(os.CopyFS(s.path("copy"), os.DirFS(s.path("certs"))))
	s.run("cert user ann --overwrite")
	s.check(errors.Join(os.RemoveAll(s.path("certs/issued")), os.RemoveAll(s.path("certs/earlier"))))
	s.run("cert revoke ann --replaced")
	s.expect(unrecorded, false)
	s.expect(s.pair("ann"), true)
	s.await(func() error { return unless(ask(open) != nil, "the connection stays open") })
	s.run("cert renew ann --dir copy")
	s.expect(s.pair("../copy/ann"), false)

	s.refused("cert reset db1/data --yes", "is running")
	saved := string(s.read("db1/data/member/mainstay/revocations.json"))
	s.run("cert revoke root --offline")
	s.copy(db1, "ca.crl")
	s.expect(root, false)
	s.await(func() error {
		return unless(string(s.read("db1/data/member/mainstay/revocations.json")) != saved, "the list is not saved")
	})
	s.stop(db1)
	s.check(os.Remove(s.path("db1/certs/ca.crl")))
	s.start(db1)
	s.expect(root, false)
	s.stop(db1)
	s.copy(db1, "ca.crl")
	s.run("cert reset db1/data --yes")
	s.start(db1)
	s.expect(root, true)
}

func TestSnapshotRestoreWarnsOfLaterRevocations(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1)
	s.found()
	s.run("cert user ann")
	for _, warns := range []bool{false, true} {
		if warns {
			s.run("cert revoke ann")
		}
		s.run("etcdctl snapshot save saved.db")
		for n, command := range []string{"etcdutl snapshot restore", "restore --from"} {
			url := "https://" + starter.KeepAddress(s)
			out := s.run(fmt.Sprintf("%s saved.db --data-dir %v%d --initial-advertise-peer-urls %s --initial-cluster default=%[4]s", command, warns, n, url))
			s.check(unless(strings.Contains(out, " cert sync") == warns, "%s: %s", command, out))
		}
	}
}

func TestMembersWithTheFlagsOfEtcd(t *testing.T) {
	t.Parallel()
	s := newSite(t, 2)
	s.run("cert user ann")
	s.run("cert sync --offline")
	for _, m := range s.machines {
		s.copy(m, "ca.crl")
		s.launch(m, s.binary, append([]string{"server", starter.InitialCluster(s.machines...), "--client-crl-file=certs/ca.crl"}, flagged(m)...)...)
	}
	s.found()
	ann := s.pair("ann")
	open := s.connect(ann, s.machines[1])
	s.run("cert revoke ann --offline")
	s.copy(s.machines[0], "ca.crl")
	s.awaitFinding("trust-differs", "fail", "db2")
	s.run("cert sync")
	s.expect(ann, false)
	s.await(func() error { return unless(ask(open) != nil, "the connection stays open") })
	s.awaitFinding("trust-differs", "fail")
}

func TestAJoinerLearnsThatItIsBarred(t *testing.T) {
	t.Parallel()
	s := newSite(t, 3)
	s.found()
	db3 := s.machines[2]
	s.stop(db3)
	s.refused("cert revoke db3", "would cut off db3")
	s.insist("member remove db3 --yes --if-exists")
	s.expect(s.pair("db3"), false)
	s.check(os.RemoveAll(s.path("db3/data")))
	s.spawn(db3, "--join=https://"+s.machines[0].Addr)
	s.awaitLog(db3, "A successor needs a new key")
}

// TestRevocationDuringAHang has a request wait on an open connection while its certificate is revoked.
func TestRevocationDuringAHang(t *testing.T) {
	t.Parallel()
	s := newSite(t, 3)
	s.found()
	s.run("cert user ian")
	ian, hung := s.pair("ian"), s.machines[0]
	conn := s.connect(ian, hung)
	s.check(hung.process.Pause())
	s.await(func() error {
		out, _ := s.try("cert revoke ian --timeout 3s")
		return unless(strings.Contains(out, "the list is stored"), "%s", out)
	})
	_, err := conn.Write([]byte("GET /version HTTP/1.1\r\nHost: localhost\r\n\r\n"))
	s.check(errors.Join(err, hung.process.Resume()))
	answer, _ := io.ReadAll(conn)
	// The answer to the first request may have come in two pieces.
	s.check(unless(!bytes.Contains(answer, []byte("HTTP/1.1")), "the revoked key was served: %s", answer))
	s.expect(s.pair("root"), true)
}

// TestLostMachineAndFullDatabase follows the errors until a lost machine's key is refused.
func TestLostMachineAndFullDatabase(t *testing.T) {
	t.Parallel()
	s := newSite(t, 3)
	for _, m := range s.machines {
		s.spawn(m, starter.InitialCluster(s.machines...), "--quota-backend-bytes=1048576")
	}
	s.found()
	lost := s.pair("db3")
	s.machines[2].process.Kill()
	for n := 0; ; n++ {
		out, _ := s.try(fmt.Sprintf("put junk/%d %s", n, strings.Repeat("x", 100_000)))
		if strings.Contains(out, "space exceeded") {
			break
		}
		s.check(unless(n < 1000, "the database does not fill: %.200s", out))
	}
	s.await(func() error {
		out, _ := s.try("member remove db3 --yes")
		return unless(strings.Contains(out, "member remove db3 --keep-certificate"), "%s", out)
	})
	s.insist("member remove db3 --keep-certificate --yes --if-exists")
	s.refused("cert revoke db3", "into the --certs-dir of db1")
	for _, m := range s.up() {
		s.copy(m, "ca.crl")
	}
	s.insist("cert sync")
	s.expect(lost, false)
}
