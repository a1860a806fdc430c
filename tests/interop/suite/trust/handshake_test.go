package trust

import (
	"crypto/tls"
	"net"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"mainstay.dev/tests/interop/starter"
)

func TestKeyExchange(t *testing.T) {
	t.Parallel()
	s := newSite(t, 2)
	db1, db2, metrics := s.machines[0], s.machines[1], starter.KeepAddress(s)
	s.start(db1, "--listen-metrics-urls=https://"+metrics)
	for _, address := range []string{db1.Addr, db1.PeerAddr, metrics} {
		for version, expected := range map[uint16]tls.CurveID{tls.VersionTLS13: tls.X25519MLKEM768, tls.VersionTLS12: tls.X25519} {
			config := showing(s.pair("db2"))
			config.MaxVersion = version
			config.CurvePreferences = []tls.CurveID{tls.X25519MLKEM768, tls.X25519, tls.CurveP256}
			conn, err := tls.Dial("tcp", address, config)
			s.check(err)
			s.check(unless(conn.ConnectionState().CurveID == expected, "%s chooses %v", address, conn.ConnectionState().CurveID))
			s.check(conn.Close())
		}
	}
	// A server of Go stands in for the other side of a command and of a member.
	for _, curve := range []tls.CurveID{tls.X25519MLKEM768, tls.X25519} {
		for _, call := range []func(url string) *starter.Process{
			func(url string) *starter.Process {
				return starter.Run(s, exec.Command(s.binary, "get", "a", "--timeout=1m", "--certs-dir", s.path("certs"), "--endpoints", url))
			},
			func(url string) *starter.Process {
				s.check(os.RemoveAll(s.path("db2/data")))
				s.spawn(db2, "--initial-cluster=go="+url+",db2=https://"+db2.PeerAddr)
				return db2.process
			},
		} {
			listener, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{Certificates: []tls.Certificate{s.pair("db1")}, CurvePreferences: []tls.CurveID{curve}})
			s.check(err)
			caller := call("https://" + listener.Addr().String())
			conn, err := listener.Accept()
			s.check(err)
			s.check(conn.(*tls.Conn).Handshake())
			s.check(unless(!conn.(*tls.Conn).ConnectionState().HelloRetryRequest, "%v takes a second hello", curve))
			caller.Kill()
			_, _ = conn.Close(), listener.Close()
		}
	}
}

func TestChecksOfPortsAndAFileThatHangs(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1)
	db1 := s.machines[0]
	s.found()
	for _, sent := range []string{"", "no TLS"} {
		for _, address := range []string{db1.Addr, db1.PeerAddr} {
			conn, err := net.Dial("tcp", address)
			s.check(err)
			_, _ = conn.Write([]byte(sent))
			s.check(conn.Close())
		}
	}
	open := s.connect(s.pair("root"), db1)
	// A check of the next start that is under way would hang on the pipe, and report that instead. None begins while the
	// file is invalid.
	s.check(os.Truncate(s.path("db1/certs/db1.crt"), 0))
	s.awaitFinding("tls-files", "fail", "db1")
	s.check(syscall.Mkfifo(s.path("pipe"), 0o600))
	s.check(os.Rename(s.path("pipe"), s.path("db1/certs/db1.crt")))
	s.expect(s.pair("root"), true)
	s.check(ask(open))
	s.awaitLog(db1, "db1.crt is not a regular file")
	s.awaitFinding("tls-files", "fail", "db1")
	s.equip(db1)
	s.awaitFinding("tls-files", "fail")
	s.check(unless(strings.Count(db1.process.Log(), "rejected connection") == 2, "only the connections with bytes are warnings: %s", db1.process.Log()))
}

// TestHandshakeCost prints the CPU time that a member needs for a connection with one request.
func TestHandshakeCost(t *testing.T) {
	count := number("TRUST_HANDSHAKES", 0)
	if count == 0 {
		t.Skip("skipped: a measurement, which TRUST_HANDSHAKES asks for")
	}
	s := newSite(t, 1)
	s.found()
	db1, root := s.machines[0], s.pair("root")
	before, err := starter.CPUTime(db1.process.Pid())
	s.check(err)
	for range count {
		s.expect(root, true)
	}
	after, err := starter.CPUTime(db1.process.Pid())
	s.check(err)
	t.Logf("%d µs for each", (after-before).Microseconds()/int64(count))
}
