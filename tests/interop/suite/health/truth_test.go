package health

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
)

// usualCases run without HEALTH_CASES, which asks for that many, drawn with HEALTH_SEED.
var usualCases = []string{"few-rights/cut-off", "second-port/half-a-certificate", "lone/slow-disk", "three/other-backup-key", "zones/full-of-keys", "shared-url/log-directory-gone",
	"three/backup-unmounted", "three/backup-flag-dropped", "kubeadm/log-deleted"}

// TestTruth lets a mishap happen to a shape, holds all that is said about it against puts and restarts, and runs the cure.
func TestTruth(t *testing.T) {
	seed, _ := strconv.ParseUint(os.Getenv("HEALTH_SEED"), 10, 64)
	left, _ := strconv.Atoi(os.Getenv("HEALTH_CASES"))
	isDrawn := left > 0
	random := rand.New(rand.NewPCG(seed, 0))
	for _, pair := range random.Perm(len(shapes) * len(mishaps)) {
		s, m := shapes[pair%len(shapes)], mishaps[pair/len(shapes)]
		name := s.name + "/" + m.name
		leader, stopped := random.IntN(len(s.voters)), random.IntN(len(s.voters))
		fits := m.fits(s) && (!s.hidesMembers() || !slices.Contains(silencing, m.name))
		if !fits || (isDrawn && left == 0) || (!isDrawn && !slices.Contains(usualCases, name)) {
			continue
		}
		left--
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := start(t, s)
			c.eventually(func() error { return c.says(c.root, "member lead "+c.members[leader].name, "is the leader") })
			c.eventually(c.isHealthy)
			m.act(c, c.last())
			c.detects(m)
			c.tryGate(c.members[stopped], m)
			c.detects(m)
			if m.mend != nil {
				m.mend(c, c.last())
			}
			c.cure()
			if m.endsStart {
				m.act(c, c.last())
				c.restart(c.last())
				c.check(c.last().WaitExit(limit))
			}
		})
	}
}

// detection is how long "healthy" may outlive a mishap: the two checks of docs/findings.md, which here take far less than its
// ten seconds each, so that a busy machine has room.
const detection = 20 * time.Second

var errFalseHealth = errors.New("status says healthy")

// detects waits until all that is said agrees with the mishap, and fails at any "healthy" after the detection time.
func (c *cluster) detects(m mishap) {
	c.Helper()
	allowed := detection
	if m.isSlow {
		allowed *= 5
	}
	begun := time.Now()
	c.eventually(func() error {
		after := time.Since(begun)
		err := c.agrees(m.finding)
		if after > allowed && errors.Is(err, errFalseHealth) {
			c.Fatalf("after %v: %v", after, err)
		}
		return err
	})
}

// writable returns the number of voters at which a put works. One whose disk is stalled only passes it on.
func (c *cluster) writable() int {
	done := make(chan bool, len(c.voters))
	var all sync.WaitGroup
	for _, m := range c.members[:len(c.voters)] {
		if _, err := os.Stat(m.path("stalled")); err == nil {
			continue
		}
		all.Go(func() {
			if _, code := c.run(c.viewer, "put shop/probe 1 --timeout 2s --endpoints "+m.client); code == 0 {
				done <- true
			}
		})
	}
	all.Wait()
	return len(done)
}

// alerts returns the findings in the metrics of all members, and their colour, which is empty if none has answered.
func (c *cluster) alerts() (ids []string, colour string) {
	client := http.Client{Timeout: 2 * time.Second}
	for _, m := range c.members {
		if m.program != ours {
			continue
		}
		response, err := client.Get("http://" + m.metrics + "/metrics")
		if err != nil {
			continue
		}
		page, _ := io.ReadAll(response.Body)
		response.Body.Close()
		colour = worse(colour, "green")
		for _, match := range regexp.MustCompile(`mainstay_finding\{id="(.*?)",severity="(.*?)"`).FindAllSubmatch(page, -1) {
			ids = append(ids, string(match[1]))
			colour = worse(colour, map[string]string{"warn": "amber", "fail": "red"}[string(match[2])])
		}
	}
	return ids, colour
}

