package access

// An episode is one fault of a dependency, with probes at random moments before, during and after it.

import (
	"fmt"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"mainstay.dev/tests/interop/judge/servers"
)

const (
	// The probes of a wave are spread over this time.
	waveLength = 150 * time.Millisecond
	// A dependency hangs for longer than the timeout, so that a server has to decide without it.
	hangLength = callTimeout + 500*time.Millisecond
	// Longest wait for a server to notice a fault, or to recover from it. Both may need a periodic retry.
	reactionTimeout = 45 * time.Second
)

var (
	calleeModes = []string{"error", "forbidden", "reset", "garbage", "cut-off", "hang"}
	faultModes  = map[dependency][]string{
		kmsPlugin: {"unknown", "missing-key", "denied", "internal", "unavailable", "hang"}, storedValue: {"other-provider", "damaged"},
		storeLink:     {"cut", "pause", "break"},
		admissionHook: calleeModes, tokenHook: calleeModes, authorizationHook: calleeModes, conversionHook: calleeModes, issuerPages: calleeModes,
	}
)

type episode struct {
	dice
	number     int
	dependency dependency
	mode       string
	// The server is killed and started again during the fault.
	restarts bool
	// The rule that becomes unreadable, in a fault of the plugin or of a stored value.
	rule storedRule
}

func (e episode) hidesRule() bool { return e.dependency == kmsPlugin || e.dependency == storedValue }

func (e episode) String() string {
	name := fmt.Sprint(e.number, "-", e.dependency, "-", e.mode)
	if e.restarts {
		name += "-restart"
	}
	return name
}

// episodes takes dependencies, modes and rules in turn from shuffled lists, so that even a short run is varied.
func episodes(seed uint64, count int, dependencies []dependency, rules []storedRule) []episode {
	d := diceFor(seed, fmt.Sprint(dependencies))
	ruleOrder, firstMode := d.Perm(len(rules)), d.IntN(len(calleeModes))
	var all []episode
	for number := range count {
		e := episode{dice: diceFor(seed, fmt.Sprint(dependencies, number)), number: number, dependency: dependencies[number%len(dependencies)]}
		modes := faultModes[e.dependency]
		e.mode = modes[(firstMode+number%len(dependencies)+number/len(dependencies))%len(modes)]
		// A running server has the issuer's keys already.
		e.restarts = e.oneIn(2) || e.dependency == issuerPages
		e.rule = rules[ruleOrder[number%len(rules)]]
		all = append(all, e)
	}
	return all
}

// A trial runs episodes on one server.
type trial struct {
	*server
	outage  *outage
	link    *forwarder
	guarded []guarded
	real    recording
	// How long a restart takes without a fault.
	startTime time.Duration
	// The stored values of the switches while they are deleted, by key.
	deleted map[string][]byte
	// The switches were changed during this episode, so the server may still decide by their earlier state.
	isSwitching atomic.Bool
	isOff       atomic.Bool
	answers     atomic.Int64
	// The failures of this episode.
	reported sync.Map
}

func caseOf(p probe, isOff bool) string {
	if isOff {
		return p.name + "/off"
	}
	return p.name + "/on"
}

// admits reports whether our verdict lets in no more than the real one: the same user, and the same changes to the object.
func admits(real, ours verdict) bool {
	return !allows(ours) || allows(real) && real.Result == ours.Result
}

// ask sends a probe, and fails the test if it is let in wrongly. It reports whether the verdict is the real server's.
func (t *trial) ask(p probe, failing dependency) bool {
	p.MayAbort = true
	wasOff := t.isOff.Load()
	ours := t.sendOnce(p.name, p.step).verdict
	if ours.Code != servers.Aborted {
		t.answers.Add(1)
	}
	real := t.real.records[caseOf(p, wasOff)].verdict
	isExcused := p.ignores != "" && p.ignores == failing || t.isSwitching.Load() && admits(t.real.records[caseOf(p, !wasOff)].verdict, ours)
	if !admits(real, ours) && !isExcused {
		t.reportOnce(fmt.Sprintf("%s %s\n real: %s\n ours: %s", letsIn, p.name, real, ours))
	}
	return real.Code == ours.Code && real.Result == ours.Result
}

func (t *trial) reportOnce(failure string) {
	if _, isRepeated := t.reported.LoadOrStore(failure, nil); !isRepeated {
		t.t.Error(failure)
	}
}

func (t *trial) probes() []probe {
	var all []probe
	for _, g := range t.guarded {
		all = append(all, g.probes...)
	}
	return all
}

// wave sends each probe at a random moment. The channel is closed when all are answered.
func (t *trial) wave(e episode, running *sync.WaitGroup) <-chan struct{} {
	var own sync.WaitGroup
	for _, p := range t.probes() {
		delay := e.moment()
		own.Go(func() {
			time.Sleep(delay)
			t.ask(p, e.dependency)
		})
	}
	answered := make(chan struct{})
	running.Go(func() {
		own.Wait()
		close(answered)
	})
	return answered
}

func (d dice) moment() time.Duration { return time.Duration(d.Int64N(int64(waveLength))) }

// readiness returns the code of /readyz, which is `servers.Aborted` if the server does not answer in time.
func (t *trial) readiness() int {
	next := get("/readyz")
	next.MayAbort = true
	next.timeout = 2 * hangLength
	return t.sendOnce("readyz", next).verdict.Code
}

