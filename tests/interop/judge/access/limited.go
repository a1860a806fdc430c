package access

// Writes for which a kind asks the authorizer by itself. Both users of a scenario may send the request, and
// each has a few generated rights besides. Those rights decide the verdict.

import (
	"crypto/x509"
	"fmt"
	"slices"
	"strings"
)

const (
	certificatesGroup = "certificates.k8s.io"
	resourceGroup     = "resource.k8s.io"
	definitionsPath   = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
)

// A limitedScenario generates rights from its areas.
type limitedScenario struct{ rbacScenario }

func limitedFamily(seed uint64, name string, size int, make func(limitedScenario) [][]step) family {
	return family{name: name, barrier: grantBarrier(name), scenarios: scenarios(seed, name, size, func(d dice, name string) [][]step {
		return make(limitedScenario{rbacScenario{dice: d, name: name}})
	})}
}

// grantBarrier waits for a role and a binding of each scope.
func grantBarrier(prefix string) func(phase int) []step {
	return func(phase int) []step {
		user := fmt.Sprint(prefix, "-barrier-", phase)
		review := func(resource string) step {
			wanted := object{"namespace": "default", "resource": resource, "verb": "get"}
			return post(reviews+"subjectaccessreviews", object{"spec": object{"user": user, "resourceAttributes": wanted}}).keep("status.allowed").until("true")
		}
		return slices.Concat(grant(user, user, ruleFor("", list{"pods"}, "get")), grantIn("default", user, user, ruleFor("", list{"secrets"}, "get")),
			[]step{review("pods"), review("secrets")})
	}
}

func ruleFor(group string, resources list, verbs ...string) object {
	return object{"apiGroups": list{group}, "resources": resources, "verbs": verbs}
}

// grantIn gives a user rules in one namespace.
func grantIn(namespace, name, user string, rules ...any) []step {
	return []step{
		post(grouped(rbacGroup+"/v1", namespace, "roles"), named(name, object{"rules": rules})),
		post(grouped(rbacGroup+"/v1", namespace, "rolebindings"), named(name, bindingOf("Role", name, object{"kind": "User", "name": user}))),
	}
}

func (s limitedScenario) users() []string { return []string{s.name + "-a", s.name + "-b"} }

// rights gives each user the rules in `base`, and generated rules in the namespace and in the cluster.
func (s limitedScenario) rights(users []string, base list, areas ...area) []step {
	s.areas = areas
	var all []step
	for index, user := range users {
		name := fmt.Sprint(s.name, "-", index)
		inCluster := slices.Clone(base)
		if !s.oneIn(4) {
			inCluster = append(inCluster, s.rules(false, 3)["rules"].(list)...)
		}
		all = slices.Concat(all, grant(name, user, inCluster...), grantIn(s.name, name, user, s.rules(false, 2)["rules"].(list)...))
	}
	return all
}

// change sends the fields as a merge patch, an apply patch or an update. `whole` has the rest of the object.
func (s limitedScenario) change(path string, whole, fields object) step {
	applied := patch(path+"?fieldManager=m&force=true", merged(whole, fields)).with("Content-Type", applyPatch)
	return pick(s.dice, patch(path, fields), patch(path, fields), applied, put(path, merged(whole, fields)))
}

func typed(version, kind, name string) object {
	return named(name, object{"apiVersion": version, "kind": kind})
}

// definition creates a namespaced custom resource with the version v1.
func definition(group, plural, kind string, schema object) step {
	return post(definitionsPath, named(plural+"."+group, object{"spec": object{
		"group": group, "scope": "Namespaced", "names": object{"plural": plural, "kind": kind},
		"versions": list{object{"name": "v1", "served": true, "storage": true, "schema": object{"openAPIV3Schema": schema}}},
	}}))
}

