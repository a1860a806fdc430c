package backup

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"mainstay.dev/tests/interop/suite/harness"
)

// TestContextFindsTheBackup needs no flag for an encrypted backup in a bucket.
func TestContextFindsTheBackup(t *testing.T) {
	startBucket(t, false)
	const target = "s3://backups/prod"
	dir := t.TempDir()
	keyFile := filepath.Join(dir, "backup.key")
	public := strings.TrimSpace(mainstay(t, "backup", "new-key", keyFile, "-o", "name"))
	var bucket []string
	for _, variable := range os.Environ() {
		if strings.HasPrefix(variable, "AWS_") {
			bucket = append(bucket, variable)
		}
	}
	member := harness.Start(t, harness.MustTarget(t), harness.Options{Args: []string{"--backup-to", target, "--backup-encrypt-to", public}, Env: bucket})
	t.Setenv("MAINSTAY_CONTEXT_FILE", filepath.Join(dir, "contexts.yaml"))
	mainstay(t, "context", "add", "prod", "--endpoints", member.Addr, "--key-file", keyFile)
	mainstay(t, "context", "use", "prod")
	reached(t, target, 1)
	mainstay(t, "put", "app/a", "precious")
	mainstay(t, "del", "app/a", "--yes")
	putAndWait(t, member.Client(t), target, "later")
	mainstay(t, "compact", "--yes")

	mustSay(t, "context prod: ", "status")
	mustSay(t, "precious", "history", "app/a", "--since", "2h")
	mustSay(t, "1 key brought back", "undo", "--prefix", "app/", "--yes")
	mainstay(t, "backup", "drill")
	// Endpoints disable the context, and with it the key.
	mustSay(t, "only the cluster's history is read", "history", "app/a", "--endpoints", member.Addr)
}
