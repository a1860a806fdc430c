package kubectl

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/pmezard/go-difflib/difflib"
)

const (
	commandsFile    = "transcript/commands.sh"
	recordedFile    = "transcript/recorded.txt"
	differencesFile = "transcript/differences.tsv"
	// commandTimeout is the timeout of a command.
	commandTimeout = time.Minute
)

// entry is a paragraph of commands, identified by its first line, with its output.
type entry struct{ title, output string }

// TestTranscript compares the output of kubectl with the output that was recorded with the real
// kube-apiserver. If KUBE_APISERVER is set, it records the output of that server instead.
func TestTranscript(t *testing.T) {
	commands, err := os.ReadFile(commandsFile)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	server, port := ours(t, dir, 0, "--data-dir=own")
	real := kubernetes(t)
	if real != "" {
		server.End(syscall.SIGTERM)
		etcd, err := filepath.Abs("../bin/etcd-3.7")
		if err != nil {
			t.Fatal(err)
		}
		_, url := store(t, dir, etcd)
		theirs(t, dir, real, port, "--etcd-servers="+url)
	}
	got := run(t, dir, fmt.Sprint(port), string(commands))
	if path := os.Getenv("TRANSCRIPT"); path != "" {
		write(t, path, got)
	}
	if real != "" {
		write(t, recordedFile, got)
		return
	}
	compare(t, got)
}

// run runs all paragraphs against the server at that port.
func run(t *testing.T, dir, port, commands string) []entry {
	t.Helper()
	work := filepath.Join(dir, "work")
	if err := os.Mkdir(work, 0o700); err != nil {
		t.Fatal(err)
	}
	env := shellEnv(t, dir, filepath.Join(dir, "config"))
	var entries []entry
	for paragraph := range strings.SplitSeq(commands, "\n\n") {
		paragraph = strings.TrimSpace(paragraph)
		if paragraph == "" || strings.HasPrefix(paragraph, "#") {
			continue
		}
		ctx, cancel := context.WithTimeout(t.Context(), commandTimeout)
		shell := exec.CommandContext(ctx, "sh", "-c", paragraph)
		shell.Dir, shell.Env, shell.WaitDelay = work, env, time.Second
		output, err := shell.CombinedOutput()
		cancel()
		text := normalise(strings.NewReplacer(dir, "DIR", port, "PORT").Replace(string(output)))
		if err != nil {
			text += fmt.Sprintf("(%v)\n", err)
		}
		title, _, _ := strings.Cut(paragraph, "\n")
		entries = append(entries, entry{title, text})
	}
	return entries
}

// changing replaces parts of the output that differ in each run.
var changing = []struct {
	pattern *regexp.Regexp
	with    string
}{
	{regexp.MustCompile(`\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d(\.\d+)?( ?[+-]\d{4}|Z)`), "TIME"},
	{regexp.MustCompile(`[A-Z][a-z]{2}, \d\d [A-Z][a-z]{2} \d{4} \d\d:\d\d:\d\d [+-]\d{4}`), "TIME"},
	{regexp.MustCompile(`[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}`), "UID"},
	{regexp.MustCompile(`(resourceVersion"?: )"\d+"`), "${1}REVISION"},
	{regexp.MustCompile(`(Resource Version: +)\d+`), "${1}REVISION"},
	{regexp.MustCompile(`127\.0\.0\.1:PORT`), "ADDRESS"},
	{regexp.MustCompile(`\b10\.0\.0\.([2-9]|1\d|[2-6]\d|7[0-689]|[89]\d|[12]\d\d)\b`), "CLUSTER-IP"},
	{regexp.MustCompile(`\b3[0-2]\d{3}\b`), "NODE-PORT"},
	{regexp.MustCompile(`\b(\d+m)?\d+s\b`), "AGE"},
	{regexp.MustCompile(`\b(\d+y(\d+d)?|\d+d)\b`), "AGE"},
	{regexp.MustCompile(`X509SHA256=[0-9a-f]{64}`), "X509SHA256=HASH"},
	{regexp.MustCompile(`(kube-api-access)-[a-z0-9]{5}\b`), "${1}-SUFFIX"},
	{regexp.MustCompile(`\S*/(LIVE|MERGED|kubectl-edit)-\d+`), "$1"},
	// The width of columns depends on their contents.
	{regexp.MustCompile(`([^\n]\S)(  +| *\t)`), "$1  "},
	{regexp.MustCompile(`(?m) +$`), ""},
}

