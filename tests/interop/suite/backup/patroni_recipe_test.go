package backup

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"mainstay.dev/tests/interop/suite/harness"
)

// TestPatroniRecipe runs the commands and settings of docs/integrations.md. No user has a password.
func TestPatroniRecipe(t *testing.T) {
	if os.Getenv("POSTGRES_BIN") == "" {
		t.Skip("it needs Patroni: set POSTGRES_BIN")
	}
	page, err := os.ReadFile("../../../../docs/integrations.md")
	must(t, err)
	recipe := regexp.MustCompile("(?s)## Patroni.*?```sh\n(.*?)```.*?```yaml\n(.*?)```").FindStringSubmatch(string(page))
	// Patroni's user cannot enter the directories of a test.
	dir, err := os.MkdirTemp("", "recipe")
	must(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	target, certs := harness.MustTarget(t), filepath.Join(dir, "certs")
	env := []string{"PATH=" + filepath.Dir(target.Path) + ":/usr/bin:/bin"}
	shell := func(script string) string {
		cmd := exec.Command("sh", "-ec", script)
		cmd.Dir, cmd.Env = dir, env
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("%s: %v\n%s", script, err, out)
		}
		return strings.TrimSpace(string(out))
	}
	shell("mainstay cert init; mainstay cert member db1 127.0.0.1; mainstay cert user root")
	own, err := harness.OpenTLS(certs+"/ca.crt", certs+"/db1.crt", certs+"/db1.key")
	must(t, err)
	store := harness.Start(t, target, harness.Options{TLS: own, Metrics: true, Args: []string{"--gateway-cert-auth", "--auto-compaction-retention=1h"}})
	env = append(env, "MAINSTAY_CERTS_DIR=certs", "MAINSTAY_ENDPOINTS=https://"+store.Addr)
	shell("mainstay etcdctl user add root --no-password; mainstay etcdctl user grant-role root root; mainstay etcdctl auth enable")
	shell(recipe[1] + "chmod a+rX . certs certs/ca.crt certs/patroni.*")
	settings := regexp.MustCompile(`hosts: .*`).ReplaceAllString(strings.ReplaceAll(recipe[2], "/etc/patroni", certs), "hosts: "+store.Addr)
	startPatroni(t, "a", settings).awaits("select pg_is_in_recovery()", "f")
	startPatroni(t, "b", settings).awaits("select status from pg_stat_wal_receiver", "streaming")
	equal(t, shell("mainstay etcdctl get /service/shop/leader --print-value-only"), "a")
}
