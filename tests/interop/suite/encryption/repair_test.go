package encryption

import (
	"os"
	"path/filepath"
	"testing"

	"mainstay.dev/tests/interop/suite/harness"
)

// TestRepairWithTLS damages the database of a member. The other members have different keys, so the replacement
// database must be re-encrypted during the transfer.
func TestRepairWithTLS(t *testing.T) {
	t.Parallel()
	certs, err := harness.NewTLS(t.TempDir(), "root")
	must(t, err)
	keys := []keyFile{newKey(t), newKey(t), newKey(t)}
	bins := []harness.Binary{ours(t, keys[0].flag()), ours(t, keys[1].flag()), ours(t, keys[2].flag())}
	c := harness.StartSecuredCluster(t, certs, nil, bins...)
	write(t, c.Members[0], 0, 100)
	holds(t, c.Members[2], 100)
	must(t, c.Members[2].Stop())

	db := filepath.Join(c.Members[2].DataDir, "member", "snap", "db")
	stored := []byte(read(t, db))
	// The header and the meta pages stay.
	for at := 32 << 10; at < len(stored); at += 1 << 10 {
		stored[at] ^= 1
	}
	must(t, os.WriteFile(db, stored, 0o600))
	c.Revive(2, bins[2])
	logs(t, c.Members[2], "replaced the damaged database")
	holds(t, c.Members[2], 100)

	rotated := run(t, "encryption", "rotate", "--wait", "--endpoints", "https://"+c.Members[0].Addr,
		"--cacert", certs.CAFile, "--cert", certs.CertFile, "--key", certs.KeyFile)
	contains(t, rotated, keys[0].id, keys[1].id, keys[2].id)
	for _, s := range c.Members {
		holds(t, s, 100)
		if found, err := markersIn(s.DataDir); err != nil || len(found) > 0 {
			t.Errorf("the markers of %s are %v, %v", s.DataDir, found, err)
		}
	}
}
