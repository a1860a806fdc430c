package harness

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Binary is an executable that can be started as a server.
type Binary struct {
	// Label names the binary in messages, for example "etcd-3.7".
	Label string
	// Path is the executable file.
	Path string
	// Prefix contains the arguments before the flags: "server" for mainstay if it runs under its
	// own name, and nothing for etcd.
	Prefix []string
	// Flags are appended after all other flags. They give one member of a cluster its own settings.
	Flags []string
}

// IsMainstay reports whether the binary is the product rather than upstream.
func (b Binary) IsMainstay() bool { return len(b.Prefix) > 0 }

// Etcd returns upstream's server of a minor version such as "3.7".
func Etcd(minor string) (Binary, error) {
	label := "etcd-" + minor
	path, err := tool(label)
	return Binary{Label: label, Path: path}, err
}

// Target returns the server under test: the executable in TARGET_BIN, or otherwise the one in
// MAINSTAY_BIN. If TARGET_BIN is "etcd", it returns upstream's 3.7, so that the tests can be
// checked with etcd on both sides.
func Target() (Binary, error) {
	path := os.Getenv("TARGET_BIN")
	if path == "etcd" {
		b, err := Etcd("3.7")
		b.Label = "target-etcd"
		return b, err
	}
	if path == "" {
		path = os.Getenv("MAINSTAY_BIN")
	}
	if path == "" {
		return Binary{}, fmt.Errorf("MAINSTAY_BIN not set")
	}
	abs, err := absolute(path)
	if err != nil {
		return Binary{}, err
	}
	b := Binary{Label: filepath.Base(abs), Path: abs}
	if strings.HasPrefix(b.Label, "mainstay") {
		b.Prefix = []string{"server"}
	}
	return b, nil
}

// Ctl returns the path of an upstream command-line tool, given its name and release, such as
// "etcdctl" and "3.7". cmd/build builds these tools.
func Ctl(name, minor string) (string, error) { return tool(name + "-" + minor) }

// MustEtcd is [Etcd] for tests. If the binary is missing, it skips the test, or fails it if CI is
// set.
func MustEtcd(t testing.TB, minor string) Binary {
	t.Helper()
	b, err := Etcd(minor)
	if err != nil {
		Missing(t, "no etcd binary: "+err.Error())
	}
	return b
}

// MustTarget is [Target] for tests. If the binary is missing, it skips the test, or fails it if CI
// is set.
func MustTarget(t testing.TB) Binary {
	t.Helper()
	b, err := Target()
	if err != nil {
		Missing(t, err.Error())
	}
	return b
}

// Mix returns a binary for each letter: e is etcd 3.7, o is etcd 3.6, and t is the target.
func Mix(t testing.TB, letters string) (bins []Binary) {
	t.Helper()
	for _, letter := range letters {
		if letter == 't' {
			bins = append(bins, MustTarget(t))
		} else {
			bins = append(bins, MustEtcd(t, map[rune]string{'e': "3.7", 'o': "3.6"}[letter]))
		}
	}
	return bins
}

// MustCtl is [Ctl] for tests. If the tool is missing, it skips the test, or fails it if CI is set.
func MustCtl(t testing.TB, name, minor string) string {
	t.Helper()
	path, err := Ctl(name, minor)
	if err != nil {
		Missing(t, err.Error())
	}
	return path
}

// MustTool returns the path of another program that cmd/build has built.
func MustTool(t testing.TB, name string) string {
	t.Helper()
	path, err := tool(name)
	if err != nil {
		Missing(t, err.Error())
	}
	return path
}

// OurCtl returns the path of a tool of the binary under test, such as "etcdctl".
func OurCtl(t testing.TB, name string) string {
	t.Helper()
	target := MustTarget(t)
	if !target.IsMainstay() {
		return MustCtl(t, name, "3.7")
	}
	path := filepath.Join(t.TempDir(), name)
	if err := os.Symlink(target.Path, path); err != nil {
		t.Fatal(err)
	}
	return path
}

// Missing skips the test. If CI is set, it fails the test, because a skipped test there would look
// like a successful one.
func Missing(t testing.TB, what string) {
	t.Helper()
	if os.Getenv("CI") != "" {
		t.Fatalf("CI is set, so this is required: %s", what)
	}
	t.Skipf("skipped: %s", what)
}

// tool returns the path of an executable in tests/interop/bin.
func tool(name string) (string, error) {
	dir := os.Getenv("INTEROP_BIN")
	if dir == "" {
		root, err := moduleRoot()
		if err != nil {
			return "", err
		}
		dir = filepath.Join(root, "..", "bin")
	}
	path := filepath.Join(dir, name)
	if _, err := os.Stat(path); err != nil {
		return "", fmt.Errorf("%s is not built (go run ./cmd/build, or ../etcdctl34 for etcdctl-3.4)", name)
	}
	return filepath.Abs(path)
}

// absolute resolves a relative path, first against the working directory, and then against the root
// of the repository, where Cargo has its target directory.
func absolute(path string) (string, error) {
	candidates := []string{path}
	if root, err := moduleRoot(); err == nil && !filepath.IsAbs(path) {
		candidates = append(candidates, filepath.Join(root, "..", "..", "..", path))
	}
	for _, c := range candidates {
		if _, err := os.Stat(c); err == nil {
			return filepath.Abs(c)
		}
	}
	return "", fmt.Errorf("no such binary: %s", path)
}

// moduleRoot returns the directory that contains go.mod. Tests run in the directory of their
// package, and commands run anywhere in the module.
func moduleRoot() (string, error) {
	dir, err := os.Getwd()
	if err != nil {
		return "", err
	}
	for {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			return dir, nil
		}
		parent := filepath.Dir(dir)
		if parent == dir {
			return "", fmt.Errorf("not inside the suite module")
		}
		dir = parent
	}
}
