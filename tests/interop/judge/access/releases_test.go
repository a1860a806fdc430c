package access

import (
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
)

const granted = "granted"

// published returns what a server says of its release: its version, its resources and its default roles.
func (s *server) published() map[string]string {
	version := s.send("version", get("/version")).response
	all := map[string]string{"version": text(list{version["minor"], version["emulationMinor"], version["minCompatibilityMinor"]})}
	paths := []string{"/api/v1"}
	for _, versions := range at(s.send("groups", get("/apis")).response, "groups.versions.groupVersion").(list) {
		for _, version := range versions.(list) {
			paths = append(paths, "/apis/"+version.(string))
		}
	}
	for _, path := range paths {
		for _, resource := range s.send("resources", get(path)).response["resources"].(list) {
			delete(resource.(object), "storageVersionHash")
			all[path+"/"+at(resource, "name").(string)] = text(resource)
		}
	}
	for _, plural := range []string{"clusterroles", "clusterrolebindings", "roles", "rolebindings"} {
		for _, item := range s.send("roles", get("/apis/"+rbacGroup+"/v1/"+plural)).response["items"].(list) {
			name := text(list{plural, at(item, "metadata.namespace"), at(item, "metadata.name"), at(item, "roleRef")})
			rules, _ := at(item, "rules").(list)
			subjects, _ := at(item, "subjects").(list)
			for _, part := range slices.Concat(list{nil}, rules, subjects) {
				// A gate can add URLs to a rule.
				urls, _ := at(part, "nonResourceURLs").(list)
				for _, url := range urls {
					all[name+text(list{url, at(part, "verbs")})] = granted
				}
				if urls == nil {
					all[name+text(part)] = granted
				}
			}
		}
	}
	return all
}

// TestReleases compares ours with KUBE_APISERVER, as the version of that and as each that it emulates.
func TestReleases(t *testing.T) {
	if os.Getenv("KUBE_APISERVER") == "" {
		t.Skip("skipped: KUBE_APISERVER is not set")
	}
	t.Setenv("MAINSTAY_CONTROLLERS", "false")
	b := newBench(t)
	newest := must(b.start(t, true, tokenFile(), nil))
	version, _ := newest.runAll(nil)
	for _, emulated := range []string{"1.34", "1.35", "1.36", "1.37"} {
		if emulated > strings.TrimPrefix(version, "v") {
			break
		}
		t.Run(emulated, func(t *testing.T) {
			theirs := must(b.start(t, true, tokenFile(), nil, "--emulated-version="+emulated)).published()
			ours := must(b.start(t, false, tokenFile(), nil, "--emulated-version="+emulated, "--kubernetes-version="+version)).published()
			both := maps.Clone(theirs)
			maps.Copy(both, ours)
			for _, key := range slices.Sorted(maps.Keys(both)) {
				// While it emulates, ours keeps the rules for features that are off.
				isKept := theirs[key] == "" && ours[key] == granted && !strings.HasPrefix(version, "v"+emulated)
				if theirs[key] != ours[key] && !isKept {
					t.Errorf("%s\nreal: %s\nours: %s", key, theirs[key], ours[key])
				}
			}
		})
	}
}

func TestAnOlderReleaseLacksWhatCameLater(t *testing.T) {
	b := newBench(t)
	spec := merged(podSpec(), object{"hostnameOverride": "other"})
	for flag, isNew := range map[string]bool{"--kubernetes-version=1.34": false, "--emulated-version=1.34": false, "--kubernetes-version=1.37": true} {
		s := must(b.start(t, false, tokenFile(), nil, flag, "--feature-gates=ContainerStopSignals=true"))
		template := func(spec object) step {
			return post(core("default", "podtemplates"), named("p", object{"template": object{"spec": spec}})).dry()
		}
		pods := core("default", "pods")
		limit := func(cpu string) object { return object{"resources": object{"limits": object{"cpu": cpu}}} }
		s.send("account", post(core("default", "serviceaccounts"), named("default", nil)))
		if created := s.send("pod", post(pods, named("p", object{"spec": merged(podSpec(), limit("1"))}))); !allows(created.verdict) {
			t.Fatal(flag, created.response)
		}
		for what, has := range map[string]bool{
			"resource": allows(s.send("resource", get(admissionPath+"mutatingadmissionpolicies")).verdict),
			"field":    at(s.send("field", template(spec)).response, "template.spec.hostnameOverride") != nil,
			"rule":     allows(s.send("rule", post(core("default", "services"), named("1st", object{"spec": object{"ports": list{object{"port": 80}}}})).dry()).verdict),
			"resize":   allows(s.send("resize", patch(pods+"/p/resize", object{"spec": limit("2")})).verdict),
			"version":  s.send("version", get("/version")).response["emulationMinor"] == "37",
		} {
			if has != isNew {
				t.Errorf("%s: has the newer %s: %t", flag, what, has)
			}
		}
		signalled := merged(container("a"), object{"lifecycle": object{"stopSignal": "SIGINT"}})
		s.send("gate", template(object{"containers": list{signalled}}).until("does not implement the feature gate ContainerStopSignals"))
		s.Stop()
	}
}

func TestEmulationKeepsTheChecksThatAnOlderReleaseLacks(t *testing.T) {
	b := newBench(t)
	schema := object{"type": "object", "properties": object{"size": object{"type": "integer", "format": "int32", "default": 1 << 31}}}
	definition := named("things.example.com", object{"spec": object{
		"group": "example.com", "scope": "Cluster", "names": object{"plural": "things", "kind": "Thing"},
		"versions": list{object{"name": "v1", "served": true, "storage": true, "schema": object{"openAPIV3Schema": schema}}},
	}})
	constraint := object{"matchAttribute": "example.com/a", "distinctAttribute": "no domain"}
	claim := named("c", object{"spec": object{"devices": object{"constraints": list{constraint}}}})
	pods := core("default", "pods")
	requests := map[string]step{
		"number":    post("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", definition),
		"binding":   post(pods+"/p/binding", named("p", object{"target": object{"name": "No Node"}})),
		"attribute": post("/apis/resource.k8s.io/v1/namespaces/default/resourceclaims", claim),
	}
	for flag, refused := range map[string][]string{
		"--kubernetes-version=1.34": {},
		"--kubernetes-version=1.36": {"number"},
		"--kubernetes-version=1.37": {"number", "binding", "attribute"},
		// The attribute is dropped, because its gate is off.
		"--emulated-version=1.35": {"number", "binding"},
	} {
		s := must(b.start(t, false, tokenFile(), nil, flag))
		s.send("account", post(core("default", "serviceaccounts"), named("default", nil)))
		s.send("pod", post(pods, named("p", object{"spec": podSpec()})))
		for what, request := range requests {
			if reply := s.send(what, request.dry()); allows(reply.verdict) == slices.Contains(refused, what) {
				t.Errorf("%s: %s: %v", flag, what, reply.response)
			}
		}
		s.Stop()
	}
}
