// Command build compiles upstream's binaries and an S3 server into tests/interop/bin.
//
// Run it in the suite module: go run ./cmd/build [name ...]. A name is for example "etcd-3.7".
// Without names it builds everything, newest release first. A second run is fast, because Go caches
// its builds.
package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// minors are the supported releases. Each has its own module beside the suite.
var minors = []string{"3.7", "3.6", "3.5"}

// tools are the commands in each module.
var tools = []string{"etcd", "etcdctl", "etcdutl"}

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "build:", err)
		os.Exit(1)
	}
}

func run(wanted []string) error {
	interop, err := filepath.Abs("..")
	if err != nil {
		return err
	}
	if _, err := os.Stat(filepath.Join(interop, "etcd37", "go.mod")); err != nil {
		return fmt.Errorf("run this from tests/interop/suite: %w", err)
	}
	known := false
	for _, b := range binaries() {
		if len(wanted) > 0 && !slices.Contains(wanted, b.name) {
			continue
		}
		known = true
		if err := b.build(interop); err != nil {
			return fmt.Errorf("%s: %w", b.name, err)
		}
	}
	if !known {
		return fmt.Errorf("no such binary: %s", strings.Join(wanted, " "))
	}
	return nil
}

// binary is a command in one of these modules.
type binary struct{ name, module, path string }

func binaries() []binary {
	var all []binary
	for _, minor := range minors {
		for _, tool := range tools {
			module := "etcd" + strings.ReplaceAll(minor, ".", "")
			all = append(all, binary{tool + "-" + minor, module, "./cmd/" + tool})
		}
	}
	return append(all, binary{"s3", "s3", "."})
}

// tries is the maximum number of attempts for each build. On a new machine, Go downloads a hundred
// modules and stops if one connection fails, but it keeps the modules that it already has.
const tries = 3

// withoutOptimising names the client library that the S3 server links, and hardly calls.
const withoutOptimising = "-gcflags=github.com/aws/...=-N -l -dwarf=false"

// build runs the Go tool in the module's directory.
func (b binary) build(interop string) error {
	start := time.Now()
	var err error
	for range tries {
		cmd := exec.Command("go", "build", withoutOptimising, "-ldflags=-s -w", "-o", filepath.Join("..", "bin", b.name), b.path)
		cmd.Dir = filepath.Join(interop, b.module)
		cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
		if b.module == "etcd37" {
			// Its release was built with Go 1.26, whose JSON decoder words its errors differently.
			cmd.Env = append(cmd.Env, "GOEXPERIMENT=nojsonv2")
		}
		cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
		if err = cmd.Run(); err == nil {
			fmt.Printf("%-12s %s\n", b.name, time.Since(start).Round(time.Millisecond))
			return nil
		}
	}
	return err
}
