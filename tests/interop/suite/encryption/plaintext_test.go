package encryption

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"mainstay.dev/tests/interop/suite/harness"
)

const noPlaintext = "or `none` for a backup in plaintext"

// isBackedUp waits for a full backup.
func isBackedUp(t *testing.T, location string) {
	t.Helper()
	until(t, func() error {
		if out, errs, code := attempt(t, nil, "get", "--from", location, "--prefix", keyMarker); code != 0 {
			return fmt.Errorf("%s%s", out, errs)
		}
		return nil
	})
}

// TestPlaintextBackupNeedsConsent tries each way in which an encrypted store can begin a backup, and a restore of it.
func TestPlaintextBackupNeedsConsent(t *testing.T) {
	t.Parallel()
	key, location := newKey(t), filepath.Join(t.TempDir(), "backup")
	fails(t, noPlaintext, "server", "--check-config", "--data-dir", t.TempDir(), key.flag(), "--backup-to", location)

	first := harness.Start(t, ours(t, key.flag()), harness.Options{})
	write(t, first, 0, 5)
	must(t, first.Stop())
	// A member with data serves.
	s := harness.Start(t, ours(t, key.flag(), "--backup-to", location), harness.Options{DataDir: first.DataDir})
	logs(t, s, noPlaintext)
	fails(t, noPlaintext, "backup", "now", "--to", location, "--endpoints", s.Addr)
	if _, err := os.Stat(location); err == nil {
		if found, err := markersIn(location); err != nil || len(found) > 0 {
			t.Fatalf("in the backup: %v, %v", found, err)
		}
	}
	must(t, s.Stop())

	s = harness.Start(t, ours(t, key.flag(), "--backup-to", location, "--backup-encrypt-to=none"), harness.Options{DataDir: first.DataDir})
	isBackedUp(t, location)
	if out, _, _ := attempt(t, nil, "doctor", "--endpoints", s.Addr); strings.Contains(out, "its backup is not") {
		t.Errorf("the operator's choice is a finding:\n%s", out)
	}
	run(t, "backup", "drill", "--from", location)
	restored := filepath.Join(t.TempDir(), "data")
	fails(t, "--plaintext", "restore", "--from", location, "--data-dir", restored)
	if _, err := os.Stat(restored); err == nil {
		t.Error("the refused restore has made its directory")
	}
	run(t, "restore", "--from", location, "--data-dir", restored, "--plaintext")
}

// TestEarlierBackupKeepsItsForm encrypts a store whose backup is in plaintext, and shared with a group that nobody chose.
func TestEarlierBackupKeepsItsForm(t *testing.T) {
	t.Parallel()
	key, location := newKey(t), t.TempDir()
	must(t, os.Chmod(location, os.ModeSetgid|0o770))
	first := harness.Start(t, ours(t, "--backup-to", location), harness.Options{})
	isBackedUp(t, location)
	must(t, first.Stop())
	must(t, os.Chmod(location, 0o775))
	run(t, "encryption", "enable", first.DataDir, key.flag())

	s := harness.Start(t, ours(t, key.flag(), "--backup-to", location), harness.Options{DataDir: first.DataDir})
	write(t, s, 0, 1)
	name, value := pair(0)
	until(t, func() error {
		stored, _, _ := attempt(t, nil, "get", "--from", location, name)
		doctor, _, _ := attempt(t, nil, "doctor", "--endpoints", s.Addr)
		if !strings.Contains(stored, value) || !strings.Contains(doctor, "its backup is not") || !strings.Contains(doctor, "chmod 2770") {
			return fmt.Errorf("the backup has %.30q, and doctor says\n%s", stored, doctor)
		}
		return nil
	})
}
