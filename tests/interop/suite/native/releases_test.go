package native

import (
	"strings"
	"testing"

	"mainstay.dev/tests/interop/suite/harness"
)

// TestReleases tells etcd from Mainstay, also for a user who has no role.
func TestReleases(t *testing.T) {
	harness.EachServer(t, func(t *testing.T, bin harness.Binary) {
		c := tool{harness.MustTarget(t).Path, harness.Start(t, bin, harness.Options{}).Addr}
		release := "etcd"
		if bin.IsMainstay() {
			version, _, _ := c.run(t, "", "version")
			_, rest, _ := strings.Cut(version, "Mainstay Version: ")
			release, _, _ = strings.Cut(rest, "\n")
		}
		expect := func(args, part string) {
			t.Helper()
			if stdout, stderr, code := c.run(t, "", words(args)...); code != 0 || !strings.Contains(stdout, part) {
				t.Fatalf("%s: exit %d, and no %q in\n%s%s", args, code, part, stdout, stderr)
			}
		}
		expect("status", "release: "+release+" (")
		expect("member list -o json", `"release": "`+release+`"`)

		for _, args := range []string{"user add root:r", "user grant-role root root", "user add guest:g", "auth enable"} {
			expect("etcdctl "+args, "")
		}
		expect("member list -o json --user guest:g", `"release": "`+release+`"`)
	})
}
