// Command twin plays the same schedules of faults on two servers, and reports where the second is worse.
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"runtime"
	"slices"
	"sync"

	"mainstay.dev/tests/interop/suite/twin"
)

const usage = `usage: twin [flags] REFERENCE CANDIDATE [SCHEDULE...]

REFERENCE and CANDIDATE are binaries of etcd or Mainstay. The schedule "gate" stands for those of twin/gate.tsv.
Without schedules, they are drawn from the seed. Run it inside the repository.
The exit status is 1 if the candidate breaks a promise, or has a repeated loss that is not a stated trade.
`

var (
	seed        = flag.Uint64("seed", 1, "the seed from which schedules are drawn")
	count       = flag.Int("count", 20, "the number of drawn schedules")
	parallel    = flag.Int("parallel", min(24, 7*runtime.NumCPU()), "clusters at once; each needs about an eighth of a CPU")
	repeats     = flag.Int("repeats", 3, "runs of each server in which a difference must show")
	lossRepeats = flag.Int("loss-repeats", 0, "the same for a loss, if it is more")
	wins        = flag.Bool("wins", true, "repeat and report wins, not only losses")
	shrinks     = flag.Bool("shrink", false, "look for a smaller schedule for each loss")
	journal     = flag.String("journal", "", "keep all runs in this file, and play none again that it has")
	logs        = flag.String("logs", "", "keep the calls and the members' logs in this directory")
)

func main() {
	twin.PlayIfOrdered()
	flag.Usage = func() {
		fmt.Fprintf(os.Stderr, "%s\n%s\n%s\n", usage, twin.Syntax, twin.Load)
		flag.PrintDefaults()
	}
	if flag.Parse(); flag.NArg() < 2 || min(*count, *parallel, *repeats) < 1 {
		flag.Usage()
		os.Exit(2)
	}
	j, judgeErr := newJudge(flag.Arg(0), flag.Arg(1))
	schedules, err := choose(flag.Args()[2:])
	if err := errors.Join(judgeErr, err); err != nil {
		fmt.Fprintln(os.Stderr, "twin:", err)
		os.Exit(2)
	}
	outcomes := compareAll(j, schedules, flag.NArg() > 2)
	if len(outcomes) > 1 {
		fmt.Print("\n", j.Summary(outcomes))
	}
	if slices.ContainsFunc(outcomes, func(o twin.Outcome) bool { return !o.IsAccepted() }) {
		os.Exit(1)
	}
}

func newJudge(paths ...string) (j *twin.Judge, err error) {
	j = &twin.Judge{Repeats: *repeats, LossRepeats: *lossRepeats, ConfirmsWins: *wins, Parallel: *parallel, Journal: &twin.Journal{}, LogDir: *logs}
	for side, path := range paths {
		if j.Servers[side], err = twin.OpenServer(path); err != nil {
			return nil, err
		}
	}
	if *journal != "" {
		j.Journal, err = twin.OpenJournal(*journal)
	}
	return j, err
}

func choose(texts []string) (schedules []twin.Schedule, err error) {
	if len(texts) == 0 {
		return twin.Draw(*seed, *count), nil
	}
	for _, text := range texts {
		if text == "gate" {
			schedules = append(schedules, twin.Gate()...)
			continue
		}
		s, err := twin.Parse(text)
		if err != nil {
			return nil, err
		}
		schedules = append(schedules, s)
	}
	return schedules, nil
}

// compareAll prints each outcome when it is known: in one line if it is accepted, unless isDetailed is set.
func compareAll(j *twin.Judge, schedules []twin.Schedule, isDetailed bool) []twin.Outcome {
	outcomes := make([]twin.Outcome, len(schedules))
	// Limiting the open schedules lets their repeats go before new schedules.
	open := make(chan struct{}, *parallel)
	var all sync.WaitGroup
	for i, s := range schedules {
		open <- struct{}{}
		all.Go(func() {
			defer func() { <-open }()
			o := j.Compare(s)
			text := fmt.Sprintln(o)
			if outcomes[i] = o; isDetailed || !o.IsAccepted() {
				text = j.Details(o)
			}
			if *shrinks && o.Verdict() == "loss" {
				text += "smallest: " + j.Details(j.Shrink(o))
			}
			fmt.Print(text)
		})
	}
	all.Wait()
	return outcomes
}
