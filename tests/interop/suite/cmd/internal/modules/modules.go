// Package modules copies the sources of other modules, so that their test suites
// can be built and run.
package modules

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// Unpack copies a module such as example.org/m@v1.2.3 from the module cache, where tests may not
// write, to a new directory. prepare may change the copy.
func Unpack(module, to string, prepare func(dir string) error) error {
	output, err := Output(".", "go", "mod", "download", "-json", module)
	if err != nil {
		return err
	}
	var found struct{ Dir string }
	if err := json.Unmarshal([]byte(output), &found); err != nil {
		return err
	}
	// The directory is renamed when it is complete.
	partial := to + ".partial"
	if err := os.RemoveAll(partial); err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(to), 0o755); err != nil {
		return err
	}
	if _, err := Output(".", "cp", "-r", "--no-preserve=mode", found.Dir, partial); err != nil {
		return err
	}
	if err := prepare(partial); err != nil {
		return err
	}
	return os.Rename(partial, to)
}

// Output runs a program in a directory and returns its standard output. An error
// includes what it wrote to standard error.
func Output(dir, name string, args ...string) (string, error) {
	cmd := exec.Command(name, args...)
	cmd.Dir = dir
	var complaint strings.Builder
	cmd.Stderr = &complaint
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s %s: %w\n%s", name, strings.Join(args, " "), err, complaint.String())
	}
	return strings.TrimSpace(string(out)), nil
}
