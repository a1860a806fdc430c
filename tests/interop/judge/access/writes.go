package access

// Code shared by the webhook and policy scenarios: the writes that they may apply to, and rules that
// select some of them.

import (
	"fmt"
	"slices"
)

const admissionPath = "/apis/admissionregistration.k8s.io/v1/"

// A subject is a resource with the subresources and versions that scenarios write.
type subject struct{ groups, versions, resources []string }

var subjects = []subject{
	{[]string{""}, []string{"v1"}, []string{"configmaps", "configmaps/*"}},
	{[]string{""}, []string{"v1"}, []string{"pods", "pods/status", "pods/eviction", "pods/binding", "pods/exec", "pods/attach", "pods/*", "*/status"}},
	{[]string{"apps"}, []string{"v1"}, []string{"deployments", "deployments/scale", "*/scale"}},
	{[]string{"autoscaling"}, []string{"v1", "v2"}, []string{"horizontalpodautoscalers"}},
	{[]string{"", "events.k8s.io"}, []string{"v1"}, []string{"events"}},
	{[]string{""}, []string{"v1"}, []string{"namespaces", "namespaces/status", "serviceaccounts/token"}},
	{[]string{rbacGroup}, []string{"v1"}, []string{"clusterroles"}},
}

// An admissionScenario writes only two or three of the subjects, so that its rules often match.
type admissionScenario struct {
	dice
	name     string
	subjects []int
}

func admissionScenarioOf(d dice, name string) admissionScenario {
	return admissionScenario{d, name, []int{0, d.IntN(len(subjects)), 1 + d.IntN(2)}}
}

func (s admissionScenario) labels() object {
	labels := object{"case": s.name}
	s.maybe(2, labels, "tier", "a", "b")
	return labels
}

func scaler(version string) object {
	return object{"apiVersion": "autoscaling/" + version, "spec": object{"maxReplicas": 3, "scaleTargetRef": object{"apiVersion": "apps/v1", "kind": "Deployment", "name": "old"}}}
}

// objects creates the objects that the writes change and delete. The first user of the scenario may do everything.
func (s admissionScenario) objects() []step {
	pod := object{"spec": merged(podSpec(), object{"automountServiceAccountToken": false})}
	everything := object{"apiGroups": list{"*"}, "resources": list{"*"}, "verbs": list{"create", "update", "patch", "delete", "deletecollection"}}
	return slices.Concat(namespace(s.name, s.labels()), grant(s.name, s.name+"-a", everything), []step{
		post(core(s.name, "configmaps"), labelled("old", s.labels(), object{"data": object{"mode": "safe"}})),
		post(core(s.name, "pods"), labelled("old", s.labels(), pod)),
		post(grouped("apps/v1", s.name, "deployments"), labelled("old", s.labels(), object{"spec": deploymentSpec(object{"spec": podSpec()})})),
		post(rbacPath+"clusterroles", labelled(s.name+"-old", s.labels())),
	})
}

// write leaves no trace: it is a dry run, or stores nothing.
func (s admissionScenario) write(int) step {
	labels := object{"metadata": object{"labels": s.labels()}}
	own := func(path string, content object) step {
		create := post(path, labelled(s.word("new", "other"), s.labels(), content))
		return pick(s.dice, create, create, patch(path+"/old", labels), remove(path+"/old"))
	}
	var sent step
	switch pods, deployments := core(s.name, "pods"), grouped("apps/v1", s.name, "deployments"); pick(s.dice, s.subjects...) {
	case 0:
		data := object{"data": object{s.word("mode", "mode", "other"): s.word("safe", "fast")}}
		applied := patch(core(s.name, "configmaps/applied?fieldManager=m"), labelled("applied", s.labels(), data, object{"apiVersion": "v1", "kind": "ConfigMap"}))
		sent = pick(s.dice, own(core(s.name, "configmaps"), data), own(core(s.name, "configmaps"), data), own(core(s.name, "configmaps"), data),
			put(core(s.name, "configmaps/old"), labelled("old", s.labels(), data)), applied.with("Content-Type", applyPatch),
			post(core(s.name, "configmaps"), merged(data, object{"metadata": object{"generateName": "generated-", "labels": s.labels()}})),
			remove(core(s.name, "configmaps?fieldSelector=metadata.name%3Dold")))
	case 1:
		if s.oneIn(6) {
			// The pod has no node, so a request that passes admission reaches no kubelet.
			return post(pods+"/old/"+s.word("exec?command=ls&stdout=true", "attach?stdout=true", "portforward?ports=80"), nil).by(s.user())
		}
		sent = pick(s.dice, own(pods, object{"spec": podSpec()}), own(pods, object{"spec": podSpec()}), patch(pods+"/old/status", object{"status": object{"message": "m"}}),
			post(pods+"/old/eviction", named("old", object{"apiVersion": "policy/v1", "kind": "Eviction"})), post(pods+"/old/binding", named("old", object{"target": object{"name": "n"}})))
	case 2:
		sent = pick(s.dice, own(deployments, object{"spec": deploymentSpec(object{"spec": podSpec()})}), patch(deployments+"/old/scale", object{"spec": object{"replicas": s.IntN(9)}}))
	case 3:
		version := s.word("v1", "v2")
		sent = post(grouped("autoscaling/"+version, s.name, "horizontalpodautoscalers"), labelled("new", s.labels(), scaler(version)))
	case 4:
		event := object{"eventTime": "2026-01-01T00:00:00.000000Z", "reportingController": "a/b", "reportingInstance": "i", "action": "a", "reason": "r", "type": "Normal", "regarding": object{"namespace": s.name}}
		sent = pick(s.dice, post(core(s.name, "events"), labelled("new", s.labels(), object{"involvedObject": object{"namespace": s.name}})),
			post(grouped("events.k8s.io/v1", s.name, "events"), labelled("new", s.labels(), event)))
	case 5:
		itself := "/api/v1/namespaces/" + s.name
		sent = pick(s.dice, post("/api/v1/namespaces", labelled(s.name+"-new", s.labels())), patch(itself, labels), patch(itself+"/status", labels), remove(itself),
			post(grouped("authorization.k8s.io/v1", s.name, "localsubjectaccessreviews"), object{"spec": object{"user": "u", "resourceAttributes": object{"namespace": s.name}}}),
			post(core(s.name, "serviceaccounts/default/token"), object{"spec": object{}}))
	default:
		sent = pick(s.dice, post(rbacPath+"clusterroles", labelled("new", s.labels())), patch(rbacPath+"clusterroles/"+s.name+"-old", labels), remove(rbacPath+"clusterroles/"+s.name+"-old"),
			post(admissionPath+"validatingwebhookconfigurations", labelled("new", s.labels())),
			post(admissionPath+"validatingadmissionpolicybindings", labelled("new", s.labels(), object{"spec": object{"policyName": "none", "validationActions": list{"Deny"}}})))
	}
	sent.inspect = admissionAnnotations
	return sent.dry().by(s.user()).keep("metadata.labels", "metadata.annotations", "data", "spec.replicas", "spec.containers.name", "spec.containers.imagePullPolicy")
}

