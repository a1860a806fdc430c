package access

// A chain of authorizers from a file: one webhook for each scenario, with match conditions and a failure policy.

import (
	"fmt"
	"net/url"
	"slices"
)

const (
	authorizationFlag = "authorization-config"
	// The file must be named by an absolute path, and is in the server's working directory.
	reviewerFile = "reviewer"
	reviewerPath = "/proc/self/cwd/" + reviewerFile
)

func authorizationFile(authorizers ...any) object {
	return object{"apiVersion": "apiserver.config.k8s.io/v1", "kind": "AuthorizationConfiguration", "authorizers": authorizers}
}

func (d dice) authorizer(name string) object {
	conditions := list{object{"expression": fmt.Sprintf("request.user.startsWith('%s-')", name)}}
	for _, expression := range d.some(2,
		"true", "has(request.resourceAttributes)", "request.resourceAttributes.verb != 'list'", "request.resourceAttributes.namespace != ''",
		"request.resourceAttributes.subresource == ''", "request.nonResourceAttributes.path != '/x'", "!('others' in request.groups)",
		"request.uid != '' && size(request.extra) == 0", "request.extra['k'].size() > 0", "has(request.resourceAttributes.labelSelector)",
		"!has(request.resourceAttributes.fieldSelector) || request.resourceAttributes.fieldSelector.requirements.exists(r, r.operator == 'In')",
		"request.resourceAttributes.labelSelector.requirements.all(r, size(r.values) < 2)",
	) {
		conditions = append(conditions, object{"expression": expression})
	}
	d.Shuffle(len(conditions), func(a, b int) { conditions[a], conditions[b] = conditions[b], conditions[a] })
	return object{"type": "Webhook", "name": name, "webhook": object{
		"timeout": "20s", "subjectAccessReviewVersion": d.word("v1", "v1beta1"), "matchConditionSubjectAccessReviewVersion": "v1",
		"failurePolicy": d.word("NoOpinion", "Deny"), "matchConditions": conditions,
		"connectionInfo": object{"type": "KubeConfigFile", "kubeConfigFile": reviewerPath},
	}}
}

// authorizationConfig has RBAC in the middle of the webhooks.
func authorizationConfig(seed uint64, size int) object {
	hooks := repeat(size, func(index int) any {
		name := fmt.Sprint("authorizers-", index)
		return diceFor(seed, name+"-config").authorizer(name)
	})
	return authorizationFile(slices.Insert(hooks, size*2/3, any(object{"type": "RBAC", "name": "rbac"}))...)
}

func authorizerFamily(seed uint64, size int) family {
	return family{name: "authorizers", scenarios: scenarios(seed, "authorizers", size, func(d dice, name string) [][]step {
		binding := object{"roleRef": object{"kind": "ClusterRole", "name": "cluster-admin"}, "subjects": list{object{"kind": "User", "name": name + d.word("-a", "-b")}}}
		setup := append(namespace(name, nil), post(grouped(rbacGroup+"/v1", name, "rolebindings"), named("b", binding)))
		return [][]step{setup, steps(12, func(int) step {
			wanted, user := d.word("allowed", "denied", "undecided", "broken"), name+d.word("-a", "-b")
			fields := d.word("", "metadata.name="+wanted, "type!=a,metadata.name=="+wanted, "type!=b", "type")
			labels := d.word("", "", "b=1,a", "a notin (y,x),!b", "a>1", "a!=,b<2", "a in")
			attributes := object{"verb": "list", "version": "v1", "resource": "secrets", "namespace": name, "name": wanted}
			requirement := object{"key": "a", "operator": d.word("In", "NotIn", "Other"), "values": d.some(2, "x", "y")}
			for selector, text := range map[string]string{"fieldSelector": fields, "labelSelector": labels} {
				if attributes[selector] = (object{"rawSelector": text}); text == "" {
					attributes[selector] = object{"requirements": list{requirement}}
				}
			}
			review := object{"spec": object{"user": user, "uid": "1", "resourceAttributes": attributes}}
			query := url.Values{"fieldSelector": {fields}, "labelSelector": {labels}}
			return pick(d, get(core(name, "secrets/"+wanted)).by(user), get("/api/v1/nodes/"+wanted).by(user), get("/metrics").by(user),
				get(core(name, "secrets?"+query.Encode())).by(user), get(core(name, "secrets?"+query.Encode())).by(user),
				post("/apis/authorization.k8s.io/v1/subjectaccessreviews", review).keep("status.allowed", "status.denied", "status.reason"))
		})}
	})}
}

func (d dice) oddAuthorizationFile() object {
	hook, roles := d.authorizer("a"), object{"type": "RBAC", "name": "rbac"}
	settings, file := within(hook, "webhook"), authorizationFile(hook, roles)
	pick(d,
		func() { pick(d, hook, roles)["name"] = pick[any](d, "", nil, "A", "a", "rbac", "a.b", "a_b", 1) },
		func() {
			pick(d, hook, roles)["type"] = pick[any](d, "", nil, "rbac", "RBAC", "Node", "Webhook", "AlwaysAllow")
		},
		func() {
			settings[d.word("timeout", "authorizedTTL", "unauthorizedTTL")] = pick[any](d, nil, "0s", "-1s", "30s", "31s", "5", 5, "")
		},
		func() {
			delete(settings, d.word("timeout", "failurePolicy", "connectionInfo", "matchConditions", "matchConditionSubjectAccessReviewVersion"))
		},
		func() {
			settings[d.word("subjectAccessReviewVersion", "matchConditionSubjectAccessReviewVersion", "failurePolicy")] = pick[any](d, "", "v1beta1", "v2", "deny")
		},
		func() {
			settings[d.word("cacheAuthorizedRequests", "cacheUnauthorizedRequests")] = pick[any](d, false, nil, "false")
		},
		func() {
			within(settings, "connectionInfo")[d.word("type", "kubeConfigFile")] = pick[any](d, nil, reviewerFile, "/absent", "/")
		},
		func() {
			condition := object{"expression": d.word("", "1", "request.user", "request.name == ''", "object.a", "dyn(true)", "request.groups[0] == 1", "true &&")}
			settings["matchConditions"] = list{condition}
		},
		func() {
			settings["matchConditions"] = repeat(pick(d, 0, 2, 64, 65), func(index int) any { return object{"expression": fmt.Sprint("1 < ", max(index, d.IntN(2)))} })
		},
		func() { pick(d, file, hook, roles, settings)[d.word("other", "webhook")] = pick[any](d, nil, object{}) },
		func() {
			file[d.word("kind", "apiVersion", "authorizers")] = pick[any](d, "apiserver.config.k8s.io/v1beta1", list{}, nil)
		},
	)()
	return file
}