// paramFamily writes policies and bindings. A parameter reveals its object, so the writer must be allowed to read it.
func paramFamily(seed uint64, size int) family {
	const group = "params.example.com"
	f := limitedFamily(seed, "params", size, func(s limitedScenario) [][]step {
		reads := []string{"get", "get", "list", "watch"}
		names := []string{"p", "q", "*"}
		setup := append(namespace(s.name, nil), s.rights(s.users(), list{ruleFor("admissionregistration.k8s.io", list{"*"}, "create", "update", "patch")},
			area{"", []string{"configmaps", "secrets", "nodes"}, reads, names}, area{"", []string{"secrets"}, reads, names}, area{group, []string{"settings"}, reads, names})...)
		paramKind := func() any {
			kind := pick(s.dice, [2]string{"v1", "Secret"}, [2]string{"v1", "Secret"}, [2]string{"v1", "ConfigMap"}, [2]string{"v1", "Node"},
				[2]string{group + "/v1", "Setting"}, [2]string{group + "/v2", "Setting"}, [2]string{"v1", "Unknown"}, [2]string{"v1", "secret"})
			return pick[any](s.dice, nil, object{"apiVersion": kind[0], "kind": kind[1]}, object{"apiVersion": kind[0], "kind": kind[1]}, object{"apiVersion": kind[0], "kind": kind[1]})
		}
		policy := func(kind string) object {
			// No object has this label, so the policy never applies.
			rules, selector, _ := barrierRule("never")
			spec := object{"matchConstraints": object{"resourceRules": rules, "objectSelector": selector}, "validations": list{object{"expression": "true"}}}
			if kind == "Mutating" {
				spec = object{"matchConstraints": spec["matchConstraints"], "reinvocationPolicy": "Never", "mutations": list{configuration("Object{}")}}
			}
			if own := paramKind(); own != nil {
				spec["paramKind"] = own
			}
			return object{"spec": spec}
		}
		binding := func(kind string) object {
			spec := object{"policyName": s.name + s.word("-0", "-0", "-1", "-1", "-absent")}
			if kind == "Validating" {
				spec["validationActions"] = list{"Deny"}
			}
			reference := pick(s.dice, object{"name": s.word("p", "q")}, object{"name": "p"}, object{"selector": object{}})
			reference["parameterNotFoundAction"] = "Allow"
			if !s.oneIn(3) {
				reference["namespace"] = s.word(s.name, s.name, "kube-system")
			}
			if !s.oneIn(6) {
				spec["paramRef"] = reference
			}
			return object{"spec": spec}
		}
		resources := []struct {
			kind, plural string
			content      func() object
		}{
			{"ValidatingAdmissionPolicy", "validatingadmissionpolicies", func() object { return policy("Validating") }},
			{"MutatingAdmissionPolicy", "mutatingadmissionpolicies", func() object { return policy("Mutating") }},
			{"ValidatingAdmissionPolicyBinding", "validatingadmissionpolicybindings", func() object { return binding("Validating") }},
			{"MutatingAdmissionPolicyBinding", "mutatingadmissionpolicybindings", func() object { return binding("Mutating") }},
		}
		for _, resource := range resources {
			for _, suffix := range []string{"-0", "-1"} {
				setup = append(setup, post(admissionPath+resource.plural, named(s.name+suffix, resource.content())))
			}
		}
		return [][]step{setup, steps(30, func(int) step {
			resource, name := pick(s.dice, resources...), s.name+s.word("-0", "-1")
			path := admissionPath + resource.plural
			whole := func(name string) object { return typed("admissionregistration.k8s.io/v1", resource.kind, name) }
			create := post(path, named(s.name+"-new", resource.content()))
			content := resource.content()
			// A patch of one field keeps the stored reference, or the stored policy name.
			field := s.word("paramKind", "paramRef", "policyName")
			return pick(s.dice, create, create,
				patch(path+"/"+name, object{"spec": object{field: within(content, "spec")[field]}}),
				patch(path+"/"+name, object{"metadata": object{"labels": object{"a": "b"}}}),
				patch(path+"/"+name+"?fieldManager=m&force=true", merged(whole(name), content)).with("Content-Type", applyPatch),
				patch(path+"/"+s.name+"-new?fieldManager=m", merged(whole(s.name+"-new"), content)).with("Content-Type", applyPatch),
			).dry().by(s.user())
		})}
	})
	served := get("/apis/" + group + "/v1").keep("resources.name").until("settings")
	f.scenarios = append(f.scenarios, scenario{"params-setup", [][]step{{definition(group, "settings", "Setting", object{"type": "object"}), served}}})
	f.scenarios = append(f.scenarios, convertedParamScenario())
	f.teardown = steps(len(policyResources), func(index int) step { return remove(admissionPath + policyResources[index]) })
	return f
}

