package sites

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"mainstay.dev/tests/interop/suite/harness"
)

const (
	// far is the position of the member that is 60 ms away from the others, if there is one.
	far    = 2
	oneWay = 30 * time.Millisecond
	// limit is the time for anything that must happen eventually.
	limit = time.Minute
)

// full repeats faults many times. It is a variable of the environment,
// because flags do not reach the process in the namespace.
var full = os.Getenv("SITES_FULL") != ""

// released is an earlier release, if MAINSTAY_RELEASED names one.
var released = harness.Binary{Label: "released", Path: os.Getenv("MAINSTAY_RELEASED"), Prefix: []string{"server"}}

// site is a cluster of three, with our binary for the commands.
type site struct {
	*harness.Cluster
	t    *testing.T
	ours harness.Binary
}

// inside skips the test for etcd as the target. See [harness.Inside] for the result.
func inside(t *testing.T) bool {
	t.Helper()
	if !harness.MustTarget(t).IsMainstay() {
		t.Skip("skipped: etcd has neither priorities nor the gate")
	}
	return harness.Inside(t)
}

func host(member int) string { return fmt.Sprintf("10.69.0.%d", member+1) }

// places gives each member its own address, and these environment variables.
func placements(t *testing.T, variables ...string) []harness.Placement {
	t.Helper()
	all := make([]harness.Placement, 3)
	for i := range all {
		if out, err := exec.Command("ip", "address", "add", host(i)+"/32", "dev", "lo").CombinedOutput(); err != nil {
			t.Fatalf("ip: %v: %s", err, out)
		}
		all[i].Host = host(i)
		if i < len(variables) {
			all[i].Command = append([]string{"env"}, strings.Fields(variables[i])...)
		}
	}
	return all
}

func start(t *testing.T, placements []harness.Placement, args []string, bins ...harness.Binary) *site {
	t.Helper()
	return &site{harness.StartPlacedCluster(t, args, placements, bins...), t, harness.MustTarget(t)}
}

// startStretched starts a cluster in which all connections from and to the far member are delayed.
func startStretched(t *testing.T, variables ...string) *site {
	t.Helper()
	all := placements(t, variables...)
	for i := range all {
		all[i].Front = func(peer string) string { return relay(t, i, peer) }
	}
	ours := harness.MustTarget(t)
	// With this gate, members connect from their own address, by which the relays know them.
	return start(t, all, []string{"--feature-gates=SetMemberLocalAddr=true"}, ours, ours, ours)
}

// relay forwards connections to a member's peer port, and returns its own address. It stops
// listening while the member does, so that the others see refused connections.
func relay(t *testing.T, member int, peer string) string {
	front := net.JoinHostPort(host(member), "12380")
	go func() {
		for ctx := t.Context(); ctx.Err() == nil; time.Sleep(5 * time.Millisecond) {
			if probe, err := net.Dial("tcp", peer); err == nil {
				_ = probe.Close()
				forward(ctx, member, front, peer)
			}
		}
	}()
	return front
}

// forward returns when the member refuses a connection.
func forward(ctx context.Context, member int, front, peer string) {
	listener, err := net.Listen("tcp", front)
	if err != nil {
		return
	}
	defer listener.Close()
	defer context.AfterFunc(ctx, func() { _ = listener.Close() })()
	for {
		from, err := listener.Accept()
		if err != nil {
			return
		}
		to, err := net.Dial("tcp", peer)
		if err != nil {
			_ = from.Close()
			return
		}
		var delay time.Duration
		if member == far || strings.HasPrefix(from.RemoteAddr().String(), host(far)+":") {
			delay = oneWay
		}
		go copyLate(to, from, delay)
		go copyLate(from, to, delay)
	}
}

func copyLate(to io.WriteCloser, from io.Reader, delay time.Duration) {
	type chunk struct {
		data []byte
		due  time.Time
	}
	chunks := make(chan chunk, 1024)
	go func() {
		defer close(chunks)
		buffer := make([]byte, 32<<10)
		for {
			n, err := from.Read(buffer)
			chunks <- chunk{append([]byte(nil), buffer[:n]...), time.Now().Add(delay)}
			if err != nil {
				return
			}
		}
	}()
	for c := range chunks {
		time.Sleep(time.Until(c.due))
		_, _ = to.Write(c.data)
	}
	_ = to.Close()
}

// run runs a command of ours with all members as endpoints, and returns its output and exit code.
func (s *site) run(ctx context.Context, line string) (string, int) {
	endpoints := fmt.Sprintf("--endpoints=%s:2379,%s:2379,%s:2379", host(0), host(1), host(2))
	cmd := exec.CommandContext(ctx, s.ours.Path, append(strings.Fields(line), endpoints)...)
	out, err := cmd.CombinedOutput()
	if exit := new(exec.ExitError); err != nil && !errors.As(err, &exit) {
		return err.Error(), -1
	}
	return strings.Join(strings.Fields(string(out)), " "), cmd.ProcessState.ExitCode()
}

// expect runs a command once. It must exit with this code and print all these texts.
func (s *site) expect(code int, line string, texts ...string) string {
	s.t.Helper()
	out, got := s.run(harness.Context(s.t, limit), line)
	for _, text := range append(texts, "") {
		if got != code || !strings.Contains(out, text) {
			s.t.Fatalf("%s: want %d and %q, got %d: %s", line, code, text, got, out)
		}
	}
	return out
}

// await repeats a command until it prints the text.
func (s *site) await(line, text string) {
	s.t.Helper()
	var last string
	for ctx := harness.Context(s.t, limit); ctx.Err() == nil; time.Sleep(200 * time.Millisecond) {
		if out, code := s.run(ctx, line); strings.Contains(out, text) {
			return
		} else if code >= 0 {
			last = out
		}
	}
	s.t.Fatalf("%s: no %q in: %s", line, text, last)
}

// put writes through a new connection to a member.
func put(ctx context.Context, member int) error {
	c, err := harness.Dial(host(member) + ":2379")
	if err != nil {
		return err
	}
	defer c.Close()
	_, err = c.KV.Put(ctx, &pb.PutRequest{Key: []byte("probe")})
	return err
}

// load writes through all members until the test ends, whether that succeeds or not.
func load(t *testing.T) {
	for member := range 3 {
		go func() {
			for ; t.Context().Err() == nil; time.Sleep(30 * time.Millisecond) {
				_ = put(t.Context(), member)
			}
		}()
	}
}

// rounds returns how often a fault is repeated.
func rounds(short, long int) int {
	if full {
		return long
	}
	return short
}
