package access

// Every method on unusual paths, by users with few rights. The authorizer and the router must read a path alike.

import (
	"encoding/hex"
	"encoding/json"
	"net/http"
	"regexp"
	"slices"
	"strings"
)

var connects = regexp.MustCompile(`/(exec|attach|portforward|proxy)`)

func pathFamily(seed uint64, size int) family {
	return limitedFamily(seed, "paths", size, func(s limitedScenario) [][]step {
		group := s.name + ".example.com"
		verbs := []string{"get", "get", "list", "watch", "watch", "proxy", "create", "update", "patch", "delete", "deletecollection"}
		names := []string{"a", s.name}
		// The node has a loopback address, the pod has none, and the service has no endpoints. So no proxy reaches anything.
		setup := slices.Concat(namespace(s.name, nil), loopbackAPI(s.name, group), []step{
			loopbackNode(s.name), post(core(s.name, "secrets"), named("a")), post(core(s.name, "services"), named("a", object{"spec": object{"clusterIP": "None"}})),
			post(core(s.name, "pods"), named("a", object{"spec": merged(podSpec(), object{"nodeName": s.name})})),
			post(grouped("apps/v1", s.name, "deployments"), named("a", object{"spec": deploymentSpec(object{"spec": podSpec()})})),
		}, s.rights(s.users()[:1], list{ruleFor("*", list{"*"}, s.some(2, "watch", "watch", "get", "list", "proxy")...)},
			area{"", []string{"pods", "pods/log", "pods/exec", "pods/proxy", "pods/status", "nodes", "nodes/proxy", "services/proxy", "secrets", "namespaces"}, verbs, names},
			area{"apps", []string{"deployments", "deployments/scale"}, verbs, names}, area{group, []string{"things"}, verbs, names}),
			grant(s.name+"-b", s.name+"-b", ruleFor("*", list{"*"}, s.some(4, verbs...)...)))
		available := get("/apis/" + group + "/v1").until("things").keep("resources.name")
		return [][]step{setup, {available}, steps(60, func(int) step { return s.oddRequest(group) })}
	})
}

func (s limitedScenario) oddRequest(group string) step {
	inside := "namespaces/" + s.name + "/"
	ofPod := func() string {
		return s.word("", "/status", "/log", "/exec", "/attach", "/portforward", "/proxy", "/proxy/x", "/eviction", "/binding", "/resize", "/other")
	}
	target := pick(s.dice,
		[2]string{"/api/v1/", inside + "pods/a" + ofPod()}, [2]string{"/api/v1/", inside + "pods/a" + ofPod()},
		[2]string{"/api/v1/", s.word(inside+"pods/a", inside+"services/a", "nodes/"+s.name) + "/proxy" + s.word("", "/", "/x")},
		[2]string{"/api/v1/", inside + s.word("secrets", "secrets/a", "secrets/a/status", "pods", "serviceaccounts/default/token")},
		[2]string{"/api/v1/", s.word("secrets", "secrets/a", "pods/a/log", inside+"nodes/"+s.name, "nodes/"+s.name+s.word("", "/status"))},
		[2]string{"/api/v1/", "namespaces/" + s.name + s.word("", "/status", "/finalize", "/status/secrets", "/finalize/a")},
		[2]string{"/apis/apps/v1/", inside + "deployments" + s.word("", "/a", "/a/scale", "/a/status")},
		[2]string{"/apis/" + group + "/v1/", inside + "things" + s.word("", "/a", "/a/status")})
	segments := strings.Split(target[1], "/")
	if s.oneIn(3) {
		index := s.IntN(len(segments))
		own := segments[index]
		segments[index] = s.word(own+"/", "./"+own, "x/../"+own, "x/%2e%2e/"+own, own+"%2F", "%2F"+own, strings.ToUpper(own), own+";x", own+"%20", own+"/x", escapeFirst(own))
	}
	path := target[0] + s.word("", "", "", "watch/", "watch/", "proxy/") + strings.Join(segments, s.word("/", "/", "/", "/", "/", "/", "/", "%2F"))
	query := s.word("", "", "", "", "&watch=true", "&watch=0", "&watch=", "&fieldSelector=metadata.name%3Da", "&watch=1&fieldSelector=metadata.name%3Da",
		s.word("&watch=1;x", "&watch=%zz", "&watch=0&watch=1", "&Watch=1", "&fieldSelector=metadata.name%3Da;x", "&fieldSelector=&fieldSelector=metadata.name%3Da", "&watch=1&limit=x"))
	// A terminal or a proxy changes no object, and refuses a dry run.
	if !connects.MatchString(target[1]) || s.oneIn(4) {
		query += "&dryRun=All"
	}
	next := step{Method: s.word("GET", "GET", "GET", "POST", "POST", "PUT", "PATCH", "DELETE", "HEAD", "OPTIONS", "TRACE", "get"), Path: path + "?timeoutSeconds=1" + query}
	if slices.Contains([]string{"POST", "PUT", "PATCH"}, next.Method) {
		next.Body = object{}
	}
	if strings.Contains(path, "exec") && !s.oneIn(4) {
		next.Path += "&command=ls&stdout=true"
		next = next.with("Connection", "Upgrade").with("Upgrade", "SPDY/3.1")
	}
	next.observe = observeRoute
	return next.by(s.user())
}

func escapeFirst(segment string) string {
	if segment == "" {
		return ""
	}
	return "%" + hex.EncodeToString([]byte{segment[0]}) + segment[1:]
}

// observeRoute keeps what shows how a path was read: the kind of the response, or the attributes that were refused.
func observeRoute(response *http.Response) verdict {
	found := verdict{Code: response.StatusCode}
	// Of a watch, this reads the first event, which has no kind.
	var body object
	_ = json.NewDecoder(response.Body).Decode(&body)
	switch {
	case found.Code == http.StatusForbidden:
		found.Message, _ = body["message"].(string)
	case found.Code < 400:
		found.Result = text(list{body["kind"], at(body, "seen.method"), at(body, "seen.path"), at(body, "seen.query")})
	}
	return found
}
