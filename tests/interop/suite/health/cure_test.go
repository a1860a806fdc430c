package health

import (
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"mainstay.dev/tests/interop/starter"
)

// roundsMax is how often advice is taken. One cure may reveal the next problem.
const roundsMax = 4

type step struct {
	Action, Member string
	Args           []string
}

// finding has no text, so that no test can act on one.
type finding struct {
	ID, Weight string
	Cure       []step
}

func (c *cluster) doctor(user []string) []finding {
	out, _ := c.command(user, strings.Fields("doctor --timeout 3s -o json"+c.httpFlag())...).Output()
	var found []finding
	c.check(json.Unmarshal(out, &found))
	return slices.DeleteFunc(found, func(one finding) bool { return one.Weight == "note" })
}

// cure follows the steps of doctor until the cluster is healthy.
func (c *cluster) cure() {
	for range roundsMax {
		done := map[string]bool{}
		for _, found := range c.doctor(c.root) {
			for _, step := range found.Cure {
				if text := fmt.Sprint(step); !done[text] {
					done[text] = true
					c.Log(found.ID, step)
					c.follow(step)
				}
			}
		}
		if starter.Within(15*time.Second, c.isHealthy) == nil {
			return
		}
	}
	c.eventually(c.isHealthy)
}

// named finds a member by its name or, as commands do when none answers, by its endpoint.
func (c *cluster) named(name string) *member {
	at := slices.IndexFunc(c.members, func(m *member) bool { return m.name == name || c.scheme+m.client == name })
	if at < 0 {
		c.Fatalf("there is no member %q", name)
	}
	return c.members[at]
}

func (c *cluster) follow(s step) {
	switch s.Action {
	case "run":
		out, err := c.command(c.root, s.Args[1:]...).CombinedOutput()
		c.Log(err, string(out))
		return
	case "fix-backup":
		// A late backup catches up.
		return
	}
	m := c.named(s.Member)
	switch s.Action {
	case "restart":
		c.restart(m, s.Args...)
		if len(s.Args) > 0 {
			c.check(c.await(m))
		}
	case "replace":
		m.Kill()
		c.check(os.RemoveAll(m.path("data")))
		c.restart(m, s.Args...)
	case "copy-setting":
		isIt := func(flag string) bool { return strings.HasPrefix(flag, s.Args[0]+"=") }
		m.flags = slices.DeleteFunc(m.flags, isIt)
		c.restart(m, slices.DeleteFunc(slices.Clone(c.named(s.Args[1]).flags), func(flag string) bool { return !isIt(flag) })...)
	case "fix-settings":
		m.env = nil
		c.check(os.MkdirAll(m.path("audit"), 0o700))
		c.restart(m)
	case "fix-network":
		if c.links.apart == m {
			c.links.cut(nil)
		}
	case "fix-disk":
		for _, file := range []string{"stalled", "slow", "hung"} {
			c.check(os.RemoveAll(m.path(file)))
		}
	case "fix-key":
		c.check(os.Link(c.path("data.key"), m.path("data.key")))
	case "fix-certificates":
		c.certify(m)
	default:
		c.Fatalf("no mishap needs %v", s)
	}
}
