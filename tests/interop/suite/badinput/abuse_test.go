package badinput

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/net/http2"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"mainstay.dev/tests/interop/starter"
	"mainstay.dev/tests/interop/suite/harness"
)

const (
	// crowd is the number of idle connections. BADINPUT_CONNECTIONS sets another number.
	crowd = 2000
	// perConnection is the maximum memory for each connection that has not authenticated yet, and
	// slackBytes is what the process may use in addition.
	perConnection, slackBytes = 64 << 10, 48 << 20
	// samples is the number of timed calls of well-behaved clients. quietSamples is used with a release
	// build on an idle machine (BADINPUT_QUIET). It is large enough that less than one percent of the
	// calls are made before the server recognises an attack.
	samples, quietSamples = 2000, 10000
	// samplingTimeout limits the time for these calls, because each may wait for a CPU on a busy machine. With
	// fewer than `enough` samples, the 99th percentile has no meaning.
	samplingTimeout, enough = 20 * time.Second, 200
	// On an idle machine, calls may take twice as long as without an attack, plus `spared`, which
	// covers the variation between runs. On all other machines, the limit is ten times as long, plus `busy`.
	spared, busy = 5 * time.Millisecond, time.Second
	// attackers is the number of simultaneous attacking connections.
	attackers = 4
)

// attack is what one connection does until ctx ends. It returns when the server closes the
// connection, and is then started again on a new one.
type attack func(ctx context.Context, conn net.Conn)

// attacks maps names to attacks.
var attacks = map[string]attack{
	"rapid reset":                rapidReset,
	"continuation without end":   continuation,
	"pings":                      pings,
	"settings":                   settings,
	"empty data":                 emptyData,
	"window updates":             windowUpdates,
	"connecting and hanging up":  func(context.Context, net.Conn) {},
	"priorities":                 priorities,
	"headers that are too large": largeHeaders,
}

// leaveAlone uses as much CPU time as an attack, but sends nothing to the server. It shows how much of
// the delay is caused by the busy machine.
const leaveAlone = "nothing but computing"

// attackVar is the environment variable that turns a process of this test into an attacker. Its
// value is "NAME@ADDRESS".
const attackVar = "BADINPUT_ATTACK"

// TestMain also runs the attacks, each in its own process with a low priority. Otherwise their CPU time
// would be mistaken for the server's.
func TestMain(m *testing.M) {
	name, addr, found := strings.Cut(os.Getenv(attackVar), "@")
	if !found {
		os.Exit(m.Run())
	}
	_ = syscall.Setpriority(syscall.PRIO_PROCESS, 0, 19)
	attack := attacks[name]
	if name == leaveAlone {
		attack = computing
	}
	ctx, cancel := context.WithCancel(context.Background())
	done, begun := make(chan int, attackers), make(chan struct{}, attackers)
	for range attackers {
		go func() { done <- attackUntilEnd(ctx, addr, attack, begun) }()
	}
	for range attackers {
		<-begun
	}
	fmt.Println("begun")
	// The parent process stops this one by closing its standard input.
	_, _ = io.Copy(io.Discard, os.Stdin)
	cancel()
	rounds := 0
	for range attackers {
		rounds += <-done
	}
	fmt.Println(rounds)
}

// attackUntilEnd repeats an attack, and returns the number of connections that it used.
func attackUntilEnd(ctx context.Context, addr string, attack attack, begun chan<- struct{}) int {
	rounds, hasBegun := 0, false
	for ; ctx.Err() == nil; rounds++ {
		if conn, err := net.Dial("tcp", addr); err == nil {
			if !hasBegun {
				begun <- struct{}{}
				hasBegun = true
			}
			stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
			attack(ctx, conn)
			stop()
			_ = conn.Close()
		}
	}
	return rounds
}

// TestAbuse runs attacks that cost the attacker little and the server much, and that need no
// authentication. Well-behaved clients must not be delayed much more than they are on an equally busy
// machine without an attack.
func TestAbuse(t *testing.T) {
	// It does not depend on the attack, and keeps all processors busy for seconds.
	before, _, _ := measureDuring(t, harness.Start(t, harness.MustTarget(t), harness.Options{}), leaveAlone)
	for name := range attacks {
		t.Run(name, func(t *testing.T) {
			s := harness.Start(t, harness.MustTarget(t), harness.Options{})
			during, grown, rounds := measureDuring(t, s, name)
			t.Logf("p99 %v beside a busy processor, %v beside %d connections, %d KiB more", before, during, rounds, grown>>10)
			judge(t, before, during, grown, 0)
			assertServes(t, s)
		})
	}
}

