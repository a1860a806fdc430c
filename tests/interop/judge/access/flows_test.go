package access

import (
	"crypto/tls"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"
)

// TestFlows is like TestAccess, for flow schemas and priority levels.
func TestFlows(t *testing.T) {
	run := func(b *bench, t *testing.T, isReal bool, r recording) (string, []record) {
		f := flowFamily(r.Seed, r.Size)
		s, err := b.start(t, isReal, tokenFile(f), nil, withFlows)
		if err != nil {
			t.Fatal(err)
		}
		return s.runAll([]family{f})
	}
	b, real := prepare(t, "testdata/flows.jsonl.gz", func(b *bench, t *testing.T, r recording) (string, []record) {
		return run(b, t, true, r)
	})
	_, ours := run(b, t, false, real)
	compare(t, real, ours)
}

// hold begins a write whose body never arrives. The request keeps its seat, or its place in the queue, until the
// connection is closed.
func (s *server) hold(t *testing.T, user string) net.Conn {
	connection := must(tls.Dial("tcp", strings.TrimPrefix(s.URL, "https://"), &tls.Config{InsecureSkipVerify: true}))
	t.Cleanup(func() { connection.Close() })
	must(fmt.Fprintf(connection, "POST %s HTTP/1.1\r\nHost: a\r\nAuthorization: Bearer %s\r\nImpersonate-User: %s\r\n"+
		"Content-Type: application/json\r\nContent-Length: 9\r\n\r\n", core("default", "configmaps"), tokenOf(""), user))
	return connection
}

// awaitMetric waits until /metrics contains the given flow control sample.
func (s *server) awaitMetric(t *testing.T, name, user, rest string) {
	t.Helper()
	line := fmt.Sprintf(`apiserver_flowcontrol_%s{flow_schema=%q,priority_level=%[2]q%s`, name, user, rest)
	for deadline := time.Now().Add(waitTimeout); ; time.Sleep(20 * time.Millisecond) {
		found := s.metrics("apiserver_flowcontrol_" + name)
		if slices.Contains(found, line) {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("no %s among\n%s", line, strings.Join(found, "\n"))
		}
	}
}

// Two users each have a priority level with one seat. One level may queue a request, and the other may not.
func TestFullLevelsRefuseOnlyTheirOwnRequests(t *testing.T) {
	newBench(t).onBoth(t, []string{withFlows, "--max-requests-inflight=100", "--max-mutating-requests-inflight=0"}, func(t *testing.T, s *server) {
		read := func(user string) step { return get(core("default", "configmaps?timeout=2s")).as(user) }
		expect := func(user string, code int) {
			t.Helper()
			if found := s.send(user, read(user)).verdict; found.Code != code {
				t.Errorf("%s gets %s", user, found)
			}
		}
		s.send("setup", post("/apis/"+rbacGroup+"/v1/clusterrolebindings", named("all", object{
			"roleRef": object{"kind": "ClusterRole", "name": "cluster-admin"}, "subjects": list{object{"kind": "Group", "name": "system:authenticated"}},
		})))
		for user, response := range map[string]object{
			"rejected": {"type": "Reject"}, "queued": {"type": "Queue", "queuing": object{"queues": 1, "handSize": 1, "queueLengthLimit": 1}},
		} {
			limited := object{"nominalConcurrencyShares": 1, "borrowingLimitPercent": 0, "limitResponse": response}
			s.send("setup", post(priorityLevels, named(user, object{"spec": object{"type": "Limited", "limited": limited}})))
			s.send("setup", post(flowSchemas, schemaFor(user, user)))
			s.send("setup", read(user).classified().until(user+" in "+user))
			s.send("setup", read(user).until(`"code":200`))
		}
		var held []net.Conn
		for _, user := range []string{"rejected", "queued"} {
			s.awaitMetric(t, "current_executing_requests", user, "} 0")
			held = append(held, s.hold(t, user))
			s.awaitMetric(t, "current_executing_requests", user, "} 1")
			expect(user, 429)
		}
		s.awaitMetric(t, "rejected_requests_total", "rejected", `,reason="concurrency-limit"} 1`)
		s.awaitMetric(t, "rejected_requests_total", "queued", `,reason="time-out"} 1`)
		s.hold(t, "queued")
		s.awaitMetric(t, "current_inqueue_requests", "queued", "} 1")
		expect("queued", 429)
		s.awaitMetric(t, "rejected_requests_total", "queued", `,reason="queue-full"} 1`)
		expect("other", 200)

		for _, connection := range held {
			connection.Close()
		}
		s.awaitMetric(t, "current_inqueue_requests", "queued", "} 0")
		s.awaitMetric(t, "current_executing_requests", "queued", "} 1")
		s.awaitMetric(t, "current_executing_requests", "rejected", "} 0")
		expect("rejected", 200)
	})
}
