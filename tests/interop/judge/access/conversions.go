package access

// A kind of parameter with two versions, and its conversion webhook.

import (
	"encoding/json"
	"net/http"
	"slices"
	"strings"
)

// convertedDefinition creates the kind `Mode`, which is stored as v1. Only v2 has the field `level`, a copy of `mode`.
func convertedDefinition(group string) step {
	schema := object{"type": "object", "properties": object{"mode": object{"type": "string"}, "level": object{"type": "string"}}}
	create := definition(group, "modes", "Mode", schema)
	spec := within(create.Body.(object), "spec")
	spec["versions"] = append(spec["versions"].(list), object{"name": "v2", "served": true, "storage": false, "schema": object{"openAPIV3Schema": schema}})
	spec["conversion"] = object{"strategy": "Webhook", "webhook": object{
		"conversionReviewVersions": list{"v1"}, "clientConfig": object{"url": "$HOOKS/convert", "caBundle": "$AUTHORITY"},
	}}
	return create
}

// createMode creates the parameter `p` as soon as its kind is served.
func createMode(namespace, group string) step {
	return post(grouped(group+"/v1", namespace, "modes"), merged(typed(group+"/v1", "Mode", "p"), object{"mode": "safe"})).until(`"code":201`)
}

func answerConversion(w http.ResponseWriter, r *http.Request) {
	var review object
	if err := json.NewDecoder(r.Body).Decode(&review); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	version, _ := at(review, "request.desiredAPIVersion").(string)
	objects, _ := at(review, "request.objects").(list)
	for _, own := range objects {
		own := own.(object)
		own["apiVersion"] = version
		if delete(own, "level"); strings.HasSuffix(version, "/v2") {
			own["level"] = own["mode"]
		}
	}
	response := object{"uid": at(review, "request.uid"), "result": object{"status": "Success"}, "convertedObjects": objects}
	answer(w, object{"apiVersion": review["apiVersion"], "kind": review["kind"], "response": response})
}

// convertedParamScenario has a policy that refuses with a message that shows whether its parameter went through the webhook.
func convertedParamScenario() scenario {
	const name, group = "params-converted", "converted.example.com"
	rules, selector, probe := barrierRule(name)
	policy := boundPolicy("validating", name,
		object{
			"matchConstraints": object{"resourceRules": rules, "objectSelector": selector}, "paramKind": object{"apiVersion": group + "/v2", "kind": "Mode"},
			"validations": list{object{"expression": "false", "messageExpression": "'the level is ' + params.?level.orValue('missing')"}},
		},
		object{"policyName": name, "validationActions": list{"Deny"}, "paramRef": object{"name": "p", "namespace": name, "parameterNotFoundAction": "Deny"}})
	setup := slices.Concat(namespace(name, nil), []step{convertedDefinition(group), createMode(name, group)}, policy)
	return scenario{name, [][]step{setup, {probe.until("the level is")}}}
}
