package access

import (
	"fmt"
	"os"
	"regexp"
	"strconv"
	"testing"

	"mainstay.dev/tests/interop/judge/servers"
)

// BenchmarkRoles reports the server's CPU time for writes and decisions, with few and with many roles and bindings.
// Run it with a fixed count, such as -benchtime 1000x.
func BenchmarkRoles(b *testing.B) {
	rules := object{"rules": list{object{"apiGroups": list{""}, "resources": list{"pods"}, "verbs": list{"get"}}}}
	binding := func(name string) object {
		return named(name, bindingOf("ClusterRole", name, object{"kind": "User", "apiGroup": rbacGroup, "name": name}))
	}
	review := func(verb string) step {
		return post(reviews+"subjectaccessreviews", object{"spec": object{"user": "r7", "resourceAttributes": object{"resource": "pods", "verb": verb}}})
	}
	for _, count := range []int{1000, 100_000} {
		store := must(servers.StartStore(os.Getenv("MAINSTAY_BIN")))
		s := must((&bench{store: store}).start(b, false, tokenFile(), nil))
		// The roles are written directly to the store, which is much faster.
		for first := 0; first < count; first += 50 {
			s.callStore("txn", object{"success": repeat(100, func(index int) any {
				name, kind, key := fmt.Sprint("r", first+index/2), "ClusterRole", "/clusterroles/"
				content := named(name, rules)
				if index%2 == 1 {
					content, kind, key = binding(name), "ClusterRoleBinding", "/clusterrolebindings/"
				}
				value := text(merged(content, object{"apiVersion": rbacGroup + "/v1", "kind": kind}))
				return object{"request_put": object{"key": []byte(s.prefix + key + name), "value": []byte(value)}}
			})}, &object{})
		}
		for _, next := range rbacBarrier(0) {
			s.send("barrier", next)
		}
		serial := 0
		measure := func(name string, next func(name string) step) {
			b.Run(fmt.Sprint(name, "/", count), func(b *testing.B) {
				before := s.cpuSeconds()
				for b.Loop() {
					serial++
					if done := s.send(name, next(fmt.Sprint("new-", serial))); done.verdict.Code >= 400 {
						b.Fatal(done.verdict)
					}
				}
				b.ReportMetric((s.cpuSeconds()-before)*1e6/float64(b.N), "cpu-µs/op")
			})
		}
		measure("role", func(name string) step { return post(rbacPath+"clusterroles", named(name, rules)) })
		measure("binding", func(name string) step { return post(rbacPath+"clusterrolebindings", binding(name)) })
		measure("allowed", func(string) step { return review("get").keep("status.allowed").until("true") })
		measure("refused", func(string) step { return review("list").keep("status.allowed").until("false") })
		s.Stop()
		store.Stop()
	}
}

func (s *server) cpuSeconds() float64 {
	found := regexp.MustCompile(`(?m)^process_cpu_seconds_total (\S+)`).FindSubmatch(must(s.Get("/metrics", "")))
	return must(strconv.ParseFloat(string(found[1]), 64))
}
