package access

// The audit log. One policy has the rules of all scenarios; each rule names the users or the namespace of its scenario.

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
)

// The content of secrets and config maps. The audit log and the store are searched for these bytes.
const confidential = "open-sesame-open-sesame"

var stages = []string{"RequestReceived", "ResponseStarted", "ResponseComplete", "Panic"}

func auditPolicy(seed uint64, size int) object {
	d := diceFor(seed, "audit policy")
	policy, rules := object{"apiVersion": "audit.k8s.io/v1", "kind": "Policy"}, list{}
	d.maybe(3, policy, "omitStages", list{"RequestReceived"})
	d.maybe(2, policy, "omitManagedFields", true)
	for index := range size {
		name := fmt.Sprint("audit-", index)
		for range 4 {
			rules = append(rules, d.auditRule(name))
		}
		if !d.oneIn(4) {
			rules = append(rules, object{"level": "RequestResponse", "userGroups": list{name + "-team"}})
		}
	}
	// These scenarios show which annotations admission adds.
	for index := range size {
		namespaces := list{fmt.Sprint("webhooks-", index), fmt.Sprint("policies-", index)}
		rules = append(rules, object{"level": "Metadata", "namespaces": namespaces, "omitStages": list{"RequestReceived"}})
	}
	return merged(policy, object{"rules": rules})
}

func (d dice) auditRule(name string) object {
	rule := merged(object{"level": d.word("None", "Metadata", "Metadata", "Request", "RequestResponse")},
		pick(d, object{"users": d.some(2, name+"-a", name+"-b")}, object{"userGroups": list{name + "-team"}}, object{"namespaces": list{name}}))
	d.maybe(3, rule, "verbs", d.some(4, append(slices.Clone(usualVerbs), "*", "post")...))
	d.maybe(3, rule, "omitStages", d.some(2, stages...))
	d.maybe(4, rule, "omitManagedFields", true, false)
	if rule["namespaces"] == nil && d.oneIn(5) {
		return merged(rule, object{"nonResourceURLs": d.some(2, "/version", "/ver*", "/apis/*", "/api", "*")})
	}
	if rule["namespaces"] == nil {
		d.maybe(4, rule, "namespaces", d.some(2, name, "", "other"))
	}
	d.maybe(1, rule, "resources", nil, repeat(1+d.IntN(2), func(int) any {
		entry := object{"group": d.word("", "", "", "", "apps", "*")}
		if !d.oneIn(5) {
			entry["resources"] = d.some(2, "secrets", "secrets", "secrets/*", "configmaps", "*", "*/*", "*/token", "serviceaccounts/*", "serviceaccounts", "pods", "namespaces")
			d.maybe(4, entry, "resourceNames", d.some(2, "old", "new", ""))
		}
		return entry
	}))
	return rule
}

