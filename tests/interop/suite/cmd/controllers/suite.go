package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"mainstay.dev/tests/interop/suite/cmd/internal/modules"
)

// module is the module that contains the tests.
const module = "sigs.k8s.io/controller-runtime@v0.25.3"

// suite is a compiled test package.
type suite struct{ dir, binary string }

// result is the result of a Ginkgo spec or a Go test.
type result struct {
	name   string
	passed bool
	why    string
}

// unpack copies the sources out of the module cache, because tests may not write there.
func unpack(dir string) (string, error) {
	source := filepath.Join(dir, strings.ReplaceAll(filepath.Base(module), "@", "-"))
	if _, err := os.Stat(source); err == nil {
		return source, nil
	}
	return source, modules.Unpack(module, source, func(dir string) error {
		// Some tests run the shell scripts in this directory, so the scripts must be executable.
		_, err := modules.Output(dir, "find", ".", "-name", "*.sh", "-exec", "chmod", "+x", "{}", "+")
		return err
	})
}

// build compiles a package, unless that was already done.
func build(source, name string) (suite, error) {
	s := suite{
		dir:    filepath.Join(source, "pkg", name),
		binary: filepath.Join(source, strings.ReplaceAll(name, "/", "-")+".test"),
	}
	if _, err := os.Stat(s.binary); err == nil {
		return s, nil
	}
	_, err := modules.Output(source, "go", "test", "-c", "-ldflags=-s -w", "-o", s.binary, "./pkg/"+name)
	return s, err
}

// run runs the tests of a package. It returns the result of each test that was not skipped.
func (s suite) run(assets string) ([]result, time.Duration, error) {
	report := s.binary + ".json"
	if err := os.RemoveAll(report); err != nil {
		return nil, 0, err
	}
	// The tests run in their own network and process namespaces. So they cannot reach other machines,
	// and the servers of an aborted run are killed with it.
	words := []string{"--net", "--pid", "--fork", "--kill-child", "--mount-proc", "sh", "-c",
		`ip link set lo up && exec "$0" "$@"`, s.binary,
		"-test.v", "-test.timeout=" + limit.String(), "-ginkgo.json-report=" + report, "-ginkgo.no-color"}
	if os.Getuid() != 0 {
		words = append([]string{"--user", "--map-root-user"}, words...)
	}
	if *focus != "" {
		words = append(words, "-ginkgo.focus="+*focus)
	}
	cmd := exec.Command("unshare", words...)
	cmd.Dir = s.dir
	cmd.Env = append(os.Environ(), "KUBEBUILDER_ASSETS="+assets)
	var log bytes.Buffer
	cmd.Stdout, cmd.Stderr = &log, &log
	start := time.Now()
	ended := cmd.Run()
	took := time.Since(start)
	if err := os.WriteFile(s.binary+".log", log.Bytes(), 0o644); err != nil {
		return nil, took, err
	}
	results, err := specs(report)
	if err != nil {
		return nil, took, fmt.Errorf("%w: %w: see %s.log", err, ended, s.binary)
	}
	results = append(results, tests(log.String())...)
	// After a panic or a timeout, the remaining tests have no result.
	if ended != nil && !slices.ContainsFunc(results, func(r result) bool { return !r.passed }) {
		return nil, took, fmt.Errorf("%w, although no test has failed: see %s.log", ended, s.binary)
	}
	if len(results) == 0 && *focus == "" {
		return nil, took, fmt.Errorf("no test has run: see %s.log", s.binary)
	}
	return results, took, nil
}

// specs reads Ginkgo's report.
func specs(path string) ([]result, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	var suites []struct {
		SpecReports []struct {
			ContainerHierarchyTexts []string
			LeafNodeText            string
			LeafNodeType, State     string
			Failure                 struct{ Message string }
		}
	}
	if err := json.Unmarshal(text, &suites); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	var results []result
	for _, s := range suites {
		for _, spec := range s.SpecReports {
			if spec.State == "skipped" || spec.State == "pending" {
				continue
			}
			name := strings.Join(append(spec.ContainerHierarchyTexts, spec.LeafNodeText), " ")
			if spec.LeafNodeType != "It" {
				// Setup and cleanup steps are only listed if they fail.
				if spec.State == "passed" {
					continue
				}
				name = spec.LeafNodeType
			}
			results = append(results, result{strings.TrimSpace(name), spec.State == "passed", spec.Failure.Message})
		}
	}
	return results, nil
}

var ended = regexp.MustCompile(`(?m)^--- (PASS|FAIL): (\S+)`)

// tests finds the results of Go tests that are not Ginkgo suites.
func tests(log string) []result {
	var results []result
	for _, found := range ended.FindAllStringSubmatchIndex(log, -1) {
		name, verdict := log[found[4]:found[5]], log[found[2]:found[3]]
		before := log[:found[0]]
		own := before[max(strings.LastIndex(before, "=== RUN   "+name+"\n"), 0):]
		if !strings.Contains(own, "Running Suite: ") {
			results = append(results, result{name, verdict == "PASS", own[max(len(own)-2000, 0):]})
		}
	}
	return results
}
