package access

// Roles, bindings and aggregation, judged by reviews and by requests; escalation, `bind` and impersonation.

import (
	"fmt"
	"slices"
	"strings"
)

const (
	rbacGroup = "rbac.authorization.k8s.io"
	rbacPath  = "/apis/" + rbacGroup + "/v1/"
	reviews   = "/apis/authorization.k8s.io/v1/"
)

// An area is a group with resources, verbs and names that go together, so that random rules often match.
type area struct {
	group                   string
	resources, verbs, names []string
}

var usualVerbs = []string{"get", "list", "watch", "create", "update", "patch", "delete", "deletecollection"}

var constrainedVerbs = []string{"impersonate-on:user-info:create", "impersonate-on:serviceaccount:create", "impersonate-on:arbitrary-node:create", "impersonate-on:user-info:get"}

type rbacScenario struct {
	dice
	name  string
	areas []area
}

func rbacFamily(seed uint64, size int) family {
	return family{name: "rbac", barrier: rbacBarrier, scenarios: scenarios(seed, "rbac", size, func(d dice, name string) [][]step {
		s := rbacScenario{d, name, []area{
			{"", []string{"configmaps", "secrets", "pods", "pods/status", "*/status", "pods/*", "namespaces"}, usualVerbs, []string{"a", "b", "*", ""}},
			{"apps", []string{"deployments", "deployments/scale", "*/scale"}, usualVerbs, []string{"a", "b"}},
			{rbacGroup, []string{"roles", "clusterroles", "rolebindings", "clusterrolebindings"}, []string{"bind", "escalate", "get"}, []string{"r0", "new", name + "-r0", name + "-new"}},
			{"", []string{"users", "groups", "serviceaccounts"}, []string{"impersonate"}, []string{name + "-b", name + "-team", "robot", "system:masters"}},
			{"authentication.k8s.io", []string{"users", "groups", "serviceaccounts", "nodes", "uids", "userextras/scopes"},
				[]string{"impersonate:user-info", "impersonate:serviceaccount", "impersonate:arbitrary-node"}, []string{name + "-b", name + "-team", "robot", "n"}},
			{"authentication.k8s.io", []string{"selfsubjectreviews"}, constrainedVerbs, []string{""}},
			{"authentication.k8s.io", []string{"uids", "userextras/scopes", "userextras"}, []string{"impersonate"}, []string{"7", "view"}},
		}}
		pages := steps(4, func(int) step { return s.page() })
		return [][]step{s.setup(), slices.Concat(steps(36, s.probe), steps(10, s.impersonation), pages), steps(5, s.change), steps(16, s.probe)}
	})}
}

// rbacBarrier waits for a chain of aggregated roles that is longer than any chain in the scenarios.
func rbacBarrier(phase int) []step {
	name := func(level int) string { return fmt.Sprintf("barrier-%d-%d", phase, level) }
	all := steps(4, func(level int) step {
		return post(rbacPath+"clusterroles", labelled(name(level), object{"is": name(level)}, aggregating(object{"matchLabels": object{"is": name(level + 1)}})))
	})
	rules := object{"rules": list{object{"nonResourceURLs": list{"/barrier"}, "verbs": list{"get"}}}}
	review := object{"spec": object{"user": name(0), "nonResourceAttributes": object{"path": "/barrier", "verb": "get"}}}
	return append(all,
		post(rbacPath+"clusterroles", labelled(name(4), object{"is": name(4)}, rules)),
		post(rbacPath+"clusterrolebindings", named(name(0), bindingOf("ClusterRole", name(0), object{"kind": "User", "name": name(0)}))),
		post(reviews+"subjectaccessreviews", review).keep("status.allowed").until("true"))
}

func aggregating(selectors ...any) object {
	return object{"aggregationRule": object{"clusterRoleSelectors": selectors}}
}

func bindingOf(kind, role string, subjects ...any) object {
	return object{"roleRef": object{"apiGroup": rbacGroup, "kind": kind, "name": role}, "subjects": subjects}
}

