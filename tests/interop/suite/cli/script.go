// Package cli runs upstream's etcdctl with upstream's server and with the server under test, and
// compares the outputs.
package cli

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"mainstay.dev/tests/interop/suite/harness"
)

// commandLimit is the maximum duration of one command. `check perf` takes a minute.
const commandLimit = 2 * time.Minute

// alarmMember is the member id for which alarms are raised.
const alarmMember = 0xabc

// command is one call of etcdctl. Words in braces are placeholders: {lease} stands for a text that
// an earlier command captured, and {dir} for a directory of this server.
type command struct {
	args  []string
	stdin string
	// until is for commands that do not exit on their own. Once the output contains this text, the
	// command is interrupted.
	until string
	// capture is the name under which the text matched by the first group of pattern is stored.
	capture string
	pattern *regexp.Regexp
	// alarm raises an alarm on the server before the command runs.
	alarm bool
	// loose replaces all numbers and column widths, for tables with sizes and indexes.
	loose bool
}

// ctl creates a command from words that are separated by spaces.
func ctl(words string) command { return command{args: strings.Fields(words)} }

func (c command) with(stdin string) command        { c.stdin = stdin; return c }
func (c command) interruptedAt(out string) command { c.until = out; return c }
func (c command) loosely() command                 { c.loose = true; return c }
func (c command) underAlarm() command              { c.alarm = true; return c }
func (c command) capturing(name, pattern string) command {
	c.capture, c.pattern = name, regexp.MustCompile(pattern)
	return c
}

// arg adds arguments that may contain spaces or be empty.
func (c command) arg(words ...string) command {
	c.args = append(append([]string{}, c.args...), words...)
	return c
}

// target is a server on which commands are run.
type target struct {
	binary   string
	endpoint string
	client   *harness.Client
	// words maps placeholders to their values.
	words map[string]string
}

// result is the normalised output of a command.
type result struct {
	stdout, stderr string
	exit           int
}

func (r result) String() string {
	return fmt.Sprintf("exit %d\n--- stdout\n%s--- stderr\n%s", r.exit, r.stdout, r.stderr)
}

// run runs etcdctl once.
func (t *target) run(ctx context.Context, c command) (result, error) {
	ctx, cancel := context.WithTimeout(ctx, commandLimit)
	defer cancel()
	if c.alarm {
		raise := &pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, MemberID: alarmMember, Alarm: pb.AlarmType_NOSPACE}
		if _, err := t.client.Maintenance.Alarm(ctx, raise); err != nil {
			return result{}, err
		}
	}
	args := append([]string{"--endpoints=" + t.endpoint}, c.args...)
	for i := range args {
		args[i] = t.expand(args[i])
	}
	cmd := exec.CommandContext(ctx, t.binary, args...)
	// Etcdctl prints a warning about variables that it does not know.
	cmd.Env = []string{"ETCDCTL_API=3", "PATH=" + os.Getenv("PATH"), "HOME=" + t.words["dir"]}
	var stderr bytes.Buffer
	stdout := NewOutput(c.until)
	cmd.Stdout, cmd.Stderr = stdout, &stderr
	in, err := cmd.StdinPipe()
	if err != nil {
		return result{}, err
	}
	if err := cmd.Start(); err != nil {
		return result{}, err
	}
	if _, err := io.WriteString(in, t.expand(c.stdin)); err != nil {
		return result{}, err
	}
	if c.until == "" {
		_ = in.Close()
	}
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	select {
	case <-stdout.Reached():
		_ = cmd.Process.Signal(os.Interrupt)
		err = <-ended
	case err = <-ended:
	}
	if ctx.Err() != nil {
		return result{}, fmt.Errorf("etcdctl %q did not end; so far it printed %q, %q", args, stdout.String(), stderr.String())
	}
	var failed *exec.ExitError
	if err != nil && !errors.As(err, &failed) {
		return result{}, err
	}
	if c.pattern != nil {
		m := c.pattern.FindStringSubmatch(stdout.String())
		if m == nil {
			return result{}, fmt.Errorf("etcdctl %q printed %q, %q", args, stdout.String(), stderr.String())
		}
		t.words[c.capture] = m[1]
	}
	r := result{t.normalise(stdout.String(), c.loose), t.normalise(DropLog(stderr.String()), c.loose), cmd.ProcessState.ExitCode()}
	if strings.HasSuffix(r.stdout, verdict) {
		// The result and the exit code depend on the speed of the machine.
		r.exit = 0
	}
	return r, nil
}

func (t *target) expand(s string) string {
	for name, value := range t.words {
		s = strings.ReplaceAll(s, "{"+name+"}", value)
	}
	return s
}

