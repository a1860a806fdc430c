package twin

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"time"

	"mainstay.dev/tests/interop/starter"
	"mainstay.dev/tests/interop/suite/harness"
)

const (
	// orderEnv contains the [order] of a process that plays one run.
	orderEnv = "TWIN_ORDER"
	// runTimeout is far beyond the sum of a run's own timeouts.
	runTimeout = 30 * time.Minute
	// settling is the time that a new cluster gets to open all its connections.
	settling = time.Second
	// settlingForChanges is longer, because etcd changes members only after 5 s of unbroken connections.
	settlingForChanges = 5 * time.Second
)

// errNotStarted is a failure before the first fault. A process reports it by the status exitNotStarted.
var errNotStarted = errors.New("the run did not start")

const exitNotStarted = 3

// Run is the record of one schedule on one server.
type Run struct {
	// Server identifies the content of the binary.
	Schedule, Server string
	Calls            []*Call
	// Ended contains the names of the watches and leases that have not lasted.
	Ended              []string
	Elections, Crashes int
	// Recovery is the time from the end of the last fault until each member has completed a write, in seconds.
	Recovery float64
	// Lag is the longest time by which the judge itself was late, in seconds.
	Lag float64
	// Story is what the cluster has said about the run afterwards.
	Story []Incident `json:",omitempty"`
	// Broken describes the promises that Mainstay has broken.
	Broken string `json:",omitempty"`
}

// order tells a process what to play.
type order struct {
	Schedule     string
	Binary       harness.Binary
	LogDir       string
	AsksForStory bool
}

// starts spreads the starts of clusters, which take much of a run's CPU time.
var starts = time.Tick(300 * time.Millisecond)

// playApart plays a run in a process of its own. One process for all clusters would starve, and with it their
// disks and links.
func playApart(o order) (run *Run, err error) {
	<-starts
	text, err := json.Marshal(o)
	if err != nil {
		return nil, err
	}
	var output, complaints bytes.Buffer
	cmd := inOwnSession(exec.Command("/proc/self/exe"))
	cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), orderEnv+"="+string(text)), &output, &complaints
	p, err := starter.Start(cmd, starter.Options{})
	if err != nil {
		return nil, err
	}
	err = p.WaitExit(runTimeout)
	if p.Kill(); err != nil || p.ExitError() != nil {
		if cmd.ProcessState.ExitCode() == exitNotStarted {
			err = errNotStarted
		}
		return nil, errors.Join(err, errors.New(strings.TrimSpace(complaints.String())))
	}
	err = json.Unmarshal(output.Bytes(), &run)
	return run, err
}

// PlayIfOrdered must be called first by each program that uses a [Judge], which starts that program again for
// each run. In such a process it does not return.
func PlayIfOrdered() {
	text := os.Getenv(orderEnv)
	if text == "" {
		return
	}
	runtime.GOMAXPROCS(1)
	var o order
	var run *Run
	err := json.Unmarshal([]byte(text), &o)
	if err == nil {
		run, err = play(o)
	}
	if err == nil {
		err = json.NewEncoder(os.Stdout).Encode(run)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		if errors.Is(err, errNotStarted) {
			os.Exit(exitNotStarted)
		}
		os.Exit(1)
	}
	os.Exit(0)
}

func play(o order) (*Run, error) {
	s, err := Parse(o.Schedule)
	if err != nil {
		return nil, err
	}
	c, err := startCluster(o.Binary, o.LogDir, s)
	if err != nil {
		return nil, err
	}
	defer c.close()
	byRole, firstTerm, err := c.settle(s)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errNotStarted, err)
	}
	roles, err := roleIDs(byRole)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errNotStarted, err)
	}
	l := &load{}
	l.ctx, l.stop = context.WithCancel(context.Background())
	if err := l.connect(c, s, byRole); err != nil {
		return nil, fmt.Errorf("%w: %w", errNotStarted, err)
	}

	if o.AsksForStory {
		go l.churn()
	}
	run, t := &Run{Schedule: o.Schedule}, clock{time.Now().Add(warmUp)}
	recovered := make(chan error)
	go func() {
		lag, err := c.inject(s, byRole, t)
		err = errors.Join(err, c.awaitService())
		run.Recovery, run.Lag = t.now()-s.end(), lag
		recovered <- err
	}()
	calls, lag := l.call(t, s.end()+tail.Seconds())
	if err := <-recovered; err != nil {
		return nil, err
	}
	run.Calls, run.Lag = calls, max(run.Lag, lag)
	_, lastTerm, err := c.cast()
	if err != nil {
		return nil, err
	}
	run.Elections, run.Crashes = int(lastTerm-firstTerm), int(c.crashes.Load())
	if o.AsksForStory {
		if run.Story, err = c.story(roles); err != nil {
			return nil, err
		}
	}
	if err := run.inspect(c, l); err != nil {
		return nil, fmt.Errorf("after the faults: %w", err)
	}
	return run, os.WriteFile(filepath.Join(c.logDir, "calls.txt"), []byte(run.timeline(t, byRole)), 0o644)
}

// settle waits until a cluster is ready for a schedule, and returns its members by role, and its term.
func (c *cluster) settle(s Schedule) ([]*member, uint64, error) {
	if err := c.awaitService(); err != nil {
		return nil, 0, err
	}
	if s.has(func(f fault) bool { return f.kind == "replace" }) {
		time.Sleep(settlingForChanges)
	} else {
		time.Sleep(settling)
	}
	return c.cast()
}

// inspect stops the clients, and compares their calls with what the cluster has stored.
func (r *Run) inspect(c *cluster, l *load) error {
	// The member of a pinned client was never replaced, so it has the whole log.
	witness := l.clients[0].member
	content, err := readStored(witness)
	if err != nil {
		return err
	}
	r.Ended = l.end(content.keys)
	broken := checkCalls(r.Calls, content)
	if !c.bin.IsMainstay() {
		return nil
	}
	if r.Crashes > 0 {
		broken = errors.Join(broken, errors.New("a member has crashed"))
	}
	if broken != nil {
		r.Broken = broken.Error()
	}
	witness.kill()
	log, err := readLog(witness.DataDir)
	markLateProposals(r.Calls, log)
	return err
}

// timeline lists the calls, with what is needed to find them in the members' logs.
func (r *Run) timeline(t clock, byRole []*member) string {
	var text strings.Builder
	fmt.Fprintf(&text, "%s\nsecond 0 is %s\n", r.Schedule, t.zero.UTC().Format(time.RFC3339Nano))
	for i, m := range byRole {
		fmt.Fprintf(&text, "%s is %s\n", role(i), m.Name)
	}
	fmt.Fprintf(&text, "ended: %s\n", strings.Join(r.Ended, " "))
	for _, c := range r.Calls {
		fmt.Fprintf(&text, "%6.2f to %6.2f  %-3s %-5s stored at %-4d %s", c.Start, c.End, c.Client, c.Kind, c.Stored, c.Error)
		if c.IsProposedLate {
			text.WriteString(" (proposed after its client left)")
		}
		text.WriteByte('\n')
	}
	return text.String()
}
