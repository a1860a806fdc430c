package access

// Which webhooks are called, what they receive, and the effects of their answers. The webhooks are served by this
// process on loopback.

import (
	"context"
	"crypto/tls"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
)

func webhookFamily(seed uint64, size int) family {
	return family{
		name: "webhooks", barrier: webhookBarrier,
		teardown: []step{remove(admissionPath + "mutatingwebhookconfigurations"), remove(admissionPath + "validatingwebhookconfigurations")},
		scenarios: scenarios(seed, "webhooks", size, func(d dice, name string) [][]step {
			s := admissionScenarioOf(d, name)
			failures := []string{"deny", "deny-422", "deny-silently", "break", "wrong-uid", "no-response", "garbage"}
			mutating := repeat(d.IntN(4), func(index int) any {
				hook := s.webhook(fmt.Sprint("m", index), d.word("allow", "label", "label", "count", "count", "container", "bad-patch", d.word(failures...)))
				d.maybe(2, hook, "reinvocationPolicy", "IfNeeded")
				return hook
			})
			// Validating webhooks are called concurrently. If two of them failed, the reported error would be random.
			validating := list{s.webhook("v0", "allow"), s.webhook("v1", d.word("allow", "allow", "label", d.word(failures...), d.word(failures...)))}
			return [][]step{s.objects(), {
				post(admissionPath+"mutatingwebhookconfigurations", named(name, object{"webhooks": mutating})),
				post(admissionPath+"validatingwebhookconfigurations", named(name, object{"webhooks": validating})),
			}, steps(20, s.write)}
		}),
	}
}

func webhook(name, behaviour string) object {
	return object{
		"name": name + ".example.com", "sideEffects": "None", "admissionReviewVersions": list{"v1"},
		"clientConfig": object{"url": "$HOOKS/" + name + "/" + behaviour, "caBundle": "$AUTHORITY"},
	}
}

func (s admissionScenario) webhook(name, behaviour string) object {
	rules := s.rules("CREATE", "UPDATE", "DELETE", "CONNECT")
	hook := merged(webhook(name, behaviour), s.selectors(rules), object{"rules": rules})
	s.maybe(3, hook, "failurePolicy", "Ignore")
	s.maybe(6, hook, "admissionReviewVersions", list{"v1beta1"}, list{"v9", "v1"})
	s.conditions(hook)
	return hook
}

func webhookBarrier(phase int) []step {
	var all []step
	for _, kind := range []string{"mutating", "validating"} {
		name := fmt.Sprint(kind, phase)
		rules, selector, probe := barrierRule(name)
		hook := merged(webhook(name, "deny"), object{"rules": rules, "objectSelector": selector})
		all = append(all, post(admissionPath+kind+"webhookconfigurations", named(name, object{"webhooks": list{hook}})), probe.until("denied"))
	}
	return all
}

type hookServer struct {
	*httptest.Server
	outage *outage
	// How many connections were accepted.
	connections *atomic.Int32
}

func startHooks() hookServer {
	routes := http.NewServeMux()
	routes.HandleFunc("/", answerReview)
	routes.HandleFunc("/convert", answerConversion)
	serveBackends(routes)
	serveIssuers(routes)
	serveReviewers(routes)
	failing := &outage{}
	server := httptest.NewUnstartedServer(failing.before(routes))
	server.TLS = &tls.Config{ClientAuth: tls.RequestClientCert}
	server.TLS.GetCertificate = func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
		if own := certificates()["server"]; own.Leaf.VerifyHostname(hello.ServerName) == nil {
			return &own, nil
		}
		return nil, nil
	}
	connections := &atomic.Int32{}
	server.Config.ConnContext = func(ctx context.Context, _ net.Conn) context.Context { connections.Add(1); return ctx }
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	return hookServer{server, failing, connections}
}

// fillIn replaces the placeholders for what differs between runs.
func (h hookServer) fillIn(body string) string {
	if !strings.Contains(body, "$") {
		return body
	}
	authority := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: h.Certificate().Raw})
	return strings.NewReplacer("$HOOKS", h.URL, "$AUTHORITY", base64.StdEncoding.EncodeToString(authority), `"$PEM"`, text(string(authority)),
		`"$PORT"`, h.URL[strings.LastIndex(h.URL, ":")+1:]).Replace(body)
}

// The parts of a review that a webhook reports in its warning.
var reported = []string{
	"operation", "kind.version", "kind.kind", "resource.group", "resource.version", "subResource", "requestKind.version", "requestResource.group", "name", "namespace",
	"userInfo.username", "dryRun", "options.kind", "options.fieldManager", "options.fieldValidation", "object.apiVersion", "object.kind", "object.metadata.labels.tier", "oldObject.apiVersion",
}

// answerReview behaves as the path says: `/NAME/BEHAVIOUR`.
func answerReview(w http.ResponseWriter, r *http.Request) {
	var review object
	if err := json.NewDecoder(r.Body).Decode(&review); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	name, behaviour, _ := strings.Cut(r.URL.Path[1:], "/")
	request, seen := review["request"], name
	for _, field := range reported {
		seen += " " + strings.TrimPrefix(fmt.Sprint(at(request, field)), "<nil>")
	}
	response := object{"uid": at(request, "uid"), "allowed": !strings.HasPrefix(behaviour, "deny"), "warnings": list{seen}, "auditAnnotations": object{"seen": "yes"}}
	change := func(path string, value any) {
		response["patchType"], response["patch"] = "JSONPatch", []byte(text(list{object{"op": "add", "path": path, "value": value}}))
	}
	// Options and bodies of subresources have no labels.
	labels, hasLabels := at(request, "object.metadata.labels").(object)
	switch w.Header().Set("Content-Type", "application/json"); behaviour {
	case "deny":
		response["status"] = object{"message": "not today"}
	case "deny-422":
		response["status"] = object{"code": 422, "reason": "Own"}
	case "break":
		w.WriteHeader(http.StatusInternalServerError)
		return
	case "garbage":
		fmt.Fprint(w, "[")
		return
	case "wrong-uid":
		response["uid"] = "other"
	case "no-response":
		response = nil
	case "label":
		if hasLabels || at(request, "operation") == "DELETE" {
			change("/metadata/labels/tier", "b")
		}
	case "count":
		if calls, _ := labels[name].(string); hasLabels {
			change("/metadata/labels/"+name, calls+"x")
		}
	case "container":
		if containers, _ := at(request, "object.spec.containers").(list); len(containers) == 1 && at(request, "operation") == "CREATE" {
			change("/spec/containers/-", container("added"))
		}
	case "bad-patch":
		change("/no/such/field", 1)
	}
	fmt.Fprint(w, text(object{"apiVersion": review["apiVersion"], "kind": review["kind"], "response": response}))
}
