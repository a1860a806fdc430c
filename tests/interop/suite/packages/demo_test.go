package packages

import (
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"mainstay.dev/tests/interop/suite/harness"
)

// expectDemo checks the output of `mainstay demo`, the first command that a new user runs.
func expectDemo(t *testing.T, output string) {
	t.Helper()
	if !strings.Contains(output, "watch  greeting = hello, world") || !strings.HasSuffix(output, "stopped\n") {
		t.Errorf("the demo has printed:\n%s", output)
	}
}

func TestArchiveDemo(t *testing.T) {
	dir, _ := emptyRoot(t, release(t, "mainstay-*-linux-amd64.tar.gz"))
	demo := exec.Command(filepath.Join(dir, "mainstay"), "demo")
	demo.Dir = dir
	expectDemo(t, must(t, demo))
}

func TestImageDemo(t *testing.T) {
	archive := release(t, "mainstay-*-linux-amd64.image.tar")
	if !harness.Inside(t) {
		return
	}
	image := read(t, archive)
	config, err := image.ConfigFile()
	check(t, err)
	root := extract(t, image)
	addLibraries(t, root, "usr/local/bin/mainstay")
	expectDemo(t, must(t, &exec.Cmd{
		Path:        onPath(t, root, config.Config.Env, "mainstay"),
		Args:        []string{"mainstay", "demo"},
		Env:         config.Config.Env,
		Dir:         config.Config.WorkingDir,
		SysProcAttr: &syscall.SysProcAttr{Chroot: root},
	}))
}
