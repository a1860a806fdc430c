package readme

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"mainstay.dev/tests/interop/suite/harness"
)

// TestConcepts runs each page of concepts in one shell. The commands of its console blocks must print what the page shows.
func TestConcepts(t *testing.T) {
	target := harness.MustTarget(t)
	if !target.IsMainstay() {
		t.Skip("skipped: the manual is about mainstay")
	}
	for _, name := range []string{"revisions", "leases", "quorum", "backups"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if !harness.Inside(t) {
				return
			}
			script, examples := transcript(page(t, "concepts/"+name))
			if len(examples) == 0 {
				t.Fatal("there are no examples")
			}
			dir := t.TempDir()
			log, err := os.ReadFile(run(t, command(t, target, dir, script+"kill -9 0\n")))
			if err != nil {
				t.Fatal(err)
			}
			t.Logf("the other commands have printed:\n%s", log)
			for n, example := range examples {
				printed, err := os.ReadFile(filepath.Join(dir, fmt.Sprint("output.", n)))
				if err != nil {
					t.Fatalf("%s has not run: %v", example.command, err)
				}
				if !example.matches(string(printed)) {
					t.Errorf("%s prints\n%s\nbut the page shows\n%s", example.command, printed, example.output)
				}
			}
		})
	}
}

// example is a command of a console block, with the lines below it.
type example struct{ command, output string }

// matches compares what was printed with the page, where an ellipsis stands for any text.
func (e example) matches(printed string) bool {
	pattern := strings.ReplaceAll(regexp.QuoteMeta(strings.TrimSpace(e.output)), "…", ".*")
	return regexp.MustCompile("(?s)^" + pattern + "$").MatchString(strings.TrimSpace(printed))
}

// transcript returns all commands of a page as a script, in which example N prints into the file output.N.
func transcript(page string) (script string, examples []example) {
	for _, block := range regexp.MustCompile("(?s)```(sh|console)(\n.*?)```").FindAllStringSubmatch(page, -1) {
		if block[1] == "sh" {
			script += block[2]
			continue
		}
		for _, text := range strings.Split(block[2], "\n$ ")[1:] {
			line, output, _ := strings.Cut(text, "\n")
			script += fmt.Sprintf("{ %s\n} > output.%d 2>&1\n", line, len(examples))
			examples = append(examples, example{line, output})
		}
	}
	return script, examples
}

func TestExampleWithOtherOutput(t *testing.T) {
	_, examples := transcript("```console\n$ put\nrevision 2, lease ….\n```\n")
	for printed, expected := range map[string]bool{"revision 2, lease 7.\n": true, "revision 3, lease 7.": false, "revision 2, lease 7": false, "": false} {
		if examples[0].matches(printed) != expected {
			t.Errorf("%q: expected %v", printed, expected)
		}
	}
}
