package recording

import (
	"bytes"
	"fmt"
	"os"
	"slices"
	"strings"

	"mainstay.dev/tests/interop/judge/cases"
	"mainstay.dev/tests/interop/judge/tree"
)

// SaveSuites writes a line of JSON for each suite, so that files can be joined and edited.
func SaveSuites(file string, suites []*cases.Suite) error {
	var lines []string
	for _, suite := range suites {
		lines = append(lines, tree.Text(suite)+"\n")
	}
	slices.Sort(lines)
	return os.WriteFile(file, []byte(strings.Join(lines, "")), 0o644)
}

// LoadSuites reads what SaveSuites has written, and joins suites with the same setup.
func LoadSuites(file string) ([]*cases.Suite, error) {
	text, err := os.ReadFile(file)
	var suites []*cases.Suite
	for line := range bytes.Lines(text) {
		suite := &cases.Suite{}
		if err := tree.Decode(line, suite); err != nil {
			return nil, fmt.Errorf("%s, line %d: %w", file, len(suites)+1, err)
		}
		suites = append(suites, suite)
	}
	return cases.Merged(suites), err
}