// claimFamily writes the status of resource claims. An allocation needs `resourceclaims/binding`, and the status of a
// device needs `resourceclaims/driver`.
func claimFamily(seed uint64, size int) family {
	return limitedFamily(seed, "claims", size, func(s limitedScenario) [][]step {
		path := grouped(resourceGroup+"/v1", s.name, "resourceclaims")
		account := "system:serviceaccount:" + s.name + ":driver"
		drivers := []string{"a.example.com", "b.example.com"}
		onDriver := area{resourceGroup, []string{"resourceclaims/driver"}, []string{"arbitrary-node:update", "arbitrary-node:patch", "associated-node:update", "associated-node:patch", "patch"}, drivers}
		setup := append(namespace(s.name, nil), s.rights(append(s.users(), account), list{ruleFor(resourceGroup, list{"resourceclaims", "resourceclaims/status"}, "update", "patch")},
			area{resourceGroup, []string{"resourceclaims/binding"}, []string{"update", "patch"}, []string{"free", "bound"}}, onDriver, onDriver)...)
		spec := object{"spec": object{"devices": object{"requests": list{object{"name": "r", "exactly": object{"deviceClassName": "gold", "allocationMode": "ExactCount", "count": 2}}}}}}
		term := pick(s.dice, "matchFields", "matchFields", "matchFields", "matchExpressions")
		allocation := object{
			"nodeSelector": object{"nodeSelectorTerms": list{object{term: list{object{"key": "metadata.name", "operator": "In", "values": list{"n0"}}}}}},
			"devices": object{"results": repeat(2, func(index int) any {
				return object{"request": "r", "driver": drivers[index], "pool": "p", "device": "d"}
			})},
		}
		device := func(index int, state string) any {
			return object{"driver": drivers[index], "pool": "p", "device": "d", "data": object{"state": state}}
		}
		setup = append(setup, post(path, named("free", spec)), post(path, named("bound", spec)),
			patch(path+"/bound/status", object{"status": object{"allocation": allocation, "devices": list{device(0, "old")}}}))
		return [][]step{setup, steps(30, func(int) step {
			name := s.word("free", "bound", "bound", "bound")
			status := object{"allocation": allocation}
			status["devices"] = pick(s.dice, list{device(0, "old")}, list{device(0, "old")}, list{device(0, "new")}, list{device(0, "old"), device(1, "new")}, list{device(1, "new")}, list{})
			s.maybe(4, status, "reservedFor", list{object{"resource": "pods", "name": "p", "uid": "1"}})
			next := s.change(path+"/"+name+s.word("/status", "/status", "/status", "/status", ""), merged(typed(resourceGroup+"/v1", "ResourceClaim", name), spec), object{"status": status})
			if s.oneIn(8) {
				next = patch(path+"/"+name+"/status", object{"status": object{"allocation": nil, "devices": pick[any](s.dice, nil, list{device(0, "old")})}})
			}
			if next = next.dry().keep("status.devices.data", "status.reservedFor"); s.oneIn(2) {
				return next.by(s.user())
			}
			// Only a service account is associated with a node.
			next = next.as(s.word(account, account, account, s.name+"-a"))
			for _, node := range pick(s.dice, []string{"n0"}, []string{"n0"}, []string{"n0"}, []string{"n1"}, []string{"n0", "n1"}, nil) {
				next = next.with("Impersonate-Extra-Authentication.kubernetes.io%2fnode-name", node)
			}
			return next
		})}
	})
}

