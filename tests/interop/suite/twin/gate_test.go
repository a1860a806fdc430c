package twin

import (
	"os"
	"slices"
	"sync"
	"testing"

	"mainstay.dev/tests/interop/suite/harness"
)

// testRepeats is higher than in the search with seeds, so that chance does not fail a change. Only a schedule
// that is still losing is played again.
const testRepeats = 5

func TestMain(m *testing.M) {
	PlayIfOrdered()
	os.Exit(m.Run())
}

func TestGate(t *testing.T) {
	j := newJudge(t, harness.MustEtcd(t, "3.7").Path)
	var all sync.WaitGroup
	for _, row := range gate {
		all.Go(func() {
			t.Run(row.schedule.String(), func(t *testing.T) {
				mustAccept(t, j, row.schedule)
				for _, name := range row.zero {
					mustReachZero(t, j, row.schedule, figureNamed(t, name))
				}
			})
		})
	}
	all.Wait()
}

// A killed leader and one bad disk are where Mainstay is ahead of etcd, so the gate would miss a step back.
func TestAgainstRelease(t *testing.T) {
	released := os.Getenv("MAINSTAY_RELEASED")
	if released == "" {
		t.Skip("MAINSTAY_RELEASED names no earlier release")
	}
	j := newJudge(t, released)
	var all sync.WaitGroup
	for _, text := range []string{"3 kill:L@0+3", "5 kill:L@0+3", "3 stall:L@0+8", "3 stall:F1@0+8", "3 crawl:L@0+8", "3 crawl:F1@0+8", "3 slow:L@0+8"} {
		all.Go(func() { t.Run(text, func(t *testing.T) { mustAccept(t, j, mustParse(t, text)) }) })
	}
	all.Wait()
}

func newJudge(t *testing.T, referencePath string) *Judge {
	j := &Judge{Repeats: testRepeats, IgnoresNoise: true, Parallel: 2 * len(gate), Journal: &Journal{}, LogDir: t.ArtifactDir()}
	for side, path := range []string{referencePath, harness.MustTarget(t).Path} {
		var err error
		if j.Servers[side], err = OpenServer(path); err != nil {
			t.Fatal(err)
		}
	}
	return j
}

func mustAccept(t *testing.T, j *Judge, s Schedule) {
	o := j.Compare(s)
	if t.Log(j.Details(o)); !o.IsAccepted() {
		t.FailNow()
	}
}

// mustReachZero needs only one good run, because a busy machine can fail any call.
func mustReachZero(t *testing.T, j *Judge, s Schedule, f Figure) {
	var runs []*Run
	for n := range j.Repeats {
		run, err := j.run(s, candidate, n)
		if err != nil {
			t.Fatal(err)
		}
		if run.Broken != "" {
			t.Fatal(run.Broken)
		}
		if runs = append(runs, run); f.of(run) == 0 {
			return
		}
	}
	t.Errorf("%s: %s, and never 0", f.Name, show(f.values(runs)...))
}

func figureNamed(t *testing.T, name string) Figure {
	at := slices.IndexFunc(Figures, func(f Figure) bool { return f.Name == name })
	if at < 0 {
		t.Fatalf("there is no figure %q", name)
	}
	return Figures[at]
}

func mustParse(t *testing.T, text string) Schedule {
	s, err := Parse(text)
	if err != nil {
		t.Fatal(err)
	}
	return s
}
