package recovery

import (
	"strings"
	"testing"

	"mainstay.dev/tests/interop/suite/harness"
)

// TestJoin adds two members to a one-member cluster. They get only a data directory and the address of
// the first member. Members that are killed while they join must continue after a restart, and no
// unused member may remain.
func TestJoin(t *testing.T) {
	t.Parallel()
	ours := target(t)
	for _, first := range []harness.Binary{harness.MustEtcd(t, "3.6"), ours} {
		t.Run(first.Label, func(t *testing.T) {
			t.Parallel()
			// The members use the default ports.
			if !harness.Inside(t) {
				return
			}
			dir := t.TempDir()
			command := first.Path
			if first.IsMainstay() {
				command = "mainstay server"
			}
			serve(t, dir, command+" --data-dir m1")
			c := dial(t, "127.0.0.1:2379")
			put(t, c, "k")
			second := "mainstay server --data-dir m2 --join 127.0.0.1"
			const warning = "becomes the second voter"
			for i, moment := range []string{"asking the cluster to add this member", "starting local member", "ready to serve client requests"} {
				p := serve(t, dir, second)
				p.waitForLog(t, moment)
				p.Kill()
				if i == 0 {
					p.waitForLog(t, warning)
				}
			}
			// Wait until this member is ready. Otherwise the next member could take its ports first.
			serve(t, dir, second).waitForLog(t, "ready to serve client requests")
			// The client port and the peer port of any member are accepted.
			third := serve(t, dir, "mainstay server --data-dir m3 --join http://127.0.0.1:2380")
			names := map[string]bool{}
			for _, member := range waitForMembers(t, c, 3) {
				names[member.Name] = true
			}
			if strings.Contains(third.Log(), warning) {
				t.Error("the third member is warned, too")
			}
			if len(names) != 3 {
				t.Errorf("names are not told apart: %v", names)
			}
			for _, port := range []string{"2379", "12379", "22379"} {
				waitForKeys(t, dial(t, "127.0.0.1:"+port), "k", 1)
			}
		})
	}
}