func worse(a, b string) string {
	colours := []string{"", "green", "amber", "red"}
	return colours[max(slices.Index(colours, a), slices.Index(colours, b))]
}

// fleetColour returns what fleet says, and its exit code.
func (c *cluster) fleetColour() (string, int) {
	c.check(os.WriteFile(c.path("fleet.json"), c.fleetFile(), 0o600))
	fleet := c.command(nil, "fleet", "fleet.json", "--timeout=3s", "--output=json")
	out, _ := fleet.Output()
	var rows []struct{ Health string }
	c.check(json.Unmarshal(out, &rows))
	return rows[0].Health, fleet.ProcessState.ExitCode()
}

// pageColour returns the worst colour on the pages of the members.
func (c *cluster) pageColour() (colour string) {
	transport := &http.Transport{DisableKeepAlives: true}
	if c.hasTLS {
		pair, err := tls.LoadX509KeyPair(c.path("client.crt"), c.path("client.key"))
		c.check(err)
		authority, err := os.ReadFile(c.path("ca.crt"))
		c.check(err)
		transport.TLSClientConfig = &tls.Config{Certificates: []tls.Certificate{pair}, RootCAs: x509.NewCertPool()}
		transport.TLSClientConfig.RootCAs.AppendCertsFromPEM(authority)
	}
	client := http.Client{Timeout: 3 * time.Second, Transport: transport}
	for _, m := range c.members {
		address := m.client
		if c.hasSecondPort {
			address = m.http
		}
		if m.program != ours {
			continue
		}
		request, err := http.NewRequest(http.MethodGet, c.scheme+address+"/ui/data/cluster", nil)
		c.check(err)
		request.Header.Set("x-mainstay-page", "1")
		if response, err := client.Do(request); err == nil {
			var page struct{ Health string }
			// A member that does not serve yet has a page that says only that.
			if json.NewDecoder(response.Body).Decode(&page) != nil {
				page.Health = "red"
			}
			response.Body.Close()
			colour = worse(colour, page.Health)
		}
	}
	return colour
}

func (c *cluster) isHealthy() error { return c.agrees("") }

// agrees returns the contradictions. Without a wanted finding, the cluster must be calm.
func (c *cluster) agrees(wanted string) error {
	writable := c.writable()
	status, code := c.run(c.viewer, "status --timeout 3s"+c.httpFlag())
	var found []string
	hasFailure := false
	for _, one := range c.doctor(c.viewer) {
		found = append(found, one.ID)
		hasFailure = hasFailure || one.Weight == "fail"
	}
	alerts, ofMetrics := c.alerts()
	hasMetrics := ofMetrics != ""
	ofFleet, fleetCode := c.fleetColour()
	ofPages := c.pageColour()
	var wrong []error
	must := func(holds bool, what string) {
		if !holds {
			wrong = append(wrong, errors.New(what))
		}
	}
	must((code == 0) == (writable > 0), "the exit code of status is not what puts say")
	isHealthy := strings.HasPrefix(strings.TrimPrefix(status, "context staging: "), "healthy")
	must(isHealthy || wanted != "", "status does not say healthy")
	if isHealthy && wanted != "" {
		wrong = append(wrong, errFalseHealth)
	}
	must(writable == 0 || !slices.Contains(append(found, alerts...), "no-quorum"), "puts work without a quorum")
	if match := regexp.MustCompile(`/(\d) members · can lose (\d)`).FindStringSubmatch(status); writable > 0 {
		must(match != nil && int(match[2][0]-'0') == writable-int(match[1][0]-'0')/2-1, "another number of members can be lost")
	}
	// Members learn of etcd's settings nothing, and of those of release 1.0 only the quota.
	must(!hasMetrics || (len(alerts) == 0) == (wanted == "") || (wanted == "settings-differ" && !c.isOurs()), "the metrics disagree")
	must((ofFleet == "green") == isHealthy, "fleet and status disagree")
	must((ofFleet == "red") == hasFailure && (fleetCode == 3) == hasFailure, "fleet and doctor disagree")
	must(ofPages == ofMetrics, "the page and the metrics disagree")
	must(!hasMetrics || ofMetrics == ofFleet || (wanted == "settings-differ" && !c.isOurs()), "the metrics and fleet disagree")
	for _, id := range alerts {
		// To the others, a member that is cut off is down. Without a quorum, that is all that matters.
		isCovered := (id == "member-down" && slices.Contains(found, "no-leader")) || slices.Contains(found, "no-quorum")
		must(slices.Contains(found, id) || isCovered, "doctor lacks "+id)
	}
	if wanted == "" {
		isProblem := func(id string) bool { return id != "voters" && id != "mixed-versions" }
		must(writable == len(c.voters) && !slices.ContainsFunc(found, isProblem), "the cluster is not calm")
	} else {
		must(slices.Contains(found, wanted) && strings.Contains(status, wanted+":"), "status or doctor lacks "+wanted)
	}
	if len(wrong) == 0 {
		return nil
	}
	return fmt.Errorf("%w\nputs work at %d members; doctor has %v; the metrics have %v; fleet is %s, the page %s\n%s",
		errors.Join(wrong...), writable, found, alerts, ofFleet, ofPages, status)
}

