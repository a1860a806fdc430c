package main

import (
	"errors"
	"fmt"
	"slices"
	"syscall"
	"time"

	"mainstay.dev/tests/interop/suite/syncs"
)

// The names of figures. Those that end with ", ms" are times.
const (
	writerWait  = "longest wait of a writer at the other members, ms"
	readerWait  = "longest wait of a reader there, ms"
	failedPuts  = "failed puts there"
	ownMedian   = "put p50 of its own clients, ms"
	otherMedian = "put p50 at the other members, ms"
)

// row is one kind of fault.
type row struct {
	name, group, title string
	// figures are the names of the row's figures, in the order of the table.
	figures []string
	measure func(server) (result, error)
}

var (
	ofLeader = []string{writerWait, readerWait, failedPuts}
	ofDisk   = []string{ownMedian, otherMedian}

	withDisks   = equipment{disks: true}
	withNetwork = equipment{network: true}
)

var rows = []row{
	{"kill", "table", "the leader's process is killed", ofLeader, ofKills("median", median)},
	{"kills", "table", "the leader is killed repeatedly", ofLeader, ofKills("worst", slices.Max)},
	{"sigstop", "table", "the leader is frozen by SIGSTOP", ofLeader, medians(equipment{}, freeze)},
	{"sigterm", "table", "the leader stops by SIGTERM", ofLeader, medians(equipment{}, terminate)},
	{"hang", "table", "the leader's disk hangs", ofLeader, medians(withDisks, hang)},
	{"slow-follower", "table", "a follower's syncs take 200 ms", ofDisk, medians(withDisks, slowDisk(1))},
	{"slow-leader", "table", "the leader's syncs take 200 ms", ofDisk, medians(withDisks, slowDisk(0))},
	{"cut-short", "table", "a follower is cut off for 3 s", ofCut, cutOff(1, 3*time.Second, true)},
	{"cut", "table", "a follower is cut off for 10 s", ofCut, cutOff(1, 10*time.Second, true)},
	{"cut-link", "table", "a follower is cut off from the leader alone for 10 s", ofCut, cutOff(1, 10*time.Second, false)},
	{"cut-leader", "table", "the leader is cut off for 10 s", ofCut, cutOff(0, 10*time.Second, true)},
	{"txn", "table", "a Txn with 16 compares over all keys", ofTxn, largeTxn},
	{"plot", "plot", "write latency across a kill", nil, plotKill},
	{"kube", "kubernetes", "it knows one member, which survives", ofKube, kube(false)},
	{"kube-all", "kubernetes", "it knows all members", ofKube, kube(true)},
	{"loss", "elections", "5 % of the packets are lost", ofElections, elections(withNetwork, loss)},
	{"jitter", "elections", "packets are up to 200 ms late", ofElections, elections(withNetwork, jitter)},
	{"flap", "elections", "a follower's network comes and goes", ofElections, elections(withNetwork, flap)},
	{"crash-loop", "elections", "a follower is killed and started in turn", ofElections, elections(equipment{}, crashLoop)},
	{"starve", "elections", "all members are starved of CPU time", ofElections, elections(equipment{}, starve)},
	{"starve-leader", "elections", "only the current leader is starved", ofElections, elections(equipment{}, starveLeader)},
}

func kill(t *trial) (figures, error) {
	t.members[t.leader].Kill()
	return t.survivors(0)
}

// killed has the trials of each server, so that the median and the worst are of the same kills.
var killed = map[string][]figures{}

func ofKills(what string, reduce func([]float64) float64) func(server) (result, error) {
	return func(s server) (result, error) {
		if killed[s.name] == nil {
			all, err := repeat(s, equipment{}, *kills, kill)
			if err != nil {
				return result{}, err
			}
			killed[s.name] = all
		}
		return result{Figures: summarize(killed[s.name], reduce), Extent: fmt.Sprintf("%s of %d", what, *kills)}, nil
	}
}

func freeze(t *trial) (figures, error) {
	leader := t.members[t.leader]
	defer leader.Kill()
	if err := leader.Signal(syscall.SIGSTOP); err != nil {
		return nil, err
	}
	return t.survivors(0)
}

func terminate(t *trial) (figures, error) {
	leader := t.members[t.leader]
	if err := leader.Signal(syscall.SIGTERM); err != nil {
		return nil, err
	}
	if err := leader.WaitExit(time.Minute); err != nil {
		return nil, err
	}
	return t.survivors(0)
}

func hang(t *trial) (figures, error) {
	t.disks[t.leader].AddDelay(syncs.Forever)
	// This period is long enough for the leader to step down.
	measured, err := t.survivors(2500 * time.Millisecond)
	return measured, errors.Join(err, used(&t.disks[t.leader]))
}

// survivors observes the clients of the followers for some time, and then until they are served.
func (t *trial) survivors(observe time.Duration) (figures, error) {
	writers, readers := pick(t.writers, others(t.leader)...), pick(t.readers, others(t.leader)...)
	t.yieldWhenStuck(writers)
	time.Sleep(observe + 50*time.Millisecond)
	if err := served(slices.Concat(writers, readers), time.Now()); err != nil {
		return nil, err
	}
	return figures{
		writerWait: longestWait(writers, t.begun),
		readerWait: longestWait(readers, t.begun),
		failedPuts: failures(writers, t.begun),
	}, nil
}

// slowDisk slows the disk of the leader if offset is 0, otherwise that of a follower.
func slowDisk(offset int) func(*trial) (figures, error) {
	return func(t *trial) (figures, error) {
		member := (t.leader + offset) % size
		t.disks[member].AddDelay(200 * time.Millisecond)
		time.Sleep(1500 * time.Millisecond)
		if err := errors.Join(served(t.writers, t.begun), used(&t.disks[member])); err != nil {
			return nil, err
		}
		return figures{
			ownMedian:   median(waitsOf(pick(t.writers, member), t.begun)),
			otherMedian: median(waitsOf(pick(t.writers, others(member)...), t.begun)),
		}, nil
	}
}

// used fails if the fault has had no effect, because the figures would then mean nothing.
func used(d *syncs.Disk) error {
	if d.Delayed() == 0 {
		return errors.New("no sync of the member was delayed")
	}
	return nil
}