// signerFamily writes certificates and trust bundles, and lets a node ask for signers and audiences that its pod does not name.
func signerFamily(seed uint64, size int) family {
	return limitedFamily(seed, "signers", size, func(s limitedScenario) [][]step {
		const bundles = "/apis/" + certificatesGroup + "/v1/clustertrustbundles"
		requests := grouped(certificatesGroup+"/v1", s.name, "podcertificaterequests")
		node := "system:node:" + s.name
		signers := area{certificatesGroup, []string{"signers"}, []string{"sign", "sign", "approve", "attest"}, []string{"example.com/a", "example.com/b", "example.com/*", "*"}}
		accounts := []string{"default", "other"}
		projected := list{object{"podCertificate": object{"signerName": "example.com/own", "keyType": "ED25519", "credentialBundlePath": "c"}}}
		pod := merged(podSpec(), object{"nodeName": s.name, "volumes": list{object{"name": "v", "projected": object{"sources": projected}}}})
		request := func(name, signer string) object {
			return named(name, object{"spec": object{
				"signerName": "example.com/" + signer, "podName": "p", "podUID": "$UID namespaces/" + s.name + "/pods/p", "nodeName": s.name, "nodeUID": "$UID nodes/" + s.name,
				"serviceAccountName": "default", "serviceAccountUID": "$UID namespaces/" + s.name + "/serviceaccounts/default",
				"stubPKCS10Request": must(x509.CreateCertificateRequest(nil, &x509.CertificateRequest{}, signingKey)),
			}})
		}
		bundle := "example.com:a:" + s.name
		base := ruleFor(certificatesGroup, list{"podcertificaterequests/status", "certificatesigningrequests", "certificatesigningrequests/approval", "certificatesigningrequests/status", "clustertrustbundles"}, "*")
		setup := slices.Concat(namespace(s.name, nil), s.rights(s.users(), list{base}, signers), []step{
			post("/api/v1/nodes", named(s.name)), post(core(s.name, "pods"), named("p", object{"spec": pod})),
			post(requests, request("a", "a")), post(requests, request("b", "b")), post(signingRequests, signingRequest(s.name, "example.com/a")),
			post(bundles, named(bundle, object{"spec": object{"signerName": "example.com/a", "trustBundle": string(authority())}})),
		})
		s.areas = []area{
			{certificatesGroup, []string{"example.com:a", "example.com:b"}, []string{"request-serviceaccounts-podcertificate-signer"}, accounts},
			{"", []string{"one", "two"}, []string{"request-serviceaccounts-token-audience"}, accounts},
		}
		setup = append(setup, grantIn(s.name, "node", node, s.rules(false, 4)["rules"].(list)...)...)
		return [][]step{setup, steps(30, func(int) step {
			condition := object{"type": s.word("Denied", "Failed"), "status": "True", "reason": "Other", "lastTransitionTime": "2026-01-01T00:00:00Z"}
			bound := object{"apiVersion": "v1", "kind": "Pod", "name": "p", "uid": "$UID namespaces/" + s.name + "/pods/p"}
			status := patch(requests+s.word("/a", "/b")+"/status", pick(s.dice, object{"status": object{"conditions": list{condition}}}, object{"status": object{"conditions": list{condition}}},
				object{"status": object{"conditions": list{condition}}, "spec": object{"signerName": "example.com/b"}}, object{})).dry().by(s.user())
			metadata := object{"metadata": pick(s.dice, object{"labels": object{"a": "b"}}, object{"finalizers": list{"example.com/x"}})}
			return pick(s.dice, status, status, s.signing(s.name).by(s.user()),
				patch(bundles+"/"+bundle, metadata).dry().by(s.user()),
				post(requests, request("new", s.word("a", "b", "own"))).dry().as(node, "system:nodes"),
				post(core(s.name, "serviceaccounts/default/token"), object{"spec": object{"boundObjectRef": bound, "audiences": list{s.word("one", "two")}}}).dry().as(node, "system:nodes"))
		})}
	})
}

