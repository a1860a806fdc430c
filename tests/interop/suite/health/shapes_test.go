// Package health compares what the commands and the metrics say about a cluster with what then really happens.
package health

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

// The programs of members.
const (
	ours = 'm'
	// released is the binary in MAINSTAY_RELEASED, or ours without that variable.
	released = 'r'
	etcd35   = '5'
	etcd37   = '7'
)

// shape is a way in which people set a cluster up.
type shape struct {
	name string
	// voters has the program of each voting member.
	voters string
	// zones has the zone of each.
	zones      string
	hasLearner bool
	// hasSecondPort serves HTTP apart from gRPC, as Talos and RKE2 do.
	hasSecondPort bool
	// hasTLS gives each member the certificates that kubeadm would.
	hasTLS bool
	// hasUsers enables authentication. The user who looks at the cluster may use only one prefix.
	hasUsers bool
	// isProtected encrypts the members, and keeps an encrypted backup.
	isProtected bool
}

var shapes = []shape{
	{name: "lone", voters: "m"},
	{name: "three", voters: "mmm", isProtected: true},
	{name: "zones", voters: "mmmmm", zones: "aabbc"},
	{name: "learner", voters: "mmm", hasLearner: true},
	{name: "second-port", voters: "mmm", hasSecondPort: true, hasTLS: true},
	{name: "kubeadm", voters: "mmm", hasTLS: true},
	{name: "mixed", voters: "5rm"},
	{name: "etcd", voters: "777"},
	{name: "etcd-second-port", voters: "777", hasSecondPort: true},
	{name: "few-rights", voters: "mmm", hasTLS: true, hasUsers: true},
}

func (s shape) hasOurs() bool  { return strings.ContainsRune(s.voters, ours) }
func (s shape) isOurs() bool   { return strings.Trim(s.voters, "m") == "" }
func (s shape) hasThree() bool { return len(s.voters) >= 3 }

// TestShapes runs each command that reads or visits members on each shape.
func TestShapes(t *testing.T) {
	for _, s := range shapes {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			c := start(t, s)
			c.eventually(c.isHealthy)
			c.expect(c.viewer, 0, "put shop/a 1")
			c.expect(c.viewer, 0, "health --endpoints "+c.members[0].client)
			c.expect(c.viewer, 0, "du shop/", "shop/a")
			c.expect(c.viewer, 0, "quota list"+c.httpFlag())
			c.expect(c.viewer, 0, "encryption status"+c.httpFlag(), "STATE")
			c.expect(c.viewer, 0, "top --once"+c.httpFlag(), "healthy")
			c.expect(c.viewer, 0, "doctor"+c.httpFlag())
			c.expect(c.root, 0, "debug report.tar.gz")
			c.check(os.WriteFile(c.path("fleet.json"), c.fleetFile(), 0o600))
			c.expect(nil, 0, "fleet fleet.json", "1 green")
			// The command waits only two seconds for a member's release.
			c.eventually(func() error {
				if out := c.expect(c.viewer, 0, "member list -o json"); strings.Contains(out, `"release": null`) != (c.httpFlag() != "") {
					return fmt.Errorf("the releases: %s", out)
				}
				return nil
			})
			if c.httpFlag() != "" {
				c.expect(c.viewer, 0, "status", "unknown ·", "--http-endpoints")
			}
			if s.isProtected {
				c.expect(c.root, 0, "encryption rotate")
			}
			c.expect(c.root, 0, "compact --yes")
			if s.hasThree() {
				c.holdIsRespected()
			} else {
				c.expect(c.root, 3, "member ok-to-stop m1", "cannot lose any")
			}
			if s.hasUsers {
				c.tenantsStayApart()
			}
			for _, m := range c.members {
				m.Kill()
			}
			for _, command := range []string{"status", "status -o json", "doctor", "doctor -o json"} {
				c.expect(c.viewer, 3, command, c.members[0].client, c.last().client)
			}
		})
	}
}

func (c *cluster) holdIsRespected() {
	c.expect(c.root, 0, "member lead m3 --for 1m"+c.httpFlag())
	c.expect(c.root, 0, "member ok-to-stop m1 --wait --hold")
	c.expect(c.root, 0, "status", "a stop of m1 is held", map[int]string{3: "can lose 0", 5: "can lose 1"}[len(c.voters)])
	if c.hasUsers {
		c.expect(c.viewer, 0, "status", "can lose 1 unless a stop is held")
	}
	for _, change := range []string{"remove m2 --yes", "update m2 http://127.0.0.1:1", "add m9 http://127.0.0.1:1 --voter"} {
		c.expect(c.root, 1, "member "+change, "a stop of m1 is held")
	}
	c.expect(c.root, 0, "member ok-to-stop m1 --release")
	c.expect(c.root, 0, "member remove m2 --dry-run")
}

func (c *cluster) tenantsStayApart() {
	c.expect(c.root, 0, "quota set rival/ --keys 1")
	c.expect(c.root, 0, "put rival/a 1")
	c.eventually(func() error { return c.says(c.viewer, "status", "limit-near") })
	c.expect(c.root, 0, "status", "rival/")
	if out := c.expect(c.viewer, 0, "status"); strings.Contains(out, "rival") {
		c.Errorf("another tenant is named: %s", out)
	}
}

// TestServerOnlyCertificates has members that all run, and refuse each other.
func TestServerOnlyCertificates(t *testing.T) {
	t.Parallel()
	c := prepare(t, shape{voters: "mmm", hasTLS: true})
	for _, m := range c.members {
		c.authority.issue(c, m.path("peer"), "peer", serverOnly)
		c.launch(m)
	}
	c.eventually(func() error { return c.says(c.root, "doctor", "clientAuth (m1, m2, m3)") })
	c.cure()
}
