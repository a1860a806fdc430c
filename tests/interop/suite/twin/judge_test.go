package twin

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"mainstay.dev/tests/interop/suite/history"
)

func TestSchedulesSurviveTheirText(t *testing.T) {
	for _, drawn := range Draw(1, 500) {
		for _, s := range append(drawn.smaller(), drawn) {
			if again := mustParse(t, s.String()); again.String() != s.String() {
				t.Errorf("%s became %s", s, again)
			}
		}
	}
	for _, text := range []string{"", "3", "6 kill:L@0+1", "3 kill:F3@0+1", "3 burn:L@0+1", "3 kill:C@0+1", "3 kill:L/F1@0+1",
		"3 cut:L/X@0+1", "3 kill:L", "1 replace:L@0+1", "3 replace:L,F1@0+1", "3 replace:L@0+1 kill:L@2+1"} {
		if _, err := Parse(text); err == nil {
			t.Errorf("%q was accepted", text)
		}
	}
}

func TestDifferenceMustShowInEveryRun(t *testing.T) {
	for _, c := range []struct {
		elections [2][]int
		want      string
	}{
		{[2][]int{{0, 1, 0}, {3, 3, 4}}, "loss"},
		{[2][]int{{0, 1, 0}, {3, 3, 2}}, "tie"},
		{[2][]int{{0, 0, 3}, {3, 3, 3}}, "tie"},
		{[2][]int{{2, 2, 2}, {0, 0, 0}}, "win"},
	} {
		path, s := filepath.Join(t.TempDir(), "journal"), mustParse(t, "3 kill:L@0+1")
		written, err := OpenJournal(path)
		if err != nil {
			t.Fatal(err)
		}
		j := &Judge{Servers: [2]Server{{id: "a"}, {id: "b"}}, Repeats: 3, ConfirmsWins: true}
		for side, counts := range c.elections {
			for _, n := range counts {
				err = errors.Join(err, written.add(&Run{Schedule: s.String(), Server: j.Servers[side].id, Elections: n}))
			}
		}
		if err != nil {
			t.Fatal(err)
		}
		if j.Journal, err = OpenJournal(path); err != nil {
			t.Fatal(err)
		}
		if o := j.Compare(s); o.Verdict() != c.want || o.IsAccepted() == (c.want == "loss") {
			t.Errorf("%v: %s", c.elections, o)
		}
	}
}

func TestTradesCoverOnlyTheirSituations(t *testing.T) {
	for _, c := range []struct {
		schedule, figure string
		elections        int
		isTraded         bool
	}{
		{"3 kill:F2,F1@0+3", "lost leases, pinned", 0, true},
		{"3 cut:L@0+3", "lost leases, pinned", 0, true},
		{"3 kill:F2,F1@0+3", "failed writes, pinned", 0, false},
		{"3 cut:F1@0+8", "lost leases, pinned", 1, false},
		{"1 pause:L@0+7", "expired leases, pinned", 0, false},
		{"3 kill:F2@0+3 stall:F2,L@0+5", "expired leases, pinned", 1, true},
		{"3 kill:F2@0+3 stall:F2,L@0+5", "expired leases, pinned", 0, false},
		{"3 kill:F2@0+2 stall:L@0+5", "expired leases, pinned", 1, false},
		{"3 stall:F2,F1,L@0+10 deaf:L@4+2", "ended watches, pinned", 0, true},
		{"3 stall:F2,F1,L@0+10", "ended watches, pinned", 0, false},
		{"3 stall:F2,F1,L@0+2 deaf:L@4+2", "ended watches, pinned", 0, false},
	} {
		o := Outcome{Schedule: mustParse(t, c.schedule), Runs: [2][]*Run{{{Elections: c.elections}}}}
		if title := tradeFor(o, c.figure); (title != "") != c.isTraded {
			t.Errorf("%+v: %q", c, title)
		}
	}
}

func TestAnElectionAfterHungDisksMayCostOneSecond(t *testing.T) {
	failing := func(writes, elections int) []*Run {
		failed := &Call{Client: "L", Kind: "put", Error: "request timed out"}
		return []*Run{{Elections: elections, Calls: slices.Repeat([]*Call{failed}, writes)}}
	}
	for _, c := range []struct {
		schedule          string
		writes, elections int
		isTraded          bool
	}{
		{"3 stall:F2,F1,L@0+10 deaf:L@4+2", 30, 0, true},
		{"3 stall:F2,F1,L@0+10 deaf:L@4+2", 31, 0, false},
		{"3 stall:F2,F1,L@0+10 deaf:L@4+2", 27, 1, false},
		{"3 stall:F2,F1,L@0+10 deaf:F1@4+2", 27, 0, false},
		{"3 stall:L@0+10 deaf:L@4+2", 27, 0, false},
		{"3 stall:F2,F1,L@0+10", 27, 0, false},
	} {
		o := Outcome{Schedule: mustParse(t, c.schedule), Runs: [2][]*Run{failing(24, c.elections), failing(c.writes, 1)}}
		if title := tradeFor(o, "failed writes, pinned"); (title != "") != c.isTraded {
			t.Errorf("%+v: %q", c, title)
		}
	}
}

func TestTradesAreStated(t *testing.T) {
	page, err := os.ReadFile("../../../../docs/replacing-etcd.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, trade := range trades {
		if !strings.Contains(string(page), "| "+trade.title+" |") || situations[trade.situation] == nil {
			t.Errorf("%q needs a row on the page, and a known situation", trade.title)
		}
		for _, name := range trade.figures {
			figureNamed(t, name)
		}
	}
}

func TestWritesMustBeStoredAsAnswered(t *testing.T) {
	answered := history.Op{Kind: history.Put, Key: "k", Value: "v", Known: true, Revision: 2}
	failed := func(text string) history.Op {
		return history.Op{Kind: history.Put, Key: "k", Value: "v", Err: status.Error(codes.Unavailable, "etcdserver: "+text)}
	}
	for _, c := range []struct {
		op        history.Op
		revisions []int64
		isKept    bool
	}{
		{answered, []int64{2}, true}, {answered, nil, false}, {answered, []int64{2, 3}, false},
		{failed("request timed out"), []int64{2}, true}, {failed("no leader"), nil, true}, {failed("no leader"), []int64{2}, false},
	} {
		err := checkCalls([]*Call{{Kind: "put", op: c.op}}, stored{revisions: map[string][]int64{"v": c.revisions}})
		if (err == nil) != c.isKept {
			t.Errorf("%s, stored at %v: %v", c.op, c.revisions, err)
		}
	}
	stale := history.Op{Kind: history.Get, Key: "k", Known: true, Revision: 2, Call: 1, Return: 2}
	if checkCalls([]*Call{{Kind: "put", op: answered}, {Kind: "get", op: stale}}, stored{revisions: map[string][]int64{"v": {2}}}) == nil {
		t.Error("a stale read was accepted")
	}
}

func TestOnlyALaterTermProvesALateProposal(t *testing.T) {
	var calls []*Call
	for term := range uint64(4) {
		calls = append(calls, &Call{Stored: 2, op: history.Op{Value: "<write 1>"}, termAfterLeaving: term})
	}
	markLateProposals(calls, []*raftpb.Entry{{Term: new(uint64(2)), Data: []byte("k<write 1>")}})
	if late := slices.DeleteFunc(calls, func(c *Call) bool { return !c.IsProposedLate }); len(late) != 1 || late[0].termAfterLeaving != 1 {
		t.Errorf("found %v", late)
	}
}
