package twin

import (
	"os"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"mainstay.dev/tests/interop/suite/harness"
)

func storyJudge(t *testing.T) *Judge {
	j := newJudge(t, harness.MustTarget(t).Path)
	j.Parallel, j.AsksForStory = 8, true
	return j
}

// TestCauses plays one fault of each kind, two in a row, and a run without one, while leases come and go. A busy machine can pause a member by itself, so one
// right story among the repeats is enough.
func TestCauses(t *testing.T) {
	j := storyJudge(t)
	var all sync.WaitGroup
	// A fault of no seconds is a calm run.
	for _, text := range []string{"3 stall:L@0+3", "3 pause:L@0+3", "3 tls kill:L@0+2", "1 kill:L@0+2", "3 mute:F1@0+3", "3 replace:L@0+1", "3 lag:F1@0+0", "3 pause:F1@0+2 pause:F2@9+2"} {
		all.Go(func() {
			s := mustParse(t, text)
			var told [][]Incident
			for n := range j.Repeats {
				run, err := j.run(s, candidate, n)
				if err != nil {
					t.Error(err)
					return
				}
				if isTold(s, run) {
					return
				}
				told = append(told, run.Story)
			}
			t.Errorf("%s: %v", s, told)
		})
	}
	all.Wait()
}

// isTold reports whether each fault begins an incident of its own, which has no more leases than were alive during it.
func isTold(s Schedule, run *Run) bool {
	if s.faults[0].seconds == 0 {
		return len(run.Story) == 0
	}
	told := slices.DeleteFunc(slices.Clone(run.Story), func(one Incident) bool { return len(one.Causes) == 0 })
	for i, f := range s.faults {
		if i >= len(told) || !f.explains(told[i].Causes[0], s.size) {
			return false
		}
		// The leader looks for expired leases twice a second.
		alive := time.Duration(told[i].Millis)*time.Millisecond + (churnTTL+1)*time.Second
		if told[i].Leases > int(alive/churnEvery)+1 {
			return false
		}
	}
	return true
}

// TestDrawnCauses draws single faults until clients have noticed 100. It needs a machine that does nothing else.
func TestDrawnCauses(t *testing.T) {
	const wanted, rightMin = 100, 95
	seed, err := strconv.ParseUint(os.Getenv("TWIN_SEED"), 10, 64)
	if err != nil {
		t.Skip("TWIN_SEED names no seed")
	}
	j := storyJudge(t)
	schedules := slices.DeleteFunc(Draw(seed, 50*wanted), func(s Schedule) bool { return len(s.faults) > 1 })
	var mu sync.Mutex
	var played, noticed, right, unseen int
	var all sync.WaitGroup
	for range j.Parallel {
		all.Go(func() {
			mu.Lock()
			defer mu.Unlock()
			for noticed < wanted && played < len(schedules) {
				s := schedules[played]
				played++
				mu.Unlock()
				run, err := j.run(s, candidate, 0)
				mu.Lock()
				if err != nil {
					t.Errorf("%s: %v", s, err)
					continue
				}
				f, cause := s.faults[0], run.firstCause()
				if cause != nil && !f.explains(*cause, s.size) {
					t.Errorf("%s: a wrong cause: %v", s, run.Story)
				}
				switch {
				case !run.isNoticed() || noticed == wanted:
				case cause == nil && slices.Equal(f.against, []role{clients}):
					// No member can see a fault between itself and its clients.
					unseen++
				case cause == nil:
					noticed++
					t.Logf("%s: no cause: %v", s, run.Story)
				default:
					noticed++
					if f.explains(*cause, s.size) {
						right++
					}
				}
			}
		})
	}
	all.Wait()
	t.Logf("%d played; %d of %d noticed faults in the cluster were named; %d noticed faults of clients' links got no cause", played, right, noticed, unseen)
	if right < rightMin {
		t.Errorf("only %d were named", right)
	}
}
