package packages

import (
	"debug/elf"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"mainstay.dev/tests/interop/suite/harness"
)

// limit is the maximum duration of each test.
const limit = time.Minute

// releaseEnv is the environment variable with the path of a release's files. Without it, the tests
// create the files from the binary under test.
const releaseEnv = "MAINSTAY_RELEASE"

// TestMain creates the files once for all tests, including those that run in separate processes.
func TestMain(m *testing.M) {
	code := 1
	remove, err := makeRelease()
	if err == nil {
		code = m.Run()
	} else {
		fmt.Fprintln(os.Stderr, err)
	}
	remove()
	os.Exit(code)
}

func makeRelease() (remove func(), err error) {
	remove = func() {}
	target, err := harness.Target()
	if os.Getenv(releaseEnv) != "" || err != nil || !target.IsMainstay() {
		return remove, nil // the tests report what is missing
	}
	dir, err := os.MkdirTemp("", "release")
	if err != nil {
		return remove, err
	}
	remove = func() { _ = os.RemoveAll(dir) }
	// Without its symbols, a debug binary is much smaller and faster to compress.
	binary := filepath.Join(dir, "mainstay")
	if out, err := exec.Command("strip", "-o", binary, target.Path).CombinedOutput(); err != nil {
		return remove, fmt.Errorf("strip: %w: %s", err, out)
	}
	make := exec.Command("cargo", "xtask", "dist", "--binary", binary, "--out", dir)
	if make.Dir, err = filepath.Abs("../../../.."); err != nil {
		return remove, err
	}
	if out, err := make.CombinedOutput(); err != nil {
		return remove, fmt.Errorf("cargo xtask dist: %w: %s", err, out)
	}
	return remove, os.Setenv(releaseEnv, dir)
}

// release returns the path of the release's only file whose name matches.
func release(t *testing.T, pattern string) string {
	t.Helper()
	dir := os.Getenv(releaseEnv)
	if dir == "" {
		harness.Missing(t, "neither "+releaseEnv+" nor MAINSTAY_BIN is set")
	}
	found, err := filepath.Glob(filepath.Join(dir, pattern))
	if err != nil || len(found) != 1 {
		t.Fatalf("%s in %s: %q, %v", pattern, dir, found, err)
	}
	return found[0]
}

// unpack extracts an archive into a directory.
func unpack(t *testing.T, archive, dir string) {
	t.Helper()
	must(t, exec.Command("tar", "-xf", archive, "-C", dir))
}

// must runs a command and returns its output. It fails the test if the command fails.
func must(t *testing.T, cmd *exec.Cmd) string {
	t.Helper()
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", strings.Join(cmd.Args, " "), err, out)
	}
	return string(out)
}

// check fails the test if there is an error.
func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// library matches a path in the output of ldd.
var library = regexp.MustCompile(`/\S+`)

// addLibraries copies the libraries that a binary needs into its root directory. The binary of a
// release is static and needs none. The result reports whether any libraries were copied.
func addLibraries(t *testing.T, root, path string) bool {
	t.Helper()
	binary, err := elf.Open(filepath.Join(root, path))
	if err != nil {
		t.Fatal(err)
	}
	defer binary.Close()
	if needed, err := binary.ImportedLibraries(); err != nil || len(needed) == 0 {
		return false
	}
	for _, name := range library.FindAllString(must(t, exec.Command("ldd", filepath.Join(root, path))), -1) {
		to := filepath.Join(root, name)
		if err := os.MkdirAll(filepath.Dir(to), 0o755); err != nil {
			t.Fatal(err)
		}
		must(t, exec.Command("cp", "-L", name, to))
	}
	return true
}
