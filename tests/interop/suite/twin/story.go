package twin

import (
	"context"
	"encoding/json"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// Incident is what `mainstay status --since` has said about a run.
type Incident struct {
	Causes []Cause
	Text   string
	Leases int `json:"expired_leases"`
	Millis int
}

// Cause is a cause of an [Incident]. [cluster.story] replaces the ids of its members with their roles.
type Cause struct {
	Kind    string
	Members []string
}

// causeKinds are the right causes for each fault that is not one of links.
var causeKinds = map[string]string{"stall": "disk", "slow": "disk", "crawl": "disk", "logstall": "disk", "dbstall": "disk", "dbcrawl": "disk",
	"pause": "paused", "kill": "crashed", "replace": "removed"}

// roleIDs returns the roles of the members by their ids, which a replacement changes.
func roleIDs(byRole []*member) (map[string]string, error) {
	roles := map[string]string{}
	return roles, retry(func(ctx context.Context) error {
		for r, m := range byRole {
			status, err := m.status(ctx)
			if err != nil {
				return err
			}
			roles[fmt.Sprintf("%x", status.Header.MemberId)] = role(r).String()
		}
		return nil
	})
}

// churnEvery is how often a client leaves its lease of churnTTL behind, as in a registry of services.
const churnEvery, churnTTL = 500 * time.Millisecond, 2

// churn grants leases, renews each once, and lets them expire.
func (l *load) churn() {
	c := l.clients[len(l.clients)-1]
	for ticks := time.Tick(churnEvery); l.ctx.Err() == nil; <-ticks {
		_ = within(callTimeout, func(ctx context.Context) error {
			lease, err := c.Grant(ctx, churnTTL)
			if err == nil {
				_, err = c.Put(ctx, fmt.Sprint("churn/", lease.ID), "", clientv3.WithLease(lease.ID))
			}
			if err == nil {
				_, err = c.KeepAliveOnce(ctx, lease.ID)
			}
			return err
		})
	}
}

// story asks the cluster what has happened to it.
func (c *cluster) story(roles map[string]string) ([]Incident, error) {
	args := []string{"status", "--since=1h", "--output=json", "--endpoints=" + c.url(c.members[0].Addr)}
	if c.tls != nil {
		args = append(args, "--cacert="+c.tls.CAFile, "--cert="+c.tls.CertFile, "--key="+c.tls.KeyFile)
	}
	cmd := inOwnSession(exec.Command(c.bin.Path, args...))
	var complaints strings.Builder
	cmd.Env, cmd.Stderr = []string{"HOME=" + c.dir}, &complaints
	output, failure := cmd.Output()
	var rows []struct{ Incidents []Incident }
	if err := json.Unmarshal(output, &rows); err != nil || len(rows) == 0 {
		return nil, fmt.Errorf("status: %v, %v: %s", failure, err, &complaints)
	}
	incidents := rows[0].Incidents
	for i := range incidents {
		for _, cause := range incidents[i].Causes {
			for at, id := range cause.Members {
				cause.Members[at] = roles[id]
			}
		}
	}
	return incidents, nil
}

// isNoticed reports whether a client has lost a call, a watch or a lease, or has waited for more than a second.
func (r *Run) isNoticed() bool {
	return len(r.Ended) > 0 || slices.ContainsFunc(r.Calls, func(c *Call) bool {
		return c.Kind != "hasty" && (c.hasFailed() || c.End-c.Start > 1)
	})
}

// firstCause returns the first cause that the story names, or nil.
func (r *Run) firstCause() *Cause {
	for _, incident := range r.Story {
		if len(incident.Causes) > 0 {
			return &incident.Causes[0]
		}
	}
	return nil
}

// explains reports whether a cause is this fault, at a member or a link that it has hit.
func (f fault) explains(cause Cause, size int) bool {
	among := func(roles []role, name string) bool {
		return slices.ContainsFunc(roles, func(r role) bool { return r.String() == name })
	}
	if !f.isOfLinks() {
		return cause.Kind == causeKinds[f.kind] && among(f.who, cause.Members[0])
	}
	isLink := func(near, far int) bool {
		return among(f.who, cause.Members[near]) && among(f.farEnds(size), cause.Members[far])
	}
	return cause.Kind == "network" && (isLink(0, 1) || isLink(1, 0))
}
