package disks

import (
	_ "embed"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"mainstay.dev/tests/interop/suite/harness"
)

//go:embed testdata/shim.c
var shimSource []byte

// disk controls the faults of the disk that contains a member's log or database.
type disk struct {
	t     *testing.T
	fault string
}

// The directories that a disk may contain.
const (
	logFiles      = "/member/wal/"
	databaseFiles = "/member/snap/"
)

// The possible states of a disk.
const (
	works  = ""
	stalls = "stall"
	fails  = "fail"
)

// does sets how the disk behaves, starting with its next sync. A sync that is stalled continues
// when the disk works again.
func (d disk) does(what string) {
	d.t.Helper()
	// The file is replaced atomically, because the member may read it at any time.
	part := d.fault + ".part"
	if err := os.WriteFile(part, []byte(what), 0o600); err != nil {
		d.t.Fatal(err)
	}
	if err := os.Rename(part, d.fault); err != nil {
		d.t.Fatal(err)
	}
}

// disks returns n working disks for these files, and for each a [harness.Placement] that makes a member use it, with
// the variables in settings.
func disks(t *testing.T, n int, files string, settings ...string) ([]disk, []harness.Placement) {
	t.Helper()
	dir := t.TempDir()
	shim := filepath.Join(dir, "shim.so")
	compile(t, shim)
	env, err := exec.LookPath("env")
	if err != nil {
		t.Fatal(err)
	}
	var all []disk
	var placements []harness.Placement
	for i := range n {
		d := disk{t: t, fault: filepath.Join(dir, "fault."+string(rune('0'+i)))}
		d.does(works)
		all = append(all, d)
		placements = append(placements, harness.Placement{Command: append([]string{env, "LD_PRELOAD=" + shim, "DISK_FAULT=" + d.fault, "DISK_FILES=" + files}, settings...)})
	}
	return all, placements
}

func compile(t *testing.T, shim string) {
	t.Helper()
	cc, err := exec.LookPath("cc")
	if err != nil {
		harness.Missing(t, "a C compiler (cc)")
	}
	source := shim + ".c"
	if err := os.WriteFile(source, shimSource, 0o600); err != nil {
		t.Fatal(err)
	}
	out, err := exec.Command(cc, "-shared", "-fPIC", "-O1", "-Wall", "-Werror", "-o", shim, source, "-ldl").CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}
