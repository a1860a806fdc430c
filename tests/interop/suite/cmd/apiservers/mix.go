package main

import (
	"context"
	"encoding/json"
	"encoding/pem"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"time"
)

var mix = flag.Int("mix", 0, "measure a mix of requests: how many of each kind")

const (
	// mixClients is the number of clients of the mix. Each has its own connection.
	mixClients = 8

	leasesPath      = "/apis/coordination.k8s.io/v1/namespaces/default/leases"
	deploymentsPath = "/apis/apps/v1/namespaces/default/deployments"
	admissionPath   = "/apis/admissionregistration.k8s.io/v1/"
	rbacPath        = "/apis/rbac.authorization.k8s.io/v1/"

	wholeMix    = "CPU for a request of the mix, µs"
	admittedMix = "the same with a validating webhook and a policy, µs"
)

// step is one kind of request of the mix. In path and body, NAME stands for the object's name.
type step struct{ name, method, path, contentType, body string }

const podSpec = `{"containers":[
{"name":"web","image":"registry.example/web:1.0","ports":[{"name":"http","containerPort":8080}],
"env":[{"name":"PORT","value":"8080"},{"name":"SELF","value":"NAME"}],
"resources":{"requests":{"cpu":"100m","memory":"128Mi"},"limits":{"memory":"128Mi"}},
"readinessProbe":{"httpGet":{"path":"/ready","port":"http"}}},
{"name":"logs","image":"registry.example/logs:2.3","args":["--follow"],
"resources":{"requests":{"cpu":"10m","memory":"32Mi"}}}]}`

var steps = []step{
	{"create a pod", "POST", podsPath, inJSON,
		`{"apiVersion":"v1","kind":"Pod","metadata":{"name":"NAME","labels":{"app":"web"}},"spec":` + podSpec + `}`},
	{"patch its status", "PATCH", podsPath + "/NAME/status", "application/strategic-merge-patch+json",
		`{"status":{"phase":"Running","podIP":"10.1.0.1","conditions":[{"type":"Ready","status":"True"}]}}`},
	{"get it", "GET", podsPath + "/NAME", inJSON, ""},
	{"create a lease", "POST", leasesPath, inJSON,
		`{"apiVersion":"coordination.k8s.io/v1","kind":"Lease","metadata":{"name":"NAME"},
"spec":{"holderIdentity":"NAME","leaseDurationSeconds":40,"renewTime":"2026-01-01T00:00:00.000000Z"}}`},
	{"patch the lease", "PATCH", leasesPath + "/NAME", "application/merge-patch+json",
		`{"spec":{"renewTime":"2026-01-01T00:00:10.000000Z"}}`},
	{"apply a Deployment", "PATCH", deploymentsPath + "/NAME?fieldManager=mix", "application/apply-patch+yaml",
		`{"apiVersion":"apps/v1","kind":"Deployment","metadata":{"name":"NAME","labels":{"app":"web"}},
"spec":{"replicas":2,"selector":{"matchLabels":{"app":"web"}},"template":{"metadata":{"labels":{"app":"web"}},"spec":` + podSpec + `}}}`},
}

func mixRows() []row {
	rows := []row{{name: wholeMix}}
	for _, step := range steps {
		rows = append(rows, row{name: "… " + step.name})
	}
	return append(rows, row{name: admittedMix})
}

// measureMix measures the CPU time of API server and store for the requests of a user under RBAC.
func measureMix(system system, dir string) (figures, error) {
	system.access = usualAccess
	r, err := system.start(dir)
	if err != nil {
		return nil, err
	}
	defer r.stop()
	admin := &http.Client{Transport: transport()}
	if err := r.grantMix(admin); err != nil {
		return nil, err
	}
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	for _, path := range []string{podsPath, leasesPath, deploymentsPath} {
		events, err := r.ask(ctx, admin, "GET", path+"?watch=true&timeoutSeconds=3600", inJSON, inJSON, nil)
		if err != nil {
			return nil, err
		}
		go func() { _, _ = done(events, nil) }()
	}
	// The servers defer some work of their start, which is not part of a request.
	time.Sleep(2 * time.Second)
	took, err := r.sendMix("plain")
	if err != nil {
		return nil, err
	}

	var reviews atomic.Int64
	webhook := startWebhook(&reviews)
	defer webhook.Close()
	if err := r.addAdmission(admin, webhook); err != nil {
		return nil, err
	}
	admitted, err := r.sendMix("admitted")
	if err != nil {
		return nil, err
	}
	if writes := int64(*mix * (len(steps) - 1)); reviews.Load() < writes {
		return nil, fmt.Errorf("the webhook has seen %d of %d writes", reviews.Load(), writes)
	}
	took[admittedMix] = admitted[wholeMix]
	return took, nil
}