// verbFamily sends requests that need a second verb: an update or a patch that creates its object, and a deletion that
// skips reading it.
func verbFamily(seed uint64, size int) family {
	return limitedFamily(seed, "verbs", size, func(s limitedScenario) [][]step {
		addresses := pick(s.dice, object{}, object{"clusterIP": "None"}, object{"clusterIP": "None"}, object{"clusterIP": "None", "clusterIPs": list{"None"}})
		resources := []struct {
			version, kind, plural string
			content               object
		}{
			{"v1", "ConfigMap", "configmaps", nil}, {"v1", "Endpoints", "endpoints", nil}, {"v1", "LimitRange", "limitranges", nil},
			{"v1", "Service", "services", object{"spec": merged(addresses, object{"ports": list{object{"port": 80}}})}}, {"v1", "Event", "events", object{"involvedObject": object{"namespace": s.name}}},
			{"coordination.k8s.io/v1", "Lease", "leases", nil}, {rbacGroup + "/v1", "Role", "roles", nil},
			{"apps/v1", "Deployment", "deployments", object{"spec": deploymentSpec(object{"spec": podSpec()})}},
		}
		s.Shuffle(len(resources), func(a, b int) { resources[a], resources[b] = resources[b], resources[a] })
		resources = resources[:3]
		paths := map[string]string{}
		var plurals []string
		setup := namespace(s.name, nil)
		for _, resource := range resources {
			if paths[resource.plural] = grouped(resource.version, s.name, resource.plural); resource.version == "v1" {
				paths[resource.plural] = core(s.name, resource.plural)
			}
			plurals = append(plurals, resource.plural, resource.plural+"/status")
			setup = append(setup, post(paths[resource.plural], named("old", resource.content)))
		}
		setup = append(setup, s.rights(s.users(), list{ruleFor("*", list{"*"}, "update", "patch", "delete", "deletecollection")},
			area{"*", plurals, []string{"create", "get", "list", "watch", "unsafe-delete-ignore-read-errors"}, []string{"old", "new"}})...)
		return [][]step{setup, steps(30, func(int) step {
			resource, name := pick(s.dice, resources...), s.word("old", "new", "new")
			path := paths[resource.plural]
			if s.oneIn(6) {
				options := object{"dryRun": list{"All"}, "ignoreStoreReadErrorWithClusterBreakingPotential": !s.oneIn(4)}
				return step{Method: "DELETE", Path: path + s.word("/"+name, "/"+name, ""), Body: options}.by(s.user())
			}
			if path += "/" + name; resource.plural == "services" || resource.plural == "deployments" {
				path += s.word("", "", "/status")
			}
			return s.change(path, typed(resource.version, resource.kind, name), merged(resource.content)).dry().by(s.user())
		})}
	})
}