// tryGate stops the member if that is approved. Then writes must go on, and it must come back.
func (c *cluster) tryGate(m *member, happened mishap) {
	line := "member ok-to-stop --timeout 3s "
	if happened.endsStart {
		c.expect(c.root, 3, line+c.last().name)
	}
	if happened.finding == "" && c.hasThree() {
		c.expect(c.root, 0, line+m.name+" --wait")
	}
	_, unserved := c.run(c.viewer, "get --count shop/probe --timeout 2s --endpoints "+m.client)
	// The stop of a member that serves nobody changes nothing, and would end some mishaps.
	if _, code := c.run(c.root, line+m.name); code != 0 || unserved != 0 || (m == c.last() && happened.finding == "disk-stalled") {
		return
	}
	m.Kill()
	c.eventually(func() error {
		if happened.finding == "database-full" {
			return c.says(c.viewer, "get --prefix shop/probe -o name", "shop/probe")
		}
		return c.says(c.viewer, "put shop/probe 1", "at revision")
	})
	c.launch(m)
	c.check(c.await(m))
}

// TestDivergedLeader restores the leader from an older snapshot than the others, and raises the alarm as it would: for a good member.
func TestDivergedLeader(t *testing.T) {
	t.Parallel()
	source := start(t, shape{voters: "m"})
	for _, value := range []string{"old", "new"} {
		source.expect(source.root, 0, "put shop/a "+value)
		source.expect(source.root, 0, "etcdctl snapshot save "+value)
	}
	// Only etcd joins members that were restored from another snapshot.
	c := prepare(t, shape{voters: string(etcd37) + "mm"})
	for i, value := range []string{"old", "new", "new"} {
		m := c.members[i]
		c.expect(nil, 0, fmt.Sprintf("etcdutl snapshot restore %s --name %s --data-dir %s --initial-advertise-peer-urls http://%s %s",
			source.path(value), m.name, m.path("data"), m.front, c.initialCluster()))
		c.launch(m)
	}
	// Until it has published its client URL, its directory still shows from which snapshot it came.
	first := c.members[0].client
	c.eventually(func() error {
		return c.says(c.root, "member list -o json --endpoints "+first, "client_urls", first+`"`)
	})
	_ = c.members[0].Stop(limit)
	c.voters, c.members[0].program = "mmm", ours
	c.restart(c.members[0])
	c.eventually(func() error { return c.says(c.root, "member lead m1", "is the leader") })
	c.eventually(func() error { return c.says(c.root, "put shop/b 1", "at revision") })
	c.eventually(func() error { return c.says(c.root, "status", "degraded", "corrupt:", "(m1)") })
	accuse(c, c.last())
	c.cure()
	for _, m := range c.members {
		c.expect(c.root, 0, "get shop/a --endpoints "+m.client, "new")
	}
}
