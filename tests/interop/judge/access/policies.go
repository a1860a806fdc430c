package access

// Validating and mutating admission policies with their bindings and parameters.

import (
	"fmt"
	"slices"
)

var (
	validations = append([]string{
		"namespaceObject.metadata.labels.tier == 'a'", "namespaceObject == null", "variables.tier != 'b'", "variables.isSafe", "variables.broken == 1",
		"!has(object.spec) || object.spec.replicas < 5", "object.metadata.name != 'new'", "object.apiVersion != 'autoscaling/v2'", "object.kind != 'PodExecOptions'",
		"!has(object.metadata.labels.mutated)",
	}, conditions...)
	ofParams  = []string{"params.data.mode == 'safe'", "params == null || params.metadata.name != 'p1'", "object.data.mode == params.data.mode"}
	variables = list{
		object{"name": "tier", "expression": "object.metadata.labels.?tier.orValue('none')"},
		object{"name": "isSafe", "expression": "variables.tier == 'a' || object.data.mode == 'safe'"},
		object{"name": "broken", "expression": "object.no.such.field"},
	}
	configurations = []string{
		"Object{metadata: Object.metadata{labels: {'mutated': 'yes'}}}", "Object{metadata: Object.metadata{labels: {'tier': 'b'}}}", "Object{}",
		"Object{metadata: Object.metadata{annotations: {'count': object.metadata.?annotations.?count.orValue('') + 'x'}}}",
		"Object{metadata: Object.metadata{annotations: {'tier': variables.tier}}}", "Object{data: {'mode': 'safe'}}", "Object{spec: Object.spec{replicas: 4}}",
		"Object{spec: Object.spec{containers: [Object.spec.containers{name: 'added', image: 'app'}]}}",
	}
	patches = []string{
		"[JSONPatch{op: 'add', path: '/metadata/labels/' + jsonpatch.escapeKey('a.example/b'), value: 'c'}]", "[JSONPatch{op: 'remove', path: '/metadata/labels/tier'}]", "[]",
		"[JSONPatch{op: 'test', path: '/data/mode', value: 'fast'}, JSONPatch{op: 'replace', path: '/data/mode', value: 'tested'}]",
		"[JSONPatch{op: 'add', path: '/metadata/labels/mutated', value: 5}]", "[JSONPatch{op: 'add', path: '/unknown', value: 'x'}]",
	}
	policyResources = []string{"validatingadmissionpolicybindings", "validatingadmissionpolicies", "mutatingadmissionpolicybindings", "mutatingadmissionpolicies"}
)

func policyFamily(seed uint64, size int) family {
	return family{
		name: "policies", barrier: policyBarrier, teardown: steps(4, func(index int) step { return remove(admissionPath + policyResources[index]) }),
		scenarios: scenarios(seed, "policies", size, func(d dice, name string) [][]step {
			s := admissionScenarioOf(d, name)
			params := steps(2, func(index int) step {
				return post(core(name, "configmaps"), labelled(fmt.Sprint("p", index), object{"params": fmt.Sprint(index)}, object{"data": object{"mode": d.word("safe", "fast")}}))
			})
			// If two policies or bindings refuse a write, the real server may name either. So only the
			// first policy may refuse.
			policies := slices.Concat(s.validatingPolicy(name+"-0", true), s.validatingPolicy(name+"-1", false))
			if !d.oneIn(3) {
				policies = append(policies, s.mutatingPolicy(name)...)
			}
			return [][]step{append(s.objects(), params...), policies, steps(20, s.write)}
		}),
	}
}

