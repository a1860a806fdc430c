package main

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"regexp"

	"mainstay.dev/tests/interop/suite/cmd/internal/modules"
)

// exploratory runs eight scenarios, each with a fault that is chosen at random.
const exploratory = "TestRobustnessExploratory"

// scenarioResult matches the result of a scenario or its fault in the output of a test.
var scenarioResult = regexp.MustCompile(`(?m)^ {8,}--- (PASS|FAIL|SKIP): ` + exploratory + `/(.*)$`)

// runRobustness runs upstream's robustness tests and returns the number of failed rounds.
func runRobustness(rounds int) (failed int, err error) {
	bin, err := binaries()
	if err != nil {
		return 0, err
	}
	s, err := buildRobustness()
	if err != nil {
		return 0, err
	}
	// A failed scenario leaves its history and data directories there.
	if err := os.Setenv("RESULTS_DIR", filepath.Join(*dir, "results")); err != nil {
		return 0, err
	}
	for round := 1; round <= rounds; round++ {
		result, took := s.run(exploratory, bin)
		log := s.log(fmt.Sprintf("%s-%d", exploratory, round))
		if err := os.Rename(s.log(exploratory), log); err != nil {
			return failed, err
		}
		output, err := os.ReadFile(log)
		if err != nil {
			return failed, err
		}
		passed := 0
		for _, scenario := range scenarioResult.FindAllSubmatch(output, -1) {
			fmt.Printf("  %s %s\n", scenario[1], scenario[2])
			if string(scenario[1]) == "PASS" {
				passed++
			}
		}
		// The test also passes if it has skipped every scenario.
		if result != "pass" || passed == 0 {
			failed++
		}
		fmt.Printf("%-5s round %d, %d scenarios passed, %.0fs: %s\n", result, round, passed, took.Seconds(), log)
	}
	return failed, nil
}

// edit replaces a piece of text in our copy of the robustness tests.
type edit struct{ file, from, to string }

// edits are all our changes to the tests.
var edits = []edit{
	// Without this edit, every scenario would be skipped, because the server has no failpoints
	// compiled in.
	{"scenarios/scenarios.go", "WithGoFailEnabled(true)", "WithGoFailEnabled(false)"},
	// This fault cuts only the connections to a member, and waits for the member to fall behind. A
	// follower falls behind only if its leader's window fills before it reconnects. Our window is
	// too large for that, so the edit picks the leader. That is only cut off once the others have
	// their streams from it. If etcd dials before the leader listens, the proxy leaves it waiting
	// for its timeout of five seconds, and no call shows when that has passed.
	{"failpoint/network.go", "return nil, Blackhole(",
		"if tb.waitTillSnapshot { time.Sleep(6 * time.Second); member = clus.Procs[clus.WaitLeader(t)] }; return nil, Blackhole("},
	// Each founding member writes the first configuration changes itself. Their id is 0: etcd 3.6
	// encodes it, but etcd 3.7 and Mainstay omit it.
	{"report/wal.go", "bytes.Equal(e1.GetData(), e2.GetData())",
		`(bytes.Equal(e1.GetData(), e2.GetData()) || e1.GetTerm() == 1 && e1.GetType() == raftpb.EntryConfChange &&
		strings.TrimPrefix(string(e1.GetData()), "\x08\x00") == strings.TrimPrefix(string(e2.GetData()), "\x08\x00"))`},
}

// apply makes the edit, unless an earlier run has made it.
func (e edit) apply(dir string) error {
	path := filepath.Join(dir, e.file)
	text, err := os.ReadFile(path)
	if err != nil || bytes.Contains(text, []byte(e.to)) {
		return err
	}
	if !bytes.Contains(text, []byte(e.from)) {
		return fmt.Errorf("%s does not contain %q: adapt the edit to this version", path, e.from)
	}
	return os.WriteFile(path, bytes.ReplaceAll(text, []byte(e.from), []byte(e.to)), 0o644)
}

// buildRobustness edits and compiles the tests.
func buildRobustness() (suite, error) {
	source, err := sources(*dir)
	if err != nil {
		return suite{}, err
	}
	s := suite{name: "robustness", dir: filepath.Join(source, "robustness"), binary: filepath.Join(source, "robustness.test")}
	for _, e := range edits {
		if err := e.apply(s.dir); err != nil {
			return s, err
		}
	}
	_, err = modules.Output(source, "go", "test", "-mod=mod", "-c", "-o", s.binary, "./robustness")
	return s, err
}
