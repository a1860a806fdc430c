package takeover

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"mainstay.dev/tests/interop/judge/tree"
)

// The ways in which the outside answers. `later` is one 503 with Retry-After, and `denies` is HTTP's 403.
var modes = []string{"works", "slow", "later", "503", "breaks", "denies", "silent", "refuses"}

// For each caller and mode: the code that the client gets, and how often the outside gets the request. `endpoints` is an
// admission webhook behind a service with two endpoints, which the aggregated API shares. A conversion goes there and back.
var outsideTable = map[string]string{
	"admission":     "201/1 201/1 201/2 500/1 500/1 500/1 500/1 500/0",
	"endpoints":     "201/1 201/1 201/2 500/1 500/1 500/1 500/1 500/0",
	"aggregated":    "200/1 200/1 503/1 503/1 503/1 403/1 504/1 503/0",
	"conversion":    "201/2 201/2 201/3 500/1 500/1 500/1 500/1 500/0",
	"token":         "200/1 200/1 200/2 401/1 401/5 401/1 401/1 401/0",
	"authorization": "404/1 404/1 404/2 500/1 500/5 500/1 500/1 500/0",
	"audit":         "404/1 404/1 404/2 404/5 404/5 404/5 404/1 404/0",
}

// outside takes its behaviour from the name of the case, which each request contains.
type outside struct {
	t     *testing.T
	mutex sync.Mutex
	calls map[string]int
}

var caseName = regexp.MustCompile(`case-[a-z]+-([a-z0-9]+)`)

func (o *outside) count(name string, more int) int {
	o.mutex.Lock()
	defer o.mutex.Unlock()
	o.calls[name] += more
	return o.calls[name]
}

// misbehaves acts as the case in a text says, and returns whether it has answered.
func (o *outside) misbehaves(w http.ResponseWriter, r *http.Request, text string) bool {
	if found := caseName.FindStringSubmatch(text); found != nil {
		switch calls, mode := o.count(found[0], 1), found[1]; {
		case mode == "slow":
			time.Sleep(300 * time.Millisecond)
		case mode == "later" && calls == 1:
			w.Header().Set("Retry-After", "1")
			fallthrough
		case mode == "503":
			w.WriteHeader(503)
			return true
		case mode == "denies":
			w.WriteHeader(403)
			return true
		case mode == "silent":
			<-r.Context().Done()
			fallthrough
		case mode == "breaks":
			panic(http.ErrAbortHandler)
		}
	}
	return false
}

func (o *outside) serve(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	if r.UserAgent() == "" && r.Method == "POST" {
		o.t.Errorf("%s has no User-Agent", r.URL)
	}
	if o.misbehaves(w, r, string(body)) {
		return
	}
	review := tree.Map{}
	_ = tree.Decode(body, &review)
	objects := tree.List(review, "request", "objects")
	for _, object := range objects {
		object.(tree.Map)["apiVersion"] = tree.At(review, "request", "desiredAPIVersion")
	}
	// One answer has the fields of all kinds of reviews.
	review["status"] = tree.Map{"allowed": true, "authenticated": true, "user": tree.Map{"username": "ann"}}
	review["response"] = tree.Map{"uid": tree.At(review, "request", "uid"), "allowed": tree.String(review, "request", "name") != "probe",
		"convertedObjects": objects, "result": tree.Map{"status": "Success"}}
	w.Header().Set("Content-Type", "application/json")
	fmt.Fprint(w, tree.Text(review))
}