// ownerFamily writes owner references under OwnerReferencesPermissionEnforcement. A change needs the right to delete
// the object, and `blockOwnerDeletion` needs the right to update the owner's finalizers.
func ownerFamily(seed uint64, size int) family {
	return limitedFamily(seed, "owners", size, func(s limitedScenario) [][]step {
		owners := func() object {
			kinds := s.some(2, "v1 Secret", "v1 Secret", "apps/v1 Deployment", "v1 Node", "v1 Unknown", "apps/v9 Deployment")
			return object{"metadata": object{"ownerReferences": repeat(len(kinds), func(index int) any {
				version, kind, _ := strings.Cut(kinds[index], " ")
				owner := object{"apiVersion": version, "kind": kind, "name": s.word("o0", "o1"), "uid": fmt.Sprint(index)}
				owner["blockOwnerDeletion"] = !s.oneIn(3)
				return owner
			})}}
		}
		// An owner of an unknown kind keeps the garbage collector away from the object.
		stored := object{"metadata": object{"ownerReferences": list{object{"apiVersion": "v1", "kind": "Unknown", "name": "o0", "uid": "0", "blockOwnerDeletion": s.oneIn(2)}}}}
		names := []string{"old", "o0", "o1"}
		setup := append(namespace(s.name, nil), s.rights(s.users(), list{ruleFor("", list{"configmaps", "pods", "pods/status"}, "create", "update", "patch")},
			area{"", []string{"configmaps", "pods"}, []string{"delete"}, names}, area{"", []string{"secrets/finalizers", "nodes/finalizers", "*/finalizers"}, []string{"update", "patch"}, names},
			area{"apps", []string{"deployments/finalizers", "deployments"}, []string{"update"}, names})...)
		setup = append(setup, post(core(s.name, "configmaps"), named("old", stored)), post(core(s.name, "pods"), named("old", object{"spec": podSpec()})))
		return [][]step{setup, steps(30, func(int) step {
			return pick(s.dice,
				post(core(s.name, "configmaps"), named("new", owners())), patch(core(s.name, "pods/old"+s.word("", "/status")), owners()),
				patch(core(s.name, "configmaps/old"), pick(s.dice, owners(), owners(), stored, object{"metadata": object{"ownerReferences": nil}})),
				put(core(s.name, "configmaps/old"), named("old", owners())),
			).dry().by(s.user())
		})}
	})
}

// modeFamily impersonates with the constrained verbs. The caller is a service account on a node, which a front proxy vouches for.
func modeFamily(seed uint64, size int) family {
	return limitedFamily(seed, "modes", size, func(s limitedScenario) [][]step {
		const group = "authentication.k8s.io"
		caller, account := "system:serviceaccount:"+s.name+":agent", "system:serviceaccount:"+s.name+":robot"
		modes := []string{"user-info", "serviceaccount", "arbitrary-node", "associated-node"}
		var identities, actions []string
		for _, mode := range s.some(4, modes...) {
			identities = append(identities, "impersonate:"+mode)
		}
		for range 8 {
			actions = append(actions, "impersonate-on:"+s.word(modes...)+":"+s.word("get", "list"))
		}
		identity := ruleFor(group, list{"users", "serviceaccounts", "nodes"}, identities...)
		s.maybe(3, identity, "resourceNames", s.some(3, s.name+"-n0", s.name+"-n1", s.name+"-b", "robot"))
		targets := []string{s.name + "-b", account, "system:node:" + s.name + "-n0", "system:node:" + s.name + "-n0", "system:node:" + s.name + "-n1"}
		setup := slices.Concat(namespace(s.name, nil), grant(s.name, caller, identity), grantIn(s.name, "actions", caller, ruleFor("", list{"configmaps"}, actions...)))
		for index, user := range slices.Compact(slices.Clone(targets)) {
			setup = append(setup, grantIn(s.name, fmt.Sprint("reader-", index), user, ruleFor("", list{"configmaps", "secrets"}, "get", "list"))...)
		}
		setup = append(setup, post(core(s.name, "configmaps"), named("a")))
		return [][]step{setup, steps(20, func(int) step {
			next := get(core(s.name, s.word("configmaps", "configmaps", "configmaps/a", "configmaps/a", "secrets"))).by(anonymous).with("X-Remote-User", caller)
			next.Certificate = "proxy"
			for _, node := range pick(s.dice, []string{"-n0"}, []string{"-n0"}, []string{"-n0"}, []string{"-n1"}, []string{"-n0", "-n1"}, nil) {
				next = next.with("X-Remote-Extra-Authentication.kubernetes.io%2fnode-name", s.name+node)
			}
			return next.as(s.word(targets...), pick(s.dice, nil, nil, nil, nil, nil, []string{"system:nodes"}, []string{"system:masters"})...)
		})}
	})
}
