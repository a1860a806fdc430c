package encryption

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"mainstay.dev/tests/interop/suite/harness"
)

func TestNoCopyInPlaintextGoesUnmentioned(t *testing.T) {
	t.Parallel()
	const warning = "may have data in plaintext"
	key := newKey(t)
	s := harness.Start(t, harness.MustEtcd(t, "3.5"), harness.Options{})
	write(t, s, 0, 5)
	must(t, s.Stop())
	dir := s.DataDir
	db := []byte(read(t, filepath.Join(dir, "member/snap/db")))
	// etcd leaves this file behind if it is killed during a defragmentation.
	unfinished := filepath.Join(dir, "member/snap/db.tmp.123")
	copies := []string{"member/snap/db.bak", "member/wal/copy", "member/copy"}
	must(t, os.WriteFile(unfinished, db, 0o600))
	for _, name := range copies {
		must(t, os.WriteFile(filepath.Join(dir, name), db, 0o600))
	}

	_, warnings, code := attempt(t, nil, "encryption", "enable", dir, key.flag())
	if code != 1 || !strings.Contains(warnings, "not done") {
		t.Errorf("with plaintext left, the exit code is %d: %s", code, warnings)
	}
	if _, err := os.Stat(unfinished); !os.IsNotExist(err) {
		t.Errorf("%s was not removed: %v", unfinished, err)
	}
	if strings.Count(warnings, warning) != len(copies) {
		t.Errorf("other files than %v are named: %s", copies, warnings)
	}
	s = harness.Start(t, ours(t, key.flag()), harness.Options{DataDir: dir, WorkDir: t.TempDir()})
	holds(t, s, 5)
	logs(t, s, warning)
	s.Kill()
	for _, name := range copies {
		contains(t, warnings, name+" was not converted")
		contains(t, read(t, s.LogPath), name)
		must(t, os.Remove(filepath.Join(dir, name)))
	}

	// The member's own files cause no warning.
	run(t, "encryption", "enable", dir, key.flag())
	s = harness.Start(t, ours(t, key.flag()), harness.Options{DataDir: dir, WorkDir: t.TempDir()})
	holds(t, s, 5)
	if log := read(t, s.LogPath); strings.Contains(log, warning) {
		t.Errorf("a false warning: %s", log)
	}
}