func TestOutside(t *testing.T) {
	t.Parallel()
	onBoth(t, func(t *testing.T, command []string) {
		o, s := &outside{t: t, calls: map[string]int{}}, newStore(t)
		server, authority := mock(t, o.serve)
		twin, _ := mock(t, o.serve)
		a := start(t, s.URL, append(command, "--authorization-mode=RBAC,Webhook", "--authorization-webhook-config-file=hook", "--enable-aggregator-routing",
			"--authentication-token-webhook-config-file=hook", "--audit-webhook-config-file=hook", "--audit-policy-file=policy",
			"--audit-webhook-batch-max-size=1", "--audit-webhook-initial-backoff=500ms"), map[string]string{"hook": kubeconfig(server.URL, ""),
			"policy": `{"apiVersion": "audit.k8s.io/v1", "kind": "Policy", "omitStages": ["RequestReceived"], "rules": [{"level": "Metadata", "namespaces": ["audited"]}]}`})
		a.serviceAt(s, "hook", server, twin)
		behindService := strings.Replace(webhook("endpoints", "", authority, 15), `"url":""`, `"service":{"namespace":"default","name":"hook"}`, 1)
		for name, hook := range map[string]string{"admission": webhook("admission", server.URL, authority, 15), "endpoints": behindService} {
			a.want(201, "POST", admission+"/validatingwebhookconfigurations", hook)
			eventually(t, name, func() bool { return a.code("POST", configMaps+"?dryRun=All", hooked("probe", name)) == 400 })
			// Leaves kept connections, on which a careless client would try again.
			inParallel(8, func(int) { a.send("POST", configMaps+"?dryRun=All", hooked("case-warm-slow", name)) })
		}
		a.want(201, "POST", "/apis/apiregistration.k8s.io/v1/apiservices", strings.ReplaceAll(failingAPI, "down", "hook"))
		eventually(t, "the aggregated API", func() bool { return a.code("GET", "/apis/hook.example.com/v1/any", "") == 200 })
		a.define(tree.Text(tree.Map{"strategy": "Webhook", "webhook": tree.Map{"conversionReviewVersions": []string{"v1"},
			"clientConfig": tree.Map{"url": server.URL, "caBundle": authority}}}))
		ann := api{a.Server, t, "of-ann"}
		ann.want(200, "GET", "/api", "")
		ask := func(caller, name string) int {
			switch caller {
			case "admission", "endpoints":
				return a.code("POST", configMaps, hooked(name, caller))
			case "aggregated":
				return a.code("POST", "/apis/hook.example.com/v1/any?timeout=10s", named(name))
			case "conversion":
				// A dry run stores nothing that a cache would convert later.
				return a.code("POST", "/apis/example.com/v1beta1/things?dryRun=All", strings.Replace(thing(name, 1), "/v1", "/v1beta1", 1))
			case "token":
				return api{a.Server, t, name}.code("GET", "/api", "")
			case "authorization":
				return ann.code("GET", configMaps+"/"+name, "")
			}
			return a.code("GET", namespaces+"/audited/configmaps/"+name, "")
		}
		callers := tree.Keys(outsideTable)
		try := func(i int) {
			caller, column := callers[i%len(callers)], i/len(callers)
			// Most callers wait for half a minute.
			if modes[column] == "silent" && os.Getenv("KUBE_RELEASES") == "" {
				return
			}
			name, wanted := "case-"+caller+"-"+modes[column], strings.Fields(outsideTable[caller])[column]
			// The one difference: kube-apiserver repeats these reviews only after a reset. They have no effect, and without HTTP/2
			// we cannot tell a break from a kept connection that was just being closed.
			if command[0] != mainstay() && modes[column] == "breaks" && caller != "audit" {
				wanted = strings.Replace(wanted, "/5", "/1", 1)
			}
			code := ask(caller, name)
			got := func() string { return fmt.Sprint(code, "/", o.count(name, 0)) }
			for end := time.Now().Add(time.Minute); caller == "audit" && got() < wanted && time.Now().Before(end); {
				time.Sleep(50 * time.Millisecond)
			}
			if got() != wanted {
				t.Errorf("%s: %s instead of %s", name, got(), wanted)
			}
		}
		lastColumn := (len(modes) - 1) * len(callers)
		inParallel(lastColumn, try)
		server.Config.Close()
		twin.Config.Close()
		inParallel(len(callers), func(i int) { try(lastColumn + i) })
		ask("audit", "case-outage-works")
		mockAt(t, server.Listener.Addr().String(), o.serve)
		eventually(t, "the event from the outage", func() bool { return o.count("case-outage-works", 0) > 0 })
	})
}