// DropLog removes log lines of the client, because they contain times. It also removes the warning
// that our client prints instead when it cannot connect to a server.
func DropLog(stderr string) string {
	var kept []string
	for _, line := range strings.SplitAfter(stderr, "\n") {
		if !strings.HasPrefix(line, `{"level"`) && !strings.HasPrefix(line, "Warning: cannot connect to ") {
			kept = append(kept, line)
		}
	}
	return strings.Join(kept, "")
}

// verdict replaces the outcome of `check perf`.
const verdict = "VERDICT\n"

// normalisation replaces texts that differ between runs.
var normalisation = []struct {
	pattern *regexp.Regexp
	with    string
}{
	{regexp.MustCompile(`(PASS: )?(Slowest request took|Stddev)( is| too high:| too long:)? [0-9.]+s\n`), "$2\n"},
	{regexp.MustCompile(`took( =)? [0-9.]+(µs|ms|s)`), "took TIME"},
	{regexp.MustCompile(`"took": ?"[^"]*"`), `"took":"TIME"`},
	{regexp.MustCompile(`"(raft_?[tT]erm|raft_?[iI]ndex|raftAppliedIndex|dbSize|dbSizeInUse)":\d+`), `"$1":N`},
	{regexp.MustCompile(`"(RaftTerm|RaftIndex|RaftAppliedIndex|DBSize|DBSizeInUse|Took)" : \S+`), `"$1" : N`},
	{regexp.MustCompile(`remaining\(\d+s\)`), "remaining(N)"},
	{regexp.MustCompile(`"ttl":\d+`), `"ttl":N`},
	{regexp.MustCompile(`"TTL" : \d+`), `"TTL" : N`},
	// These patterns hide the progress bar and output that depends on the speed of the machine.
	// With etcdctl 3.4, the bar may be printed before the next line.
	{regexp.MustCompile(`Compacting with revision \d+\n?`), ""},
	{regexp.MustCompile(`\r?[ \t]*\d+ / \d+ [^\r\n]*[\r\n]*`), ""},
	{regexp.MustCompile(`PASS: Throughput is \d+ writes/s`), "PASS: Throughput"},
	{regexp.MustCompile(`(?m)^(Stddev\n)(PASS|FAIL)$`), "${1}" + strings.TrimSpace(verdict)},
	{regexp.MustCompile(`memory used ?: [-0-9.]+ MB`), "memory used: SIZE"},
	{regexp.MustCompile(`\bCompacted with revision \d+`), "Compacted with revision N"},
	// Go's protobuf library varies the spaces in its text format between builds.
	{regexp.MustCompile(`(memberID:\d+) +alarm`), "$1 alarm"},
	// The hash of a snapshot includes the raft index.
	{regexp.MustCompile(`^[0-9a-f]{6,8}, (\d+), (\d+), `), "HASH, $1, $2, "},
	// `lock` and `elect` create leases whose ids the server chooses.
	{regexp.MustCompile(`/[0-9a-f]{8,16}\b`), "/LEASE"},
}

var (
	sizes   = regexp.MustCompile(`[0-9.]+ [kMG]?B`)
	numbers = regexp.MustCompile(`\b\d+%?`)
	widths  = regexp.MustCompile(`[-─ ]{2,}`)
)

// Normalise replaces texts in the output of etcdctl that differ between runs.
func Normalise(s string) string {
	for _, n := range normalisation {
		s = n.pattern.ReplaceAllString(s, n.with)
	}
	return s
}

// Loosely also replaces sizes, numbers and column widths.
func Loosely(s string) string {
	s = sizes.ReplaceAllString(s, "SIZE")
	s = numbers.ReplaceAllString(s, "N")
	return widths.ReplaceAllString(s, " ")
}

func (t *target) normalise(s string, loose bool) string {
	s = strings.ReplaceAll(s, t.endpoint, "ENDPOINT")
	for name, value := range t.words {
		s = strings.ReplaceAll(s, value, "{"+name+"}")
		// Some formats print lease ids in decimal.
		if id, err := strconv.ParseInt(value, 16, 64); err == nil {
			s = strings.ReplaceAll(s, strconv.FormatInt(id, 10), "{"+name+"}")
		}
	}
	s = Normalise(s)
	if loose {
		s = Loosely(s)
	}
	return s
}

// Output collects output and reports when it contains a certain text.
type Output struct {
	mu      sync.Mutex
	buf     bytes.Buffer
	until   string
	seen    bool
	reached chan struct{}
}

// NewOutput returns an Output that waits for this text. An empty text is never reported.
func NewOutput(until string) *Output {
	return &Output{until: until, reached: make(chan struct{})}
}

// Reached returns a channel that is closed when the output contains the text.
func (w *Output) Reached() <-chan struct{} { return w.reached }

func (w *Output) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.buf.Write(p)
	if w.until != "" && !w.seen && strings.Contains(w.buf.String(), w.until) {
		w.seen = true
		close(w.reached)
	}
	return len(p), nil
}

func (w *Output) String() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.buf.String()
}