func normalise(text string) string {
	for _, part := range changing {
		text = part.pattern.ReplaceAllString(text, part.with)
	}
	if text != "" && !strings.HasSuffix(text, "\n") {
		text += "\n"
	}
	return text
}

func write(t *testing.T, path string, entries []entry) {
	t.Helper()
	var text bytes.Buffer
	for _, entry := range entries {
		fmt.Fprintf(&text, "$ %s\n%s", entry.title, entry.output)
	}
	if err := os.WriteFile(path, text.Bytes(), 0o644); err != nil {
		t.Fatal(err)
	}
}

func recorded(t *testing.T) []entry {
	t.Helper()
	text, err := os.ReadFile(recordedFile)
	if err != nil {
		t.Fatal(err)
	}
	var entries []entry
	for part := range strings.SplitSeq("\n"+string(text), "\n$ ") {
		if title, output, _ := strings.Cut(part, "\n"); title != "" {
			entries = append(entries, entry{title, strings.TrimSuffix(output, "\n")})
		}
	}
	return entries
}

// difference is a line that only one of the servers prints, and the reason. If a title or line ends
// in a star, it matches any text that begins with the part before the star.
type difference struct {
	title, line, reason string
	seen                bool
}

func differences(t *testing.T) []*difference {
	t.Helper()
	text, err := os.ReadFile(differencesFile)
	if err != nil {
		t.Fatal(err)
	}
	var rows []*difference
	for row := range strings.Lines(string(text)) {
		cells := strings.Split(strings.TrimSuffix(row, "\n"), "\t")
		if len(cells) != 3 || cells[2] == "" {
			t.Fatalf("%s: a row has a command, a line and a reason: %q", differencesFile, row)
		}
		rows = append(rows, &difference{title: cells[0], line: cells[1], reason: cells[2]})
	}
	// The first row contains the column names.
	return rows[1:]
}

func matches(pattern, text string) bool {
	if start, any := strings.CutSuffix(pattern, "*"); any {
		return strings.HasPrefix(text, start)
	}
	return pattern == text
}

// compare checks that every line is as recorded, except for the known differences. These must still
// exist.
func compare(t *testing.T, got []entry) {
	t.Helper()
	want, known := recorded(t), differences(t)
	if len(want) != len(got) {
		t.Fatalf("%d commands are recorded, and there are %d: record them again", len(want), len(got))
	}
	for i, entry := range got {
		if want[i].title != entry.title {
			t.Fatalf("%q is recorded in place of %q: record them again", want[i].title, entry.title)
		}
		if unknown := unexplained(want[i], entry, known); len(unknown) > 0 {
			t.Errorf("$ %s\n%s", entry.title, strings.Join(unknown, "\n"))
		}
	}
	for _, row := range known {
		if !row.seen {
			t.Errorf("%s: no such difference any more: %s: %s", differencesFile, row.title, row.line)
		}
	}
}

// unexplained returns the lines that only one of the servers prints, without the known differences.
// Lines of the real server are prefixed with a minus sign.
func unexplained(want, got entry, known []*difference) []string {
	before, after := strings.Split(strings.TrimSuffix(want.output, "\n"), "\n"), strings.Split(strings.TrimSuffix(got.output, "\n"), "\n")
	var lines []string
	add := func(sign string, part []string) {
		for _, line := range part {
			line = sign + line
			explained := false
			for _, row := range known {
				if matches(row.title, got.title) && matches(row.line, line) {
					row.seen, explained = true, true
				}
			}
			if !explained {
				lines = append(lines, line)
			}
		}
	}
	for _, part := range difflib.NewMatcher(before, after).GetOpCodes() {
		if part.Tag != 'e' {
			add("-", before[part.I1:part.I2])
			add("+", after[part.J1:part.J2])
		}
	}
	return lines
}