// grant gives a user rules in the whole cluster.
func grant(name, user string, rules ...any) []step {
	return []step{
		post(rbacPath+"clusterroles", named(name, object{"rules": rules})),
		post(rbacPath+"clusterrolebindings", named(name, bindingOf("ClusterRole", name, object{"kind": "User", "name": user}))),
	}
}

func (s rbacScenario) local(resource string) string {
	return grouped(rbacGroup+"/v1", s.name, resource)
}
func (s rbacScenario) user() string { return s.name + s.word("-a", "-a", "-b") }

func (s rbacScenario) setup() []step {
	all := append(namespace(s.name, nil), post(core(s.name, "configmaps"), named("a")))
	// The first user may write roles and bindings, so that only the escalation checks can refuse these writes.
	all = append(all, grant(s.name+"-writer", s.name+"-a", object{"apiGroups": list{rbacGroup}, "resources": list{"*"}, "verbs": list{"create", "update", "patch"}})...)
	if s.oneIn(2) {
		identities := s.areas[4]
		all = append(all, grant(s.name+"-proxy", s.user(),
			object{"apiGroups": list{identities.group}, "resources": list{"selfsubjectreviews"}, "verbs": s.some(6, constrainedVerbs...)},
			object{"apiGroups": list{identities.group}, "resources": s.orAll(s.some(9, identities.resources...)), "verbs": s.some(5, identities.verbs...)})...)
	}
	for index := range 3 {
		all = append(all,
			post(s.local("roles"), named(fmt.Sprint("r", index), s.rules(false, 3))),
			post(rbacPath+"clusterroles", labelled(fmt.Sprint(s.name, "-r", index), s.labels(), s.rules(true, 3))),
			post(s.local("rolebindings"), named(fmt.Sprint("b", index), s.binding(false))),
			post(rbacPath+"clusterrolebindings", named(fmt.Sprint(s.name, "-b", index), s.binding(true))))
	}
	// If an aggregated role has rules of its own, we make it select either all the labelled roles or none. With a
	// random selector, a role might match only briefly, and the controller would then overwrite those rules.
	aggregated := pick(s.dice, []object{aggregating(s.selector(), s.selector())}, []object{aggregating(object{"matchLabels": object{"case": s.name}}), s.rules(true, 1)})
	return append(all,
		post(rbacPath+"clusterroles", labelled(s.name+"-r3", object{"above": s.name}, aggregated...)),
		post(rbacPath+"clusterroles", named(s.name+"-r4", aggregating(object{"matchLabels": object{"above": s.name}}, s.selector()))),
		post(rbacPath+"clusterroles", named(s.name+"-r5", aggregating(object{"matchLabels": object{"case": s.word(s.name, "none", "none")}}), s.rules(true, 1))))
}

func (s rbacScenario) labels() object { return object{"case": s.name, "to": s.word("x", "y", "z")} }

func (s rbacScenario) selector() object {
	term := object{"key": "to", "operator": s.word("In", "NotIn"), "values": s.some(2, "x", "y", "z")}
	return object{"matchLabels": object{"case": s.name}, "matchExpressions": list{term}}
}

func (s rbacScenario) orAll(words []string) []string {
	if s.oneIn(4) {
		return []string{"*"}
	}
	return words
}

func (s rbacScenario) rules(isCluster bool, countMax int) object {
	return object{"rules": repeat(1+s.IntN(countMax), func(int) any {
		if isCluster && s.oneIn(6) {
			return object{"nonResourceURLs": s.some(2, "/logs", "/logs/*", "/logs*", "/logs/a", "*", "/debug**", "/debug", "/version"), "verbs": s.some(2, "get", "post", "head", "*")}
		}
		area := pick(s.dice, s.areas...)
		rule := object{"apiGroups": s.orAll([]string{area.group}), "resources": s.orAll(s.some(3, area.resources...)), "verbs": s.orAll(s.some(4, area.verbs...))}
		s.maybe(4, rule, "resourceNames", s.some(2, area.names...))
		return rule
	})}
}

