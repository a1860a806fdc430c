package foreign

import (
	"context"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"mainstay.dev/tests/interop/suite/harness"
)

// buildLimit is the maximum duration of the Rust program, including the compilation of its
// libraries.
const buildLimit = 8 * time.Minute

// TestPage runs the programs of docs/clients.md as they are printed there, except for the port. The
// Java program needs many libraries and is therefore tested by hand.
func TestPage(t *testing.T) {
	root, err := filepath.Abs("../../../..")
	if err != nil {
		t.Fatal(err)
	}
	page, err := os.ReadFile(filepath.Join(root, "docs", "clients.md"))
	if err != nil {
		t.Fatal(err)
	}
	packages := filepath.Join(root, "tests", "interop", "foreign", "packages")
	for _, language := range []struct {
		name, file string
		command    []string
		// dir is the working directory. If it is empty, a new one is used.
		dir string
		env []string
		// needs is a directory that must exist, or the program is skipped.
		needs string
	}{
		{"sh", "page.sh", []string{"bash", "-eu", "-o", "pipefail"}, "", nil, ""},
		{"go", "main.go", []string{"go", "run"}, "..", nil, ""},
		{"python", "page.py", []string{"python3"}, "", []string{"PYTHONPATH=" + filepath.Join(packages, "python")}, filepath.Join(packages, "python")},
		{"js", "page.js", []string{"node"}, "", []string{"NODE_PATH=" + filepath.Join(packages, "node", "node_modules")}, filepath.Join(packages, "node")},
		{"rust", "src/main.rs", []string{"cargo", "run", "--quiet", "--manifest-path"}, "", nil, ""},
	} {
		t.Run(language.name, func(t *testing.T) {
			if _, err := exec.LookPath(language.command[0]); err != nil {
				harness.Missing(t, "no "+language.command[0])
			}
			if _, err := os.Stat(language.needs); language.needs != "" && err != nil {
				harness.Missing(t, "no packages, tests/interop/foreign/install gets them")
			}
			s := harness.Start(t, harness.MustTarget(t), harness.Options{})
			_, port, err := net.SplitHostPort(s.Addr)
			if err != nil {
				t.Fatal(err)
			}
			dir := t.TempDir()
			file := filepath.Join(dir, language.file)
			write(t, file, strings.ReplaceAll(block(t, string(page), language.name), "2379", port))
			timeout := limit
			if language.name == "rust" {
				file, timeout = manifest(t, dir, root, block(t, string(page), "toml")), buildLimit
			}
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			defer cancel()
			cmd := exec.CommandContext(ctx, language.command[0], append(language.command[1:], file)...)
			cmd.Dir, cmd.Env = dir, append(os.Environ(), language.env...)
			if language.dir != "" {
				cmd.Dir = language.dir
			}
			var stderr lastLines
			cmd.Stderr = &stderr
			out, err := cmd.Output()
			if err != nil || !strings.Contains(string(out), "hello") {
				t.Fatalf("%v\n%s%s", err, out, stderr)
			}
		})
	}
}

// manifest creates a package outside the repository that depends on our crates through git.
func manifest(t *testing.T, dir, root, dependencies string) string {
	t.Helper()
	// The path must be constant, because Cargo caches repositories by their URL.
	clone := filepath.Join(root, "target", "clients-page.git")
	if err := os.RemoveAll(clone); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command("git", "clone", "--quiet", "--bare", root, clone).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	own := "[package]\nname = \"reader\"\nversion = \"0.1.0\"\nedition = \"2024\"\n\n"
	write(t, filepath.Join(dir, "Cargo.toml"), own+strings.Replace(dependencies, "URL of this repository", "file://"+clone, 1))
	// Use this repository's versions of third-party crates, because they are already downloaded.
	lock, err := os.ReadFile(filepath.Join(root, "Cargo.lock"))
	if err != nil {
		t.Fatal(err)
	}
	write(t, filepath.Join(dir, "Cargo.lock"), string(lock))
	return filepath.Join(dir, "Cargo.toml")
}

func write(t *testing.T, file, text string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}

// block returns the first code block of a language on a page.
func block(t *testing.T, page, language string) string {
	t.Helper()
	_, rest, opened := strings.Cut(page, "```"+language+"\n")
	text, _, closed := strings.Cut(rest, "```\n")
	if !opened || !closed {
		t.Fatalf("the page has no block of %s", language)
	}
	return text
}
