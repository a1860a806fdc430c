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

// buildRobustness compiles the tests. They skip every scenario unless the server has failpoints
// compiled into its Go code, so that requirement is disabled in the copy. The faults that remain come
// from outside: kills, a lossy or broken network, replaced members and downgrades.
func buildRobustness() (suite, error) {
	source, err := sources(*dir)
	if err != nil {
		return suite{}, err
	}
	scenarios := filepath.Join(source, "robustness/scenarios/scenarios.go")
	text, err := os.ReadFile(scenarios)
	if err != nil {
		return suite{}, err
	}
	text = bytes.ReplaceAll(text, []byte("WithGoFailEnabled(true)"), []byte("WithGoFailEnabled(false)"))
	if err := os.WriteFile(scenarios, text, 0o644); err != nil {
		return suite{}, err
	}
	s := suite{name: "robustness", dir: filepath.Join(source, "robustness"), binary: filepath.Join(source, "robustness.test")}
	_, err = modules.Output(source, "go", "test", "-mod=mod", "-c", "-o", s.binary, "./robustness")
	return s, err
}
