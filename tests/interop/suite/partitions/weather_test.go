package partitions

import (
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"mainstay.dev/tests/interop/suite/harness"
)

var pausesFlag = flag.String("pauses", "100ms,400ms,2s", "how long members are paused, each time")

// apartMax is the maximum time between the wake-ups of two paused members.
const apartMax = 300 * time.Millisecond

// weathers contains the tested disturbances of connections between members. The election timeout is
// 500 ms.
var weathers = []struct {
	name string
	weather
}{
	{"delay", weather{delay: 60 * time.Millisecond}},
	{"loss", weather{loss: 0.05, pause: 300 * time.Millisecond}},
	{"resets", weather{reset: 0.01}},
	{"all", weather{delay: 20 * time.Millisecond, loss: 0.02, pause: 250 * time.Millisecond, reset: 0.003}},
}

// TestWeather connects members through forwarders that delay data and reset connections.
func TestWeather(t *testing.T) {
	eachCombination(t, func(t *testing.T, bins []harness.Binary) {
		placements := loopback(len(bins))
		forwarders := make([]*forwarder, len(bins))
		for i := range placements {
			placements[i].Front = func(peer string) string {
				forwarders[i] = forward(t, peer, *seedFlag+uint64(i))
				return forwarders[i].addr()
			}
		}
		x := begin(t, placements, bins)
		for round := range *roundsFlag {
			for _, w := range weathers {
				x.runFault(t, round, w.name, func(t *testing.T) { x.disturb(t, forwarders, w.weather) })
			}
			x.runFault(t, round, "unreachable-leader", func(t *testing.T) { x.unreachable(t, forwarders) })
		}
		x.end(t)
	})
}

// disturb disturbs the connections of all members for a while. The cluster must still serve
// requests.
func (x *trial) disturb(t *testing.T, forwarders []*forwarder, w weather) {
	t.Helper()
	var everybody []int
	_, before := counts(forwarders)
	for i, f := range forwarders {
		everybody = append(everybody, i)
		f.change(w)
	}
	since := x.Now()
	for n := range 4 {
		x.serves(t, everybody...)
		x.lasts(t, since+*holdFlag*time.Duration(n+1)/4)
	}
	// A short fault sees so few chunks that, by chance, all of them might pass undisturbed.
	lucky := func() bool {
		_, spoiled := counts(forwarders)
		return (w.loss > 0 || w.reset > 0) && spoiled == before
	}
	for n := 0; n < 500 && lucky(); n++ {
		x.serves(t, everybody...)
	}
	for _, f := range forwarders {
		f.change(weather{})
	}
	passed, spoiled := counts(forwarders)
	t.Logf("of %d chunks %d were spoiled", passed, spoiled-before)
	if lucky() {
		t.Error("nothing was spoiled")
	}
	x.recovers(t)
}

func counts(forwarders []*forwarder) (passed, spoiled int) {
	for _, f := range forwarders {
		p, s := f.counts()
		passed, spoiled = passed+p, spoiled+s
	}
	return passed, spoiled
}

// unreachable blocks connections to the leader, while the leader can still connect to others. The
// cluster may or may not elect another leader, but the recorded calls must be correct.
func (x *trial) unreachable(t *testing.T, forwarders []*forwarder) {
	t.Helper()
	leader := x.leader(t)
	forwarders[leader].change(weather{closed: true})
	x.lasts(t, x.Now()+*holdFlag)
	forwarders[leader].change(weather{})
	x.recovers(t)
}

// TestPauses pauses members with SIGSTOP and resumes them. Their clocks and timers then jump, and they
// answer old requests late.
func TestPauses(t *testing.T) {
	var pauses []time.Duration
	for _, text := range strings.Split(*pausesFlag, ",") {
		d, err := time.ParseDuration(text)
		if err != nil {
			t.Fatal(err)
		}
		pauses = append(pauses, d)
	}
	eachCombination(t, func(t *testing.T, bins []harness.Binary) {
		x := begin(t, loopback(len(bins)), bins)
		for round := range *roundsFlag {
			for _, d := range pauses {
				for from, who := range []string{"leader", "follower"} {
					x.runFault(t, round, fmt.Sprint(who, "-", d), func(t *testing.T) { x.pause(t, d, from) })
				}
			}
			x.runFault(t, round, "all", x.pauseAll)
		}
		x.end(t)
	})
}

// pause pauses a minority of the members. The minority includes the leader if the argument from is 0.
func (x *trial) pause(t *testing.T, d time.Duration, from int) {
	t.Helper()
	members := inOrder(x.rng, len(x.Members), x.leader(t))
	some := minority(members, from)
	t.Logf("members, the leader first: %v; paused: %v", members, some)
	since := x.Now()
	x.stop(t, some)
	// The other members may not notice a short pause.
	if d > time.Second {
		x.serves(t, slices.DeleteFunc(slices.Clone(members), func(m int) bool { return slices.Contains(some, m) })...)
	}
	x.lasts(t, since+d)
	x.proceed(t, some)
	x.recovers(t)
}

// pauseAll pauses all members for longer than an election timeout, and resumes them one by one,
// starting with the leader.
func (x *trial) pauseAll(t *testing.T) {
	t.Helper()
	members := inOrder(x.rng, len(x.Members), x.leader(t))
	x.stop(t, members)
	x.lasts(t, x.Now()+*holdFlag)
	for _, m := range members {
		x.proceed(t, []int{m})
		x.lasts(t, x.Now()+time.Duration(x.rng.Int64N(int64(apartMax))))
	}
	x.recovers(t)
}

func (x *trial) stop(t *testing.T, members []int) {
	t.Helper()
	for _, m := range members {
		if err := x.Members[m].Pause(); err != nil {
			t.Fatal(err)
		}
	}
}

func (x *trial) proceed(t *testing.T, members []int) {
	t.Helper()
	for _, m := range members {
		if err := x.Members[m].Resume(); err != nil {
			t.Fatal(err)
		}
	}
}