func (s rbacScenario) binding(isCluster bool) object {
	subjects := repeat(1+s.IntN(2), func(int) any {
		account := object{"kind": "ServiceAccount", "name": "robot"}
		if isCluster || s.oneIn(2) {
			account["namespace"] = s.name
		}
		user := object{"kind": "User", "name": s.user()}
		return pick(s.dice, user, user, account, object{"kind": "Group", "name": s.word(s.name+"-team", s.name+"-a", "system:serviceaccounts:"+s.name)})
	})
	// The roles with the highest numbers do not exist.
	if !isCluster && s.oneIn(2) {
		return bindingOf("Role", "r"+s.word("0", "0", "1", "1", "2", "2", "9"), subjects...)
	}
	return bindingOf("ClusterRole", s.name+"-r"+s.word("0", "0", "1", "1", "2", "3", "3", "4", "4", "5", "5", "9"), subjects...)
}

// change is a write of the administrator that grants or withdraws rights.
func (s rbacScenario) change(int) step {
	index := fmt.Sprint(s.IntN(3))
	role, binding := rbacPath+"clusterroles/"+s.name+"-r"+index, rbacPath+"clusterrolebindings/"+s.name+"-b"+index
	return pick(s.dice,
		patch(role, s.rules(true, 2)), patch(role, object{"metadata": object{"labels": s.labels()}}), remove(role),
		patch(binding, object{"subjects": s.binding(true)["subjects"]}), remove(binding),
		patch(s.local("roles/r"+index), s.rules(false, 2)), remove(s.local("roles/r"+index)),
		patch(s.local("rolebindings/b"+index), object{"subjects": s.binding(false)["subjects"]}), remove(s.local("rolebindings/b"+index)),
		patch(rbacPath+"clusterroles/"+s.name+"-r3", aggregating(s.selector())))
}

func (s rbacScenario) probe(int) step {
	return pick(s.dice, s.review, s.review, s.request, s.request, s.escalation, s.escalation, s.ownReview)().unordered()
}

func (s rbacScenario) attributes() object {
	if s.oneIn(6) {
		return object{"nonResourceAttributes": object{"path": s.word("/logs", "/logs/a", "/logs/b/c", "/logsx", "/debug", "/version", ""), "verb": s.word("get", "post", "*")}}
	}
	area := pick(s.dice, s.areas...)
	resource, subresource, _ := strings.Cut(s.orAll(s.some(1, area.resources...))[0], "/")
	return object{"resourceAttributes": object{
		"group": area.group, "resource": resource, "subresource": subresource, "verb": s.word(area.verbs...),
		"namespace": s.word(s.name, s.name, "", "other"), "name": s.word(append(slices.Clone(area.names), "")...),
	}}
}

func (s rbacScenario) review() step {
	who := object{"user": s.word(s.user(), s.user(), "system:serviceaccount:"+s.name+":robot", "")}
	s.maybe(2, who, "groups", s.some(2, s.name+"-team", "system:serviceaccounts:"+s.name, "system:authenticated"))
	path := reviews + "subjectaccessreviews"
	if s.oneIn(6) {
		path = grouped("authorization.k8s.io/v1", s.name, "localsubjectaccessreviews")
	}
	return post(path, object{"spec": merged(who, s.attributes())}).keep("status.allowed", "status.denied")
}

func (s rbacScenario) ownReview() step {
	if s.oneIn(2) {
		return post(reviews+"selfsubjectaccessreviews", object{"spec": s.attributes()}).by(s.user()).keep("status.allowed")
	}
	review := post(reviews+"selfsubjectrulesreviews", object{"spec": object{"namespace": s.word(s.name, s.name, "other")}})
	return review.by(s.user()).keep("status.resourceRules", "status.nonResourceRules", "status.incomplete")
}