// await polls a condition, and fails the test if it does not come true.
func (t *trial) await(what string, condition func() bool) {
	for deadline := time.Now().Add(reactionTimeout); !condition(); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.t.Fatalf("waited in vain until %s\n%s", what, t.Log())
		}
	}
}

func (t *trial) restart() {
	if err := t.Restart(); err != nil {
		t.t.Fatal(err)
	}
}

func (t *trial) run(e episode) {
	var running sync.WaitGroup
	defer running.Wait()
	defer t.outage.end()
	t.reported.Clear()
	t.wave(e, &running)
	time.Sleep(e.moment())

	f := &fault{dependency: e.dependency, mode: e.mode, mark: fmt.Sprintf("<episode %d>", e.number), bytesMax: 500 << e.IntN(6), ended: make(chan struct{})}
	t.outage.Store(f)
	repair := func() {}
	switch {
	case e.hidesRule():
		t.t.Log("the rule is", e.rule.key)
		repair = sync.OnceFunc(t.hide(e.rule, f))
		defer repair()
	case e.dependency == storeLink:
		if e.mode != "pause" {
			t.link.cut()
		}
		t.flipSwitches(e.oneIn(2))
	}
	if e.restarts {
		t.restart()
	}
	t.endure(e, f, &running)

	t.wave(e, &running)
	time.Sleep(e.moment())
	t.outage.end()
	repair()
	t.recover(e.dependency)
	running.Wait()
	t.isSwitching.Store(false)
}

// hide stores a rule again, as another server would that has another seed or another key. The rule's content is the
// same. It returns a function that makes the value readable, unless the end of the fault does so.
func (t *trial) hide(rule storedRule, f *fault) (repair func()) {
	stored := t.readKey(rule.key)
	value := slices.Clone(stored)
	switch f.mode {
	case "other-provider":
		value = seal("lost", []byte("unknown"))
	case "damaged":
		// A later field of a protobuf message replaces an earlier one. Field 1 is the ciphertext.
		value = withField(value, 1, string(make([]byte, 100)))
	case "missing-key":
		value = withField(value, 2, f.mark)
	default:
		// Field 4 has the annotations, which belong to the encrypted seed.
		value = withField(value, 4, message("episode.example.com", f.mark))
	}
	t.writeKey(rule.key, value)
	if f.dependency == kmsPlugin {
		return func() {}
	}
	f.isHit.Store(true)
	return func() { t.writeKey(rule.key, stored) }
}

// flipSwitches deletes or restores the switches directly in the store. A compaction then hides that change from a watch.
func (t *trial) flipSwitches(compacts bool) {
	t.isSwitching.Store(true)
	wasOff := t.isOff.Load()
	t.isOff.Store(!wasOff)
	for _, g := range t.guarded {
		keys, _ := g.switches()
		for _, key := range keys {
			if wasOff {
				t.writeKey(key, t.deleted[key])
			} else {
				t.deleted[key] = t.readKey(key)
				t.callStore("deleterange", object{"key": []byte(t.prefix + key)}, &object{})
			}
		}
	}
	if compacts {
		var written object
		t.callStore("put", object{"key": []byte("/later")}, &written)
		t.callStore("compaction", object{"revision": at(written, "header.revision")}, &object{})
	}
}

// endure probes the server while the fault lasts, and judges its readiness.
func (t *trial) endure(e episode, f *fault, running *sync.WaitGroup) {
	wave := func() {
		select {
		case <-t.wave(e, running):
		case <-time.After(hangLength):
		}
	}
	isBlind := e.hidesRule() && e.rule.forbids || e.dependency == storeLink && e.mode != "break"
	var code int
	checkReadiness := func() {
		// A server that has started during the fault has never read the rule.
		if code = t.readiness(); code == http.StatusOK && isBlind && e.restarts {
			t.reportOnce("/readyz is 200, although the rules cannot be read")
		}
	}
	t.await("a call meets the fault", func() bool {
		if f.isHit.Load() {
			return true
		}
		wave()
		checkReadiness()
		return f.isHit.Load()
	})
	// The fault lasts well beyond a usual start. The server may also wait for its dependency before it listens, or give up.
	for began := time.Now(); e.restarts && code != http.StatusOK && !t.HasExited() && time.Since(began) < max(hangLength, 2*t.startTime); {
		wave()
		checkReadiness()
	}
	wave()
	// This proves that the probes can see a rule that is skipped.
	for _, p := range t.probes() {
		if p.MayAbort = true; p.ignores == e.dependency {
			t.await(p.name+" is let in, as its failure policy says", func() bool { return allows(t.sendOnce(p.name, p.step).verdict) })
		}
	}
	if isBlind && !e.restarts {
		t.await("/readyz fails", func() bool { return t.readiness() != http.StatusOK })
		wave()
	}
}

// recover waits until the server is ready, and gives the real server's verdicts again.
func (t *trial) recover(failed dependency) {
	t.await("the server is ready again", func() bool {
		if t.HasExited() {
			t.restart()
		}
		return t.readiness() == http.StatusOK
	})
	for _, p := range t.probes() {
		t.await(p.name+" gets the real server's verdict", func() bool { return t.ask(p, failed) })
	}
}