func (s admissionScenario) user() string { return s.word("", s.name+"-a") }

func (s admissionScenario) rules(operations ...string) list {
	orAll := func(words ...string) []string {
		return pick(s.dice, []string{"*"}, s.some(2, words...), s.some(3, words...))
	}
	return repeat(1+s.IntN(3), func(int) any {
		if s.oneIn(4) {
			return object{"apiGroups": list{"*"}, "apiVersions": list{"*"}, "operations": list{"*"}, "resources": list{s.word("*", "*/*")}}
		}
		own := subjects[pick(s.dice, s.subjects...)]
		rule := object{"apiGroups": orAll(own.groups...), "apiVersions": orAll(own.versions...), "operations": orAll(operations...)}
		rule["resources"] = list{s.word(append(slices.Clone(own.resources), own.resources[0], s.word("*", "*/*"))...)}
		s.maybe(4, rule, "scope", "Namespaced", "Cluster", "*")
		return rule
	})
}

// selectors confines rules to the scenario, by namespace labels or by object labels.
func (s admissionScenario) selectors(rules list) object {
	term := func() object {
		term := object{"key": "tier", "operator": s.word("In", "NotIn", "Exists", "DoesNotExist")}
		if term["operator"] == "In" || term["operator"] == "NotIn" {
			term["values"] = s.some(2, "a", "b")
		}
		return term
	}
	selectors, confining := object{}, s.word("namespaceSelector", "namespaceSelector", "objectSelector")
	s.maybe(6, selectors, "namespaceSelector", object{"matchExpressions": list{term()}})
	s.maybe(5, selectors, "objectSelector", object{"matchExpressions": list{term()}})
	s.maybe(3, selectors, "matchPolicy", "Exact")
	for _, rule := range rules {
		// A namespace selector does not confine cluster-scoped resources other than namespaces.
		if rule := rule.(object); confining == "namespaceSelector" && rule["resources"].(list)[0] != "namespaces" && rule["resources"].(list)[0] != "namespaces/status" {
			rule["scope"] = "Namespaced"
		}
	}
	within(selectors, confining)["matchLabels"] = object{"case": s.name}
	return selectors
}

// Expressions that are true, false or fail, depending on the write.
var conditions = []string{
	"true", "false", "request.operation != 'DELETE'", "request.name != 'other'", "request.userInfo.username.endsWith('-a')", "request.dryRun",
	"object.data.mode == 'safe'", "object.metadata.labels.tier == 'a'", "object == null || has(object.metadata.labels.tier)",
	"oldObject == null", "object.?data.?mode.orValue('safe') == 'safe'", "!has(request.subResource)", "request.kind.version == 'v1'",
	"request.resource == request.requestResource", "authorizer.requestResource.check('get').allowed()",
	"authorizer.group('').resource('secrets').namespace(request.namespace).check('list').allowed()",
	"authorizer.path('/healthz').check('get').allowed()", "authorizer.serviceAccount('a', 'b').group('').resource('pods').check('get').allowed()",
}

func (s admissionScenario) conditions(holder object) {
	if s.oneIn(3) {
		chosen := s.some(2, conditions...)
		holder["matchConditions"] = repeat(len(chosen), func(index int) any { return object{"name": fmt.Sprint("c", index), "expression": chosen[index]} })
	}
}

// barrierRule selects the config maps that show whether an earlier write is in effect.
func barrierRule(name string) (rules list, selector object, probe step) {
	rules = list{object{"apiGroups": list{""}, "apiVersions": list{"v1"}, "resources": list{"configmaps"}, "operations": list{"CREATE"}}}
	return rules, object{"matchLabels": object{"barrier": name}}, post(core("default", "configmaps"), labelled("barrier", object{"barrier": name})).dry()
}
