package access

import "testing"

func TestEscapesDoNotHideTheProxiedPathFromPolicies(t *testing.T) {
	const group = "/apis/admissionregistration.k8s.io/v1/"
	rule := object{"apiGroups": list{""}, "apiVersions": list{"v1"}, "operations": list{"CONNECT"}, "resources": list{"nodes/proxy"}}
	policy := object{"matchConstraints": object{"resourceRules": list{rule}}, "validations": list{object{"expression": `object.path != "/a+b/admin"`}}}
	newBench(t).onBoth(t, nil, func(t *testing.T, s *server) {
		for _, next := range []step{
			loopbackNode("n"), post(group+"validatingadmissionpolicies", named("p", object{"spec": policy})),
			post(group+"validatingadmissionpolicybindings", named("p", object{"spec": object{"policyName": "p", "validationActions": list{"Deny"}}})),
			get("/api/v1/nodes/n/proxy/a+b/admin").until("denied request"),
		} {
			s.send("setup", next)
		}
		// Requests that the policy admits fail with 400, because the node has a loopback address.
		for path, expected := range map[string]int{
			"/n/proxy/a+b/admin": 422, "/n/proxy/a+b/%61dmin": 422, "/n/proxy/a%2Bb%2Fadmin?c": 422, "%2Fn/proxy/a+b/admin": 422,
			"/n/proxy%2fa+b/admin": 422, "/n/proxy/a+b/%2561dmin": 400, "/n/proxy/a+b/other": 400,
		} {
			if found := s.send(path, get("/api/v1/nodes"+path)).verdict; found.Code != expected {
				t.Errorf("%s: %s", path, text(found))
			}
		}
	})
}

func TestPoliciesWarnOfProxiedRequests(t *testing.T) {
	const group = "/apis/admissionregistration.k8s.io/v1/"
	rule := object{"apiGroups": list{""}, "apiVersions": list{"v1"}, "operations": list{"CONNECT"}, "resources": list{"nodes/proxy"}}
	policy := object{"matchConstraints": object{"resourceRules": list{rule}}, "validations": list{object{"expression": `object.path != "/old"`, "message": "it is old"}}}
	newBench(t).onBoth(t, nil, func(t *testing.T, s *server) {
		for _, next := range []step{
			loopbackNode("n"), post(group+"validatingadmissionpolicies", named("p", object{"spec": policy})),
			post(group+"validatingadmissionpolicybindings", named("p", object{"spec": object{"policyName": "p", "validationActions": list{"Warn"}}})),
		} {
			s.send("setup", next)
		}
		if found := s.send("old", get("/api/v1/nodes/n/proxy/old").until("it is old")).verdict; len(found.Warnings) != 1 {
			t.Error(text(found))
		}
		if found := s.send("new", get("/api/v1/nodes/n/proxy/new")).verdict; len(found.Warnings) != 0 {
			t.Error(text(found))
		}
	})
}
