package access

// Priority and fairness: which flow schema and priority level a request gets, and how the seats are divided.

import (
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"
)

const (
	flowSchemas    = "/apis/flowcontrol.apiserver.k8s.io/v1/flowschemas"
	priorityLevels = "/apis/flowcontrol.apiserver.k8s.io/v1/prioritylevelconfigurations"
	withFlows      = "--enable-priority-and-fairness=true"
)

func (s step) classified() step { s.Classified = true; return s }

func (s *server) classOf(header http.Header) verdict {
	name := func(header, path string) any {
		if _, isKnown := s.flowNames.Load(header); !isKnown && header != "" {
			for _, item := range s.sendOnce("names", get(path)).response["items"].(list) {
				s.flowNames.Store(at(item, "metadata.uid"), at(item, "metadata.name"))
			}
		}
		found, _ := s.flowNames.Load(header)
		return found
	}
	schema, level := header.Get("X-Kubernetes-PF-FlowSchema-UID"), header.Get("X-Kubernetes-PF-PriorityLevel-UID")
	return verdict{Code: http.StatusOK, Result: fmt.Sprint(name(schema, flowSchemas), " in ", name(level, priorityLevels))}
}

// metrics returns the lines of /metrics that match a pattern, sorted.
func (s *server) metrics(pattern string) []string {
	request := must(http.NewRequest("GET", s.URL+"/metrics", nil))
	request.Header.Set("Authorization", "Bearer "+tokenOf(""))
	response := must(s.Client().Do(request))
	defer response.Body.Close()
	return slices.Sorted(slices.Values(regexp.MustCompile("(?m)^"+pattern+".*").FindAllString(string(must(io.ReadAll(response.Body))), -1)))
}

// schemaFor returns a flow schema that assigns all requests of a user to a priority level.
func schemaFor(user, level string) object {
	all := list{"*"}
	rule := object{
		"subjects":         list{object{"kind": "User", "user": object{"name": user}}},
		"resourceRules":    list{object{"verbs": all, "apiGroups": all, "resources": all, "namespaces": all, "clusterScope": true}},
		"nonResourceRules": list{object{"verbs": all, "nonResourceURLs": all}},
	}
	return named(user, object{"spec": object{"priorityLevelConfiguration": object{"name": level}, "matchingPrecedence": 3, "rules": list{rule}}})
}

func (d dice) priorityLevel(name string) object {
	limited := object{"limitResponse": object{"type": d.word("Queue", "Reject")}}
	d.maybe(2, limited, "nominalConcurrencyShares", 1, 7, 30, 100)
	d.maybe(2, limited, "lendablePercent", 0, 10, 25, 50, 75)
	d.maybe(2, limited, "borrowingLimitPercent", 0, 33, 50, 250)
	if at(limited, "limitResponse.type") == "Queue" {
		within(limited, "limitResponse", "queuing")["queues"] = pick(d, 8, 64)
	}
	return named(name, object{"spec": object{"type": "Limited", "limited": limited}})
}

// allOr returns the wildcard with probability 1/3, and otherwise some of the words.
func (d dice) allOr(words ...string) []string {
	if d.oneIn(3) {
		return []string{"*"}
	}
	return d.some(3, words...)
}

func (d dice) flowRule(name string) any {
	rule := object{"subjects": repeat(1+d.IntN(2), func(int) any {
		return pick(d,
			object{"kind": "User", "user": object{"name": name + d.word("-a", "-b", "-")}},
			object{"kind": "Group", "group": object{"name": d.word(name+"-team", name+"-team", "system:serviceaccounts:"+name)}},
			object{"kind": "ServiceAccount", "serviceAccount": object{"namespace": name, "name": d.word("*", "one")}},
		)
	})}
	rule["resourceRules"] = repeat(1+d.IntN(2), func(int) any {
		own := object{
			"verbs":      d.allOr("get", "list", "watch", "create", "update", "patch", "delete", "deletecollection"),
			"apiGroups":  d.allOr("", "", "apps", "coordination.k8s.io"),
			"resources":  d.allOr("pods", "pods/status", "pods/*", "*/status", "nodes", "namespaces", "leases", "deployments/scale", "pods/log"),
			"namespaces": d.allOr(name, "kube-system"),
		}
		if own["clusterScope"] = d.oneIn(2); own["clusterScope"] == true && d.oneIn(3) {
			delete(own, "namespaces")
		}
		return own
	})
	if d.oneIn(2) {
		paths := d.allOr("/version", "/apis", "/apis/*", "/apis/apps/", "/a", "/livez", "/*", "/a/b")
		rule["nonResourceRules"] = list{object{"verbs": d.allOr("get", "create", "delete"), "nonResourceURLs": paths}}
	}
	return rule
}