// policy generates the fields that validating and mutating policies, and their bindings, have in common.
func (s admissionScenario) policy(name string, operations ...string) (policy, binding object) {
	rules := s.rules(operations...)
	s.maybe(6, rules[0].(object), "resourceNames", s.some(2, "old", "new"))
	match := merged(s.selectors(rules), object{"resourceRules": rules})
	s.maybe(6, match, "excludeResourceRules", s.rules(operations...)[:1])
	policy, binding = object{"matchConstraints": match, "variables": variables}, object{"policyName": name}
	s.maybe(3, policy, "failurePolicy", "Ignore")
	s.conditions(policy)
	if s.oneIn(4) {
		rules := s.rules(operations...)
		binding["matchResources"] = merged(s.selectors(rules), pick(s.dice, object{}, object{"resourceRules": rules}, object{"excludeResourceRules": rules[:1]}))
	}
	if s.oneIn(3) {
		policy["paramKind"] = object{"apiVersion": "v1", "kind": s.word("ConfigMap", "ConfigMap", "ConfigMap", "ConfigMap", "ConfigMap", "Node", "Unknown")}
	}
	if s.oneIn(6) != (policy["paramKind"] != nil) {
		reference := pick(s.dice, object{"name": s.word("p0", "p1", "missing")}, object{"selector": object{"matchLabels": object{"params": s.word("0", "1", "9")}}})
		s.maybe(2, reference, "namespace", s.name)
		binding["paramRef"] = merged(reference, object{"parameterNotFoundAction": s.word("Allow", "Deny")})
	}
	return policy, binding
}

func (s admissionScenario) validatingPolicy(name string, mayRefuse bool) []step {
	policy, binding := s.policy(name, "CREATE", "UPDATE", "DELETE", "CONNECT")
	known := validations
	if policy["paramKind"] != nil {
		known = slices.Concat(known, ofParams, ofParams, ofParams)
	}
	policy["validations"] = repeat(1+s.IntN(3), func(int) any {
		validation := object{"expression": s.word(known...)}
		s.maybe(3, validation, "message", "it is not allowed")
		s.maybe(3, validation, "messageExpression", "'not for ' + request.operation", "'mode ' + string(object.data.mode)", "' '", "'a\\nb'")
		s.maybe(4, validation, "reason", "Forbidden", "Invalid", "RequestEntityTooLarge")
		return validation
	})
	s.maybe(4, policy, "auditAnnotations", list{object{"key": "k", "valueExpression": s.word("'v'", "string(object.data.mode)", "null")}})
	binding["validationActions"] = pick(s.dice, list{"Deny"}, list{"Deny"}, list{"Deny", "Audit"}, list{"Warn"}, list{"Audit"})
	if !mayRefuse {
		policy["failurePolicy"], binding["validationActions"] = "Ignore", list{"Warn", "Audit"}
		// Each parameter object produces its own warnings.
		if reference, has := binding["paramRef"].(object); has && reference["selector"] != nil {
			reference["selector"] = object{"matchExpressions": list{object{"key": "params", "operator": "Exists"}}}
		}
	}
	return boundPolicy("validating", name, policy, binding)
}

func (s admissionScenario) mutatingPolicy(name string) []step {
	policy, binding := s.policy(name, "CREATE", "UPDATE", "CONNECT")
	policy["reinvocationPolicy"] = s.word("Never", "IfNeeded")
	policy["mutations"] = repeat(1+s.IntN(2), func(int) any {
		if s.oneIn(4) {
			return object{"patchType": "JSONPatch", "jsonPatch": object{"expression": s.word(patches...)}}
		}
		if policy["paramKind"] != nil && s.oneIn(2) {
			return configuration("Object{metadata: Object.metadata{annotations: {'mode': params.data.mode}}}")
		}
		return configuration(s.word(configurations...))
	})
	return boundPolicy("mutating", name, policy, binding)
}

func configuration(expression string) object {
	return object{"patchType": "ApplyConfiguration", "applyConfiguration": object{"expression": expression}}
}

func boundPolicy(kind, name string, policy, binding object) []step {
	return []step{
		post(admissionPath+kind+"admissionpolicies", named(name, object{"spec": policy})),
		post(admissionPath+kind+"admissionpolicybindings", named(name, object{"spec": binding})),
	}
}

func policyBarrier(phase int) []step {
	if phase == 0 {
		return nil
	}
	rules, selector, refused := barrierRule("validating")
	all := boundPolicy("validating", "barrier",
		object{"matchConstraints": object{"resourceRules": rules, "objectSelector": selector}, "validations": list{object{"expression": "false"}}},
		object{"policyName": "barrier", "validationActions": list{"Deny"}})
	rules, selector, mutated := barrierRule("mutating")
	all = append(all, boundPolicy("mutating", "barrier",
		object{"matchConstraints": object{"resourceRules": rules, "objectSelector": selector}, "reinvocationPolicy": "Never", "mutations": list{configuration(configurations[0])}},
		object{"policyName": "barrier"})...)
	return append(all, refused.until("denied"), mutated.keep("metadata.labels").until("mutated"))
}