func (s rbacScenario) request() step {
	maps, name := core(s.name, "configmaps"), "/"+s.word("a", "b")
	return pick(s.dice,
		get(maps), get(maps+name), get(maps+"?fieldSelector=metadata.name%3Da"), get(maps+"?fieldSelector=metadata.name!%3Da"),
		get("/api/v1/secrets?labelSelector=none"), get(core(s.name, "secrets")+name), get("/api/v1/namespaces/"+s.name),
		post(maps, named("b")).dry(), put(maps+name, named(name[1:])).dry(), patch(maps+name, object{}).dry(), remove(maps+name).dry(), remove(maps).dry(),
		step{Method: "PATCH", Path: maps + name + "?dryRun=All&fieldManager=m", Body: named(name[1:], object{"apiVersion": "v1", "kind": "ConfigMap"})}.with("Content-Type", applyPatch),
		get(core(s.name, "pods")+name+"/status"), get(grouped("apps/v1", s.name, "deployments")+name+"/scale"), get(grouped("apps/v1", s.name, "deployments")),
		get("/logs"+s.word("x", "y/a")), get("/debug"), s.page(), s.page(),
	).by(s.word(s.user(), s.user(), s.user(), s.user(), anonymous))
}

// page returns a request with a method that the path may not support.
func (s rbacScenario) page() step {
	path := s.word("/version", "/version", "/debug", "/debug", "/api", "/apis", "/apis/apps", "/apis/apps/v1", "/apis/apps/v9", "/apis/none/v1", "/livez")
	return pick(s.dice, step{Method: s.word("HEAD", "POST", "GET"), Path: path}, step{Method: "HEAD", Path: core(s.name, "configmaps")})
}

func (s rbacScenario) escalation() step {
	index := fmt.Sprint(s.IntN(3))
	role := rbacPath + "clusterroles/" + s.name + "-r" + s.word("0", "1", "3")
	metadata := object{"metadata": pick(s.dice, object{"labels": object{"new": "x"}}, object{"finalizers": list{"example.com/x"}})}
	return pick(s.dice,
		post(s.local("roles"), named("new", s.rules(false, 1))), post(rbacPath+"clusterroles", named(s.name+"-new", s.rules(true, 1))),
		post(s.local("roles"), named("new")), post(rbacPath+"clusterroles", named(s.name+"-new", aggregating(s.selector()))),
		patch(s.local("roles/r"+index), s.rules(false, 1)), patch(s.local("roles/r"+index), metadata), put(s.local("roles/new"), named("new", s.rules(false, 1))),
		patch(role, s.rules(true, 1)), patch(role, metadata), patch(role, object{"aggregationRule": nil, "rules": nil}),
		post(s.local("rolebindings"), named("new", s.binding(false))), post(s.local("rolebindings"), named("new", s.binding(false))),
		post(rbacPath+"clusterrolebindings", named(s.name+"-new", s.binding(true))),
		patch(s.local("rolebindings/b"+index), object{"subjects": s.binding(false)["subjects"]}), patch(s.local("rolebindings/b"+index), metadata),
		patch(rbacPath+"clusterrolebindings/"+s.name+"-b"+index, object{"subjects": s.binding(true)["subjects"]}),
	).dry().by(s.name + "-a")
}

// impersonation is not judged after changes: the real server caches its decisions for some seconds.
func (s rbacScenario) impersonation(int) step {
	sent := post("/apis/authentication.k8s.io/v1/selfsubjectreviews", object{}).keep("status.userInfo").by(s.word(s.user(), s.user(), ""))
	account := "system:serviceaccount:" + s.name + ":robot"
	if !s.oneIn(12) {
		sent = sent.with("Impersonate-User", s.word(s.name+"-b", s.name+"-b", account, account, account+":x", "system:anonymous", "system:node:n"))
	}
	if s.oneIn(3) {
		for _, group := range s.some(2, s.name+"-team", "system:masters", "system:authenticated", "system:unauthenticated") {
			sent = sent.with("Impersonate-Group", group)
		}
	}
	if s.oneIn(5) {
		sent = sent.with("Impersonate-Uid", "7")
	}
	if s.oneIn(5) {
		sent = sent.with("Impersonate-Extra-"+s.word("Scopes", "example.com%2fa"), s.word("view", "edit"))
	}
	return sent.unordered()
}