// flowRequest returns a request that changes nothing, because its user has no permissions.
func (d dice) flowRequest(name string) step {
	space := d.word(name, name, "kube-system")
	path := d.word(
		core(space, "pods"), core(space, "pods/p"), core(space, "pods/p/status"), core(space, "pods?watch=1"), core(space, "pods/p/log"),
		core(space, "pods/p/exec"), "/api/v1/pods", "/api/v1/nodes/n", "/api/v1/nodes/n/status", "/api/v1/nodes/n/proxy/a", "/api/v1/namespaces/"+space,
		grouped("apps/v1", space, "deployments/d/scale"), grouped("coordination.k8s.io/v1", space, "leases/l"), grouped("a.test/v1", space, "tabs/t/log"),
		d.word("/version", "/apis", "/apis/apps", "/apis/apps/v1", "/livez", "/readyz/ping", "/", "/%61/b"), d.word("/a", "/a/", "/ab", "/a/b/c"),
	)
	request := step{Method: d.word("GET", "GET", "GET", "POST", "PUT", "PATCH", "DELETE"), Path: path}.classified()
	switch d.IntN(10) {
	case 0, 1:
		return request.as("system:serviceaccount:" + d.word(name, name, name+"0", "kube-system") + d.word(":one", ":two"))
	case 2:
		return request.as(d.word("system:kube-scheduler", "system:kube-controller-manager", "system:node:n"), d.word("system:nodes", "g"))
	case 3:
		return request.by(anonymous)
	}
	return request.by(name + d.word("-a", "-b"))
}

func flowFamily(seed uint64, size int) family {
	all := scenarios(seed, "flows", 3*size, func(d dice, name string) [][]step {
		setup, asked := []step{post(priorityLevels, d.priorityLevel(name))}, steps(40, func(int) step { return d.flowRequest(name) })
		for index := range 6 {
			own := fmt.Sprint(name, "-", d.word("a", "b"), index)
			spec := object{
				"priorityLevelConfiguration": object{"name": d.word(name, name, "exempt", "workload-low", "missing")},
				"matchingPrecedence":         pick(d, 2, 100, 100, 1000, 9000, 9900),
				"rules":                      repeat(1+d.IntN(2), func(int) any { return d.flowRule(name) }),
			}
			setup = append(setup, post(flowSchemas, named(own, object{"spec": spec})))
			asked = append(asked, get(flowSchemas+"/"+own).until("Dangling").keep(
				"status.conditions.type", "status.conditions.status", "status.conditions.reason", "status.conditions.message"))
		}
		return [][]step{nil, setup, asked}
	})
	limits := get("/version")
	limits.inspect = func(s *server, _ *exchange) verdict {
		return verdict{Code: http.StatusOK, Result: strings.Join(s.metrics(`apiserver_flowcontrol_(nominal|lower|upper)_limit_seats`), "\n")}
	}
	defaults := []step{get(flowSchemas), get(priorityLevels)}
	for index := range defaults {
		defaults[index].Keep = []string{"items.metadata.name", "items.metadata.annotations", "items.spec"}
	}
	barrier := func(phase int) []step {
		user := fmt.Sprint("barrier-", phase)
		return []step{post(flowSchemas, schemaFor(user, "exempt")), get("/version").as(user).classified().until(user)}
	}
	return family{name: "flows", scenarios: append(all, scenario{"defaults", [][]step{defaults, nil, {limits}}}), barrier: barrier}
}