// measureDuring measures the latency of other clients during an attack, the growth of the server's memory,
// and the number of connections that the attack used.
func measureDuring(t *testing.T, s *harness.Server, name string) (p99 time.Duration, grown, rounds int) {
	t.Helper()
	// A first run, so that the server's one-time allocations are not measured.
	latency(t, s)
	memory := resident(t, s)
	attacker := exec.Command(os.Args[0])
	attacker.Env = append(os.Environ(), attackVar+"="+name+"@"+s.Addr)
	input, err := attacker.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	stdout, err := attacker.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	attacker.Stderr = os.Stderr
	if err := attacker.Start(); err != nil {
		t.Fatal(err)
	}
	output := bufio.NewReader(stdout)
	if line, err := output.ReadString('\n'); line != "begun\n" {
		t.Fatalf("%q, %v", line, err)
	}
	p99 = latency(t, s)
	grown = resident(t, s) - memory
	_ = input.Close()
	line, _ := output.ReadString('\n')
	if err := attacker.Wait(); err != nil {
		t.Errorf("the attacker: %v", err)
	}
	rounds, err = strconv.Atoi(strings.TrimSpace(line))
	if err != nil || rounds < attackers {
		t.Errorf("%q connections, %v: that was no attack", line, err)
	}
	return p99, grown, rounds
}

// TestCancels simulates not an attack but a busy client that cancels a thousand calls a second on one
// connection. Each of its calls is reset, and none may fail for another reason.
func TestCancels(t *testing.T) {
	const rate, seconds = 1000, 5
	s := harness.Start(t, harness.MustTarget(t), harness.Options{})
	c := s.Client(t)
	ticks := time.NewTicker(time.Second / rate)
	defer ticks.Stop()
	results := make(chan error, rate*seconds)
	for i := range rate * seconds {
		<-ticks.C
		ctx, cancel := context.WithCancel(harness.Context(t, time.Minute))
		go func() {
			_, err := c.KV.Range(ctx, &pb.RangeRequest{Key: []byte("k")})
			results <- err
		}()
		// The call is cancelled before it is sent, while it is in progress, or after its end.
		time.AfterFunc(time.Duration(i%10)*100*time.Microsecond, cancel)
	}
	canceled := 0
	for range rate * seconds {
		switch err := <-results; status.Code(err) {
		case codes.OK:
		case codes.Canceled:
			canceled++
		default:
			t.Fatal(err)
		}
	}
	t.Logf("%d of %d calls were canceled", canceled, rate*seconds)
	if canceled < rate*seconds/10 {
		t.Error("too few to tell")
	}
	assertServes(t, s)
}

// TestCrowd opens connections that send nothing, or only a part of a request.
func TestCrowd(t *testing.T) {
	count := crowd
	if text := os.Getenv("BADINPUT_CONNECTIONS"); text != "" {
		var err error
		if count, err = strconv.Atoi(text); err != nil {
			t.Fatal(err)
		}
	}
	raiseLimit(t, count)
	for name, words := range map[string]string{
		"nothing":           "",
		"half a preface":    http2.ClientPreface[:10],
		"a preface":         http2.ClientPreface,
		"half a request":    "GET /health HTTP/1.1\r\nHost: x\r\n",
		"half a handshake":  "\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03",
		"half a big header": http2.ClientPreface + "\x00\x00\x00\x04\x00\x00\x00\x00\x00\x00\x40\x00\x01\x00\x00\x00\x00\x01",
	} {
		t.Run(name, func(t *testing.T) {
			certs, err := harness.NewTLS(t.TempDir(), "anybody")
			if err != nil {
				t.Fatal(err)
			}
			secure := name == "nothing" || name == "half a handshake"
			opts := harness.Options{Metrics: true}
			if secure {
				opts.TLS = certs
			}
			s := harness.Start(t, harness.MustTarget(t), opts)
			before, memory := latency(t, s), resident(t, s)
			conns := make([]net.Conn, 0, count)
			defer func() {
				for _, conn := range conns {
					_ = conn.Close()
				}
			}()
			for range count {
				conn, err := net.Dial("tcp", s.Addr)
				if err != nil {
					t.Fatalf("after %d connections: %v", len(conns), err)
				}
				conns = append(conns, conn)
				if _, err := io.WriteString(conn, words); err != nil {
					t.Fatal(err)
				}
			}
			during := latency(t, s)
			grown := resident(t, s) - memory
			t.Logf("p99 %v before, %v beside %d connections, %d KiB more", before, during, count, grown>>10)
			judge(t, before, during, grown, count)
			if secure || name == "half a big header" {
				// The server must close the connection soon. The other cases are not checked: without TLS,
				// a client has a minute to start its first request.
				_ = conns[0].SetReadDeadline(time.Now().Add(30 * time.Second))
				if _, err := io.Copy(io.Discard, conns[0]); err != nil && !strings.Contains(err.Error(), "reset") {
					t.Errorf("it is still open: %v", err)
				}
			}
		})
	}
}