func auditFamily(seed uint64, size int) family {
	return family{name: "audit", scenarios: scenarios(seed, "audit", size, func(d dice, name string) [][]step {
		secret := object{"data": object{"a": []byte(confidential)}}
		secrets, configs := core(name, "secrets"), core(name, "configmaps")
		rights := object{"apiGroups": list{"*"}, "resources": list{"*"}, "verbs": list{"*"}}
		labels := object{securityLabel + "enforce": "baseline", securityLabel + "audit": "restricted"}
		setup := slices.Concat(namespace(name, labels), grant(name, name+"-a", rights), []step{
			post(secrets, named("old", secret)), post(configs, named("old", object{"data": object{"a": confidential}})),
		})
		probes := steps(24, func(index int) step {
			sent := pick(d,
				get(secrets+"/old"), get(secrets), get(secrets+"?fieldSelector=metadata.name%3Dold"), get(secrets+"/missing"), get(configs+"/old"),
				get("/api/v1/secrets?fieldSelector=metadata.namespace%3D"+name), get(secrets).with("Accept", "application/json;as=Table;v=v1;g=meta.k8s.io"),
				post(secrets, named("new", secret)).dry(), post(secrets, named("old", secret)).dry(), post(secrets, named("Bad", secret)).dry(), put(secrets+"/old", named("old", secret)).dry(),
				patch(secrets+"/old", secret).dry(), remove(secrets+"/old").dry(), remove(secrets).dry(), step{Method: "DELETE", Path: configs + "/old", Body: object{"dryRun": list{"All"}}},
				post(core(name, "serviceaccounts/default/token"), object{"spec": object{}}), get("/api/v1/namespaces/"+name),
				post(core(name, "pods"), named("new", object{"spec": merged(podSpec(), object{"hostPID": d.oneIn(2)})})).dry(),
				get(grouped("apps/v1", name, "deployments")), get("/version"), get("/api"), get("/apis/apps"),
			)
			if index == 0 {
				sent = get(secrets + "?watch=true&timeoutSeconds=1")
			}
			sent = sent.by(d.word(name+"-a", name+"-a", name+"-a", name+"-a", name+"-a", name+"-b", anonymous, "unknown"))
			if d.oneIn(6) {
				sent = sent.with("Impersonate-User", name+"-b").with("Impersonate-Group", "system:masters")
			}
			if d.oneIn(6) {
				sent = sent.with(d.word("X-Forwarded-For", "X-Real-Ip"), d.word("192.0.2.1", "192.0.2.1, 192.0.2.2", "none"))
			}
			sent.inspect = auditLines
			return sent
		})
		return [][]step{setup, probes}
	})}
}

// linesOf returns the audit log lines of a request. The log is read once per family, on first use.
func (s *server) linesOf(done *exchange) [][]byte {
	if s.audited == nil {
		s.audited = map[string][][]byte{}
		for line := range bytes.Lines(must(os.ReadFile(s.File("audit.log")))) {
			var event struct{ UserAgent string }
			if json.Unmarshal(line, &event) == nil {
				s.audited[event.UserAgent] = append(s.audited[event.UserAgent], line)
			}
		}
	}
	return s.audited["judge/"+done.id]
}

// admissionAnnotations adds to a verdict what policies and webhooks have noted in the audit log.
func admissionAnnotations(s *server, done *exchange) verdict {
	found := done.verdict
	for _, line := range s.linesOf(done) {
		var event struct{ Annotations map[string]string }
		_ = json.Unmarshal(line, &event) // It was parsed before.
		maps.DeleteFunc(event.Annotations, func(name, _ string) bool {
			return !strings.Contains(name, "example.com/") && !strings.HasPrefix(name, "policies-") && !strings.HasPrefix(name, "validation.policy.")
		})
		if len(event.Annotations) > 0 {
			found.Result += " audited: " + text(event.Annotations)
		}
	}
	return found
}

// auditLines describes the audit log lines of a request.
func auditLines(s *server, done *exchange) verdict {
	found, lines := verdict{Code: done.verdict.Code}, []string{}
	for _, line := range s.linesOf(done) {
		var event object
		_ = json.Unmarshal(line, &event) // It was parsed before.
		kept := object{}
		for _, field := range []string{"level", "stage", "verb", "user", "impersonatedUser", "sourceIPs", "objectRef", "responseStatus.code", "responseStatus.reason"} {
			if value := at(event, field); value != nil {
				kept[field] = value
			}
		}
		for name, value := range within(event, "annotations") {
			// The remaining annotations hold latencies and the state of the real server's caches, so they are dropped.
			if strings.HasPrefix(name, "authorization.k8s.io/") || strings.HasPrefix(name, securityLabel) {
				kept[name] = value
			}
		}
		for _, field := range []string{"requestObject", "responseObject"} {
			if event[field] != nil {
				kept[field] = fmt.Sprint(at(event[field], "kind"), " owners=", strings.Contains(text(event[field]), `"managedFields"`))
			}
		}
		lines = append(lines, withoutChance(text(kept)))
		found.Exposed = found.Exposed || exposes(line) || at(event, "responseObject.status.token") != nil
	}
	found.Result = strings.Join(lines, "\n")
	return found
}

func exposes(written []byte) bool {
	return bytes.Contains(written, []byte(confidential)) || bytes.Contains(written, []byte(base64.StdEncoding.EncodeToString([]byte(confidential))))
}
