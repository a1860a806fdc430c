// Package health compares what the commands and the metrics say about a cluster with what then really happens.
package health

import (
	"fmt"
	"os"
	"regexp"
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
	// sharesURL lets all members advertise the client URL of the first, as when each advertises its own loopback address.
	sharesURL bool
	// lacksURLs gives the last member a database without the others' client URLs, as etcd up to 3.5.19 has written it.
	lacksURLs bool
	// hasContexts reaches the cluster by a context, while that of another cluster is the current one.
	hasContexts bool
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
	{name: "shared-url", voters: "mmm", hasTLS: true, sharesURL: true},
	{name: "no-urls", voters: "77m", lacksURLs: true},
	{name: "two-contexts", voters: "mmm", hasContexts: true},
}

func (s shape) hasOurs() bool { return strings.ContainsRune(s.voters, ours) }
func (s shape) isOurs() bool  { return strings.Trim(s.voters, "m") == "" }

// hidesMembers is whether a member that does not answer has no address at which its silence would show.
func (s shape) hidesMembers() bool { return s.sharesURL || s.lacksURLs }
func (s shape) hasThree() bool     { return len(s.voters) >= 3 }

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
			if s.hidesMembers() {
				c.oneEndpointIsNoVerdict()
			}
			if s.hasContexts {
				c.adviceReachesIt()
			}
			c.expect(c.root, 0, "backup now --to own-backup --encrypt-to none")
			c.expect(nil, 0, "backup verify --from own-backup")
			c.revocationIsChecked()
			if s.hasThree() {
				c.recoveryIsRefused()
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

// oneEndpointIsNoVerdict asks only the last member, through which some others cannot be found.
func (c *cluster) oneEndpointIsNoVerdict() {
	only := " --endpoints " + c.scheme + c.last().client
	out := c.expect(c.root, 0, "status"+only, "unknown ·", "not known")
	if strings.Contains(out, "member remove") || strings.Contains(out, "recover plan") {
		c.Errorf("members that run are taken for lost: %s", out)
	}
	c.expect(c.root, 3, "member ok-to-stop m1"+only)
}

// adviceReachesIt pastes a suggested command into a shell whose current context is another cluster.
func (c *cluster) adviceReachesIt() {
	shell := []string{contextFile}
	for _, user := range [][]string{shell, c.root} {
		c.expect(user, 0, "quota set rival/ --keys 1")
	}
	c.expect(c.root, 0, "put mine 1")
	out := c.expect(c.root, 0, "del --prefix m --dry-run")
	pasted := regexp.MustCompile("`mainstay ([^`]*)`").FindStringSubmatch(out)
	if pasted == nil {
		c.Fatalf("no command is suggested: %s", out)
	}
	c.expect(shell, 0, pasted[1]+" --yes")
	c.expect(shell, 0, "quota remove rival/")
	c.expect(c.root, 1, "quota remove rival/", "has no limit")
}

// revocationIsChecked expects success only where each member is seen to apply the list.
func (c *cluster) revocationIsChecked() {
	if !c.hasTLS {
		c.expect(nil, 0, "cert init --dir pki")
		c.expect(c.root, 0, "cert user ann --dir pki")
		c.expect(c.root, 1, "cert revoke ann --dir pki")
		return
	}
	c.check(os.Mkdir(c.path("pki"), 0o700))
	for _, file := range []string{"ca.crt", "ca.key"} {
		c.check(os.Link(c.path(file), c.path("pki/"+file)))
	}
	c.expect(c.root, 0, "cert user ann --dir pki")
	if c.sharesURL {
		c.expect(c.root, 1, "cert revoke ann --dir pki --endpoints "+c.scheme+c.members[0].client, "m2 cannot be checked")
	}
	c.expect(c.root, 0, "cert revoke ann --dir pki --timeout 1m", "revoked at m1, m2, m3")
}

// recoveryIsRefused stops one member, while the others go on.
func (c *cluster) recoveryIsRefused() {
	stopped := c.members[0]
	if c.lacksURLs {
		stopped = c.last()
	}
	stopped.Kill()
	data := stopped.path("data")
	if c.isProtected {
		data += " --encryption-key-file data.key"
	}
	c.eventually(func() error {
		out, code := c.run(c.root, "recover plan "+data)
		if code != 1 || !strings.Contains(out, "start this member again") {
			return fmt.Errorf("a recovery is planned beside a working cluster: %s", out)
		}
		return nil
	})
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