func judge(t *testing.T, before, during time.Duration, grown, connections int) {
	t.Helper()
	bound := 10*before + busy
	if quiet() {
		bound = 2*before + spared
	}
	if during > bound {
		t.Errorf("others' p99 is %v, was %v", during, before)
	}
	if bound := connections*perConnection + slackBytes; grown > bound {
		t.Errorf("%d KiB more for %d connections", grown>>10, connections)
	}
}

// quiet returns whether this test is the only load on the machine.
func quiet() bool {
	return os.Getenv("BADINPUT_QUIET") != ""
}

// latency returns the 99th percentile of the durations of a well-behaved client's calls.
func latency(t *testing.T, s *harness.Server) time.Duration {
	t.Helper()
	c := s.Client(t)
	ctx := harness.Context(t, time.Minute)
	count := samples
	if quiet() {
		count = quietSamples
	}
	times := make([]time.Duration, 0, count)
	first := time.Now()
	for len(times) < count && (len(times) < enough || time.Since(first) < samplingTimeout) {
		begun := time.Now()
		if _, err := c.KV.Range(ctx, &pb.RangeRequest{Key: []byte("k")}); err != nil {
			t.Fatalf("after %d calls: %v", len(times), err)
		}
		times = append(times, time.Since(begun))
	}
	slices.Sort(times)
	return times[len(times)*99/100]
}

// resident returns the resident memory of the server in bytes.
func resident(t *testing.T, s *harness.Server) int {
	t.Helper()
	bytes, err := starter.Resident(s.Pid())
	if err != nil {
		t.Fatal(err)
	}
	return bytes
}

// raiseLimit raises the limit on open files, so that this process and its children can hold count
// connections.
func raiseLimit(t *testing.T, count int) {
	t.Helper()
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		t.Fatal(err)
	}
	if int(limit.Max) < count+200 {
		harness.Missing(t, fmt.Sprintf("only %d files may be open", limit.Max))
	}
	limit.Cur = limit.Max
	if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		t.Fatal(err)
	}
}

// begin sends the HTTP/2 preface, and discards everything that it receives.
func begin(conn net.Conn) *http2.Framer {
	go func() { _, _ = io.Copy(io.Discard, conn) }()
	_, _ = io.WriteString(conn, http2.ClientPreface)
	framer := http2.NewFramer(conn, nil)
	_ = framer.WriteSettings()
	return framer
}

// until repeats a step until ctx ends or the server closes the connection.
func until(ctx context.Context, step func(i uint32) error) {
	for i := uint32(0); ctx.Err() == nil && i < 1<<30; i++ {
		if step(i) != nil {
			return
		}
	}
}

// computing implements [leaveAlone].
func computing(ctx context.Context, _ net.Conn) {
	for ctx.Err() == nil {
	}
}

func rapidReset(ctx context.Context, conn net.Conn) {
	framer, block := begin(conn), properBlock()
	until(ctx, func(i uint32) error {
		id := 2*i + 1
		if err := framer.WriteHeaders(http2.HeadersFrameParam{StreamID: id, BlockFragment: block, EndHeaders: true}); err != nil {
			return err
		}
		return framer.WriteRSTStream(id, http2.ErrCodeCancel)
	})
}

func continuation(ctx context.Context, conn net.Conn) {
	framer, block := begin(conn), make([]byte, 16<<10)
	if framer.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, BlockFragment: properBlock()}) != nil {
		return
	}
	until(ctx, func(uint32) error { return framer.WriteContinuation(1, false, block) })
}

func pings(ctx context.Context, conn net.Conn) {
	framer := begin(conn)
	until(ctx, func(i uint32) error { return framer.WritePing(false, [8]byte{byte(i)}) })
}

func settings(ctx context.Context, conn net.Conn) {
	framer := begin(conn)
	until(ctx, func(i uint32) error {
		return framer.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: 1<<16 + i%2})
	})
}

func emptyData(ctx context.Context, conn net.Conn) {
	framer := begin(conn)
	if framer.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, BlockFragment: properBlock(), EndHeaders: true}) != nil {
		return
	}
	until(ctx, func(uint32) error { return framer.WriteData(1, false, nil) })
}

func windowUpdates(ctx context.Context, conn net.Conn) {
	framer := begin(conn)
	until(ctx, func(uint32) error { return framer.WriteWindowUpdate(0, 1) })
}

func priorities(ctx context.Context, conn net.Conn) {
	framer := begin(conn)
	until(ctx, func(i uint32) error {
		return framer.WritePriority(2*(i%10000)+1, http2.PriorityParam{Weight: 1})
	})
}

func largeHeaders(ctx context.Context, conn net.Conn) {
	framer, block := begin(conn), make([]byte, 16<<10)
	until(ctx, func(i uint32) error {
		if err := framer.WriteHeaders(http2.HeadersFrameParam{StreamID: 2*i + 1, BlockFragment: properBlock()}); err != nil {
			return err
		}
		for n := range 8 {
			if err := framer.WriteContinuation(2*i+1, n == 7, block); err != nil {
				return err
			}
		}
		return nil
	})
}
