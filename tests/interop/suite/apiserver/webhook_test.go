package apiserver

import (
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"k8s.io/client-go/discovery"

	"mainstay.dev/tests/interop/suite/harness"
)

// countingWebhook refuses objects whose name contains "refused", and pads its answer if the name contains "long".
type countingWebhook struct {
	lock  sync.Mutex
	calls map[string]int
}

func (h *countingWebhook) ServeHTTP(w http.ResponseWriter, request *http.Request) {
	var review struct{ Request struct{ UID, Name string } }
	if err := json.NewDecoder(request.Body).Decode(&review); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	name := review.Request.Name
	h.lock.Lock()
	h.calls[name]++
	h.lock.Unlock()
	fmt.Fprintf(w, `{"apiVersion":"admission.k8s.io/v1","kind":"AdmissionReview","response":{"uid":%q,"allowed":%t}}`,
		review.Request.UID, !strings.Contains(name, "refused"))
	if strings.Contains(name, "long") {
		fmt.Fprint(w, strings.Repeat(" ", 100<<10))
	}
}

func (h *countingWebhook) callsFor(name string) int {
	h.lock.Lock()
	defer h.lock.Unlock()
	return h.calls[name]
}

// TestSmallWritesUnderWebhook checks that a write which begins on a network thread and moves to a worker gets the webhook's
// verdict. Failures of this webhook are ignored, so an answer that is not read would admit the object.
func TestSmallWritesUnderWebhook(t *testing.T) {
	target := harness.MustTarget(t)
	if !target.IsMainstay() {
		t.Skip("skipped: the target is no mainstay")
	}
	a := startWith(t, target, nil)
	webhook := &countingWebhook{calls: map[string]int{}}
	server := httptest.NewTLSServer(webhook)
	defer server.Close()
	authority, err := json.Marshal(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}))
	if err != nil {
		t.Fatal(err)
	}
	a.apply("/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations", "counting", fmt.Sprintf(`{
		"apiVersion": "admissionregistration.k8s.io/v1", "kind": "ValidatingWebhookConfiguration",
		"webhooks": [{"name": "counting.example.org", "clientConfig": {"url": %q, "caBundle": %s}, "failurePolicy": "Ignore",
			"timeoutSeconds": 30, "sideEffects": "None", "admissionReviewVersions": ["v1"],
			"rules": [{"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["configmaps"]}]}]}`, server.URL, authority))

	client := discovery.NewDiscoveryClientForConfigOrDie(a.config()).RESTClient()
	isRefused := func(name, dryRun string) bool {
		request := client.Post().AbsPath("/api/v1/namespaces/default/configmaps").SetHeader("Content-Type", "application/json")
		if dryRun != "" {
			request.Param("dryRun", dryRun)
		}
		text, err := request.Body(fmt.Appendf(nil, `{"metadata":{"name":%q}}`, name)).DoRaw(t.Context())
		if err != nil && !strings.Contains(string(text), "denied the request") {
			t.Fatalf("%s: %v: %s", name, err, text)
		}
		return err != nil
	}
	eventually(t, "the webhook is in effect", func() error {
		if !isRefused("refused-probe", "All") {
			return errors.New("the probe is admitted")
		}
		return nil
	})
	for _, write := range []struct {
		name  string
		calls int
	}{
		{"short", 1},
		{"short-refused", 1},
		// The network thread does not read this answer. Later writes begin with a worker's call.
		{"long-refused", 2},
		{"long-refused-again", 1},
		{"long", 1},
	} {
		if refused := isRefused(write.name, ""); refused != strings.Contains(write.name, "refused") {
			t.Errorf("%s: refused is %t", write.name, refused)
		}
		if calls := webhook.callsFor(write.name); calls != write.calls {
			t.Errorf("%s: %d calls instead of %d", write.name, calls, write.calls)
		}
	}
}