func (r *running) post(client *http.Client, path, object string) error {
	_, err := done(r.ask(context.Background(), client, "POST", path, inJSON, inJSON, []byte(object)))
	return err
}

func (r *running) grantMix(admin *http.Client) error {
	return errors.Join(
		r.post(admin, rbacPath+"clusterroles", `{"metadata":{"name":"mix"},"rules":[{"apiGroups":["","apps","coordination.k8s.io"],
			"resources":["pods","pods/status","leases","deployments"],"verbs":["create","get","patch"]}]}`),
		r.post(admin, rbacPath+"namespaces/default/rolebindings", `{"metadata":{"name":"mix"},
			"roleRef":{"kind":"ClusterRole","name":"mix"},"subjects":[{"kind":"User","name":"developer"}]}`))
}

// sendMix sends the kinds of requests one after the other, so that each has its own figure.
func (r *running) sendMix(prefix string) (figures, error) {
	var clients []*http.Client
	for range mixClients {
		client := &http.Client{Transport: asUser{transport()}}
		defer client.CloseIdleConnections()
		clients = append(clients, client)
	}
	took := figures{}
	for _, step := range steps {
		before := r.processor()
		var next atomic.Int64
		failed := make(chan error, len(clients))
		for _, client := range clients {
			go func() {
				var err error
				for n := next.Add(1); n <= int64(*mix) && err == nil; n = next.Add(1) {
					named := strings.NewReplacer("NAME", fmt.Sprint(prefix, "-", n), "\n", "")
					body := []byte(named.Replace(step.body))
					_, err = done(r.ask(context.Background(), client, step.method, named.Replace(step.path), inJSON, step.contentType, body))
				}
				failed <- err
			}()
		}
		var all error
		for range clients {
			all = errors.Join(all, <-failed)
		}
		if all != nil {
			return nil, all
		}
		each := 1000 * milliseconds(r.processor()-before) / float64(*mix)
		took["… "+step.name] = each
		took[wholeMix] += each / float64(len(steps))
	}
	return took, nil
}

// asUser sends requests as a user who is no administrator.
type asUser struct{ *http.Transport }

func (u asUser) RoundTrip(request *http.Request) (*http.Response, error) {
	request.Header.Set("Authorization", "Bearer "+developerToken)
	return u.Transport.RoundTrip(request)
}

// startWebhook starts a validating webhook that allows everything, and counts its reviews.
func startWebhook(reviews *atomic.Int64) *httptest.Server {
	return httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		var review struct{ Request struct{ UID string } }
		if err := json.NewDecoder(request.Body).Decode(&review); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		_, _ = io.Copy(io.Discard, request.Body)
		reviews.Add(1)
		w.Header().Set("Content-Type", inJSON)
		fmt.Fprintf(w, `{"apiVersion":"admission.k8s.io/v1","kind":"AdmissionReview","response":{"uid":%q,"allowed":true}}`, review.Request.UID)
	}))
}

// addAdmission sends all writes of the mix through a webhook and a policy, and waits until the policy refuses an object.
func (r *running) addAdmission(admin *http.Client, webhook *httptest.Server) error {
	const rules = `[{"apiGroups":["*"],"apiVersions":["*"],"operations":["CREATE","UPDATE"],"resources":["pods","pods/status","leases","deployments"]}]`
	authority, err := json.Marshal(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: webhook.Certificate().Raw}))
	err = errors.Join(err,
		r.post(admin, admissionPath+"validatingwebhookconfigurations", fmt.Sprintf(`{"metadata":{"name":"mix"},"webhooks":[{"name":"mix.example.org",
			"clientConfig":{"url":%q,"caBundle":%s},"rules":%s,"sideEffects":"None","admissionReviewVersions":["v1"]}]}`, webhook.URL, authority, rules)),
		r.post(admin, admissionPath+"validatingadmissionpolicies", `{"metadata":{"name":"mix"},"spec":{"matchConstraints":{"resourceRules":`+rules+`},
			"validations":[{"expression":"!object.metadata.name.startsWith('forbidden')"}]}}`),
		r.post(admin, admissionPath+"validatingadmissionpolicybindings", `{"metadata":{"name":"mix"},"spec":{"policyName":"mix","validationActions":["Deny"]}}`))
	if err != nil {
		return err
	}
	for range 300 {
		err := r.post(admin, leasesPath+"?dryRun=All", `{"metadata":{"name":"forbidden"}}`)
		if err != nil && strings.Contains(err.Error(), "ValidatingAdmissionPolicy") {
			return nil
		}
		time.Sleep(100 * time.Millisecond)
	}
	return errors.New("the policy refuses nothing")
}
