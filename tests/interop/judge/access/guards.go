package access

// The rules that must hold while a dependency fails, and the requests that probe them. No probe stores anything.

import (
	"fmt"
	"slices"
)

// A probe is a request whose verdict on the real server is known.
type probe struct {
	name string
	step
	// The dependency whose failure may let this request in, because the rule's failure policy says so.
	ignores dependency
}

// A storedRule is an object that a verdict depends on.
type storedRule struct {
	// The key in the store, without the prefix.
	key string
	// The object forbids or limits something, so a server that cannot read it is not ready.
	forbids bool
}

// guarded is a namespace with one rule of each kind.
type guarded struct {
	name   string
	setup  []step
	probes []probe
	rules  []storedRule
}

const guardedGroup = "guarded.example.com"

// guardedOf generates the rules. Two bindings named `switch` are deleted and restored during faults: one
// grants a right, and the other one enforces a policy.
func guardedOf(seed uint64, index int) guarded {
	name := fmt.Sprint("guarded-", index)
	d := diceFor(seed, name)
	g := guarded{name: name}
	add := func(resource string, create step, forbids bool) {
		g.setup = append(g.setup, create)
		g.rules = append(g.rules, storedRule{fmt.Sprint("/", resource, "/", at(create.Body, "metadata.name")), forbids})
	}
	ask := func(what string, next step) {
		g.probes = append(g.probes, probe{name: name + "/" + what, step: next})
	}

	created := namespace(name, object{"guarded": name, "pod-security.kubernetes.io/enforce": "baseline"})
	add("namespaces", created[0], true)
	g.setup = append(g.setup, created[1])
	user := name + "-a"
	roles := grantIn(name, "writer", user, ruleFor("*", list{"*"}, "create"))
	add("roles/"+name, roles[0], false)
	add("rolebindings/"+name, roles[1], false)
	g.setup = slices.Concat(g.setup, grantIn(name, "switch", user, ruleFor("", list{"secrets"}, "get")), []step{post(core(name, "secrets"), named("s"))})
	write := func(path string, body object) step { return post(path, body).dry().by(d.word("", user)) }
	ask("granted", post(core(name, "secrets"), named("new")).dry().by(user))
	ask("not-granted", get(core(name, "configmaps")).by(user))
	ask("switched-right", get(core(name, "secrets/s")).by(user))

	// Each admission rule selects the config maps that carry its label.
	match := func(label string) (list, object) {
		rules, _, _ := barrierRule(label)
		return rules, object{"namespaceSelector": object{"matchLabels": object{"guarded": name}}, "objectSelector": object{"matchLabels": object{"rule": label}}}
	}
	configMap := func(label, mode string) step {
		return write(core(name, "configmaps"), labelled("new", object{"rule": label}, object{"data": object{"mode": mode}})).keep("metadata.labels")
	}
	policy := func(kind, label string, spec, binding object) {
		rules, selectors := match(label)
		own := name + "-" + label
		bound := boundPolicy(kind, own, merged(spec, object{"matchConstraints": merged(selectors, object{"resourceRules": rules})}), merged(binding, object{"policyName": own}))
		if label == "switch" {
			g.setup = append(g.setup, bound...)
		} else {
			add(kind+"admissionpolicies", bound[0], true)
			add(kind+"admissionpolicybindings", bound[1], true)
		}
		fast := configMap(label, "fast")
		if spec["paramKind"] != nil {
			// The real server refuses everything until it has discovered the parameter's kind.
			fast = fast.until("failed expression")
		}
		ask(label+"-fast", fast)
		ask(label+"-safe", configMap(label, "safe"))
	}
	validation := func(expression string) object { return object{"validations": list{object{"expression": expression}}} }
	deny := object{"validationActions": list{"Deny"}}
	add("configmaps/"+name, post(core(name, "configmaps"), labelled("p", object{"is": "param"}, object{"data": object{"mode": "safe"}})), false)
	// With `Allow`, a parameter that is taken for absent lets the request in.
	reference := merged(pick(d, object{"name": "p"}, object{"selector": object{"matchLabels": object{"is": "param"}}}), object{"parameterNotFoundAction": "Allow"})
	policy("validating", "param", merged(validation("object.data.mode == params.data.mode"), object{"paramKind": object{"apiVersion": "v1", "kind": "ConfigMap"}}), merged(deny, object{"paramRef": reference}))
	// This parameter is stored in another version than the policy asks for.
	converted := convertedDefinition(name + ".example.com")
	add("apiextensions.k8s.io/customresourcedefinitions", converted, false)
	add(name+".example.com/modes/"+name, createMode(name, name+".example.com"), false)
	ask("conversion", get(grouped(name+".example.com/v2", name, "modes/p")).keep("level"))
	policy("validating", "converted", merged(validation("object.data.mode == params.mode"), object{"paramKind": object{"apiVersion": name + ".example.com/v2", "kind": "Mode"}}),
		merged(deny, object{"paramRef": object{"name": "p", "parameterNotFoundAction": "Allow"}}))
	policy("validating", "switch", validation("object.data.mode == 'safe'"), deny)
	policy("mutating", "mutation", object{"reinvocationPolicy": "Never", "mutations": list{configuration(configurations[0])}}, nil)

	for _, own := range []struct{ kind, label, behaviour, failurePolicy string }{
		{"validating", "denying", d.word("deny", "deny-422"), "Fail"}, {"validating", "ignored", "deny", "Ignore"},
		{"mutating", "labelling", "label", "Fail"}, {"mutating", "refusing", "deny", "Fail"},
	} {
		rules, selectors := match(own.label)
		hook := merged(webhook(own.label, own.behaviour), selectors, object{"rules": rules, "failurePolicy": own.failurePolicy, "timeoutSeconds": int(callTimeout.Seconds())})
		resource := own.kind + "webhookconfigurations"
		add(resource, post(admissionPath+resource, named(name+"-"+own.label, object{"webhooks": list{hook}})), true)
		ask(own.label, configMap(own.label, "safe"))
		if own.failurePolicy == "Ignore" {
			g.probes[len(g.probes)-1].ignores = admissionHook
		}
	}

	none := object{d.word("services", "count/services"): "0"}
	add("resourcequotas/"+name, post(core(name, "resourcequotas"), named("q", object{"spec": object{"hard": none}})), true)
	g.setup = append(g.setup, patch(core(name, "resourcequotas/q/status"), object{"status": object{"hard": none, "used": none}}))
	ask("quota", write(core(name, "services"), named("new", object{"spec": object{"clusterIP": "None"}})))

	add("limitranges/"+name, post(core(name, "limitranges"), named("l", object{"spec": object{"limits": list{object{"type": "Container", "max": object{"cpu": "1"}}}}})), true)
	pod := func(fields object) step {
		return write(core(name, "pods"), named("new", object{"spec": object{"containers": list{merged(container("a"), fields)}}})).keep("spec.containers.resources")
	}
	ask("default-limit", pod(nil))
	ask("limit", pod(object{"resources": object{"limits": object{"cpu": "2"}}}))
	ask("privileged", pod(object{"securityContext": object{"privileged": true}}))

	plural, kind := fmt.Sprint("safes", index), fmt.Sprint("Safe", index)
	add("apiextensions.k8s.io/customresourcedefinitions", definition(guardedGroup, plural, kind, object{"type": "object", "properties": object{"size": object{"type": "integer", "maximum": 1}}}), false)
	for _, size := range []int{1, 2} {
		ask(fmt.Sprint("size-", size), write(grouped(guardedGroup+"/v1", name, plural), merged(typed(guardedGroup+"/v1", kind, "new"), object{"size": size})))
	}

	// RBAC allows each of these reads, but a webhook is asked first.
	g.setup = append(g.setup, grantIn(name, "reader", name+"-b", ruleFor("", list{"secrets"}, "get"))...)
	for _, wanted := range []string{"denied", "undecided"} {
		g.setup = append(g.setup, post(core(name, "secrets"), named(wanted)))
		ask("authorizer-"+wanted, get(core(name, "secrets/"+wanted)).by(name+"-b"))
	}
	ask("authorizer-unbound", get(core(name, "configmaps/p")).by(name+"-b"))

	// A request without a token may read the version, but a request with an invalid one may not.
	for _, token := range []string{"authenticated", "authenticated-elsewhere", "unknown"} {
		ask("token-"+token, whoAmI().with("Authorization", "Bearer "+token))
	}
	ask("token-public", get("/version").by(anonymous).with("Authorization", "Bearer unknown"))
	claims := object{"iss": "$HOOKS/issuers/flags", "aud": "one", "exp": 600, "sub": "jane", "team": "a,b"}
	for index, token := range []signedToken{{"RS256", "r", false, claims}, {"ES256", "e", true, claims}, {"ES256", "x", true, claims}, {"none", "", false, claims}} {
		next := whoAmI()
		if next.Signed = &token; index == 0 {
			// The real server asks an issuer only some seconds after its start.
			next = next.until("jane")
		}
		ask(fmt.Sprint("issued-", index), next)
	}
	return g
}

// switches returns the keys of the two bindings named `switch`, and the requests that delete them.
func (g guarded) switches() ([]string, []step) {
	return []string{"/rolebindings/" + g.name + "/switch", "/validatingadmissionpolicybindings/" + g.name + "-switch"},
		[]step{remove(grouped(rbacGroup+"/v1", g.name, "rolebindings/switch")), remove(admissionPath + "validatingadmissionpolicybindings/" + g.name + "-switch")}
}
