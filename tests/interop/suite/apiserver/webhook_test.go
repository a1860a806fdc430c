package apiserver

import (
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"k8s.io/client-go/discovery"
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

func isDenial(err error) bool {
	return err != nil && strings.Contains(err.Error(), "denied the request")
}

// underWebhook sends new config maps through a webhook that refuses the name "refused-probe". The result creates one.
func underWebhook(a *api, webhook http.Handler, failurePolicy string, timeoutSeconds int) func(name string) error {
	t := a.t
	t.Helper()
	server := httptest.NewTLSServer(webhook)
	t.Cleanup(server.Close)
	authority, err := json.Marshal(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}))
	if err != nil {
		t.Fatal(err)
	}
	a.apply("/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations", "counting", fmt.Sprintf(`{
		"apiVersion": "admissionregistration.k8s.io/v1", "kind": "ValidatingWebhookConfiguration",
		"webhooks": [{"name": "counting.example.org", "clientConfig": {"url": %q, "caBundle": %s}, "failurePolicy": %q,
			"timeoutSeconds": %d, "sideEffects": "None", "admissionReviewVersions": ["v1"],
			"rules": [{"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["configmaps"]}]}]}`,
		server.URL, authority, failurePolicy, timeoutSeconds))

	client := discovery.NewDiscoveryClientForConfigOrDie(a.config()).RESTClient()
	create := func(name string) error {
		request := client.Post().AbsPath("/api/v1/namespaces/default/configmaps").SetHeader("Content-Type", "application/json")
		text, err := request.Body(fmt.Appendf(nil, `{"metadata":{"name":%q}}`, name)).DoRaw(t.Context())
		if err != nil {
			return fmt.Errorf("%w: %s", err, text)
		}
		return nil
	}
	// Admission comes before the check that the name is free, so an admitted probe does not hide the next one.
	eventually(t, "the webhook is in effect", func() error {
		if err := create("refused-probe"); !isDenial(err) {
			return fmt.Errorf("the probe is not denied: %v", err)
		}
		return nil
	})
	return create
}

// TestHangingWebhook checks that a write which waits for a webhook on a network thread holds up no other write, and is
// refused after the webhook's timeout.
func TestHangingWebhook(t *testing.T) {
	counting := &countingWebhook{calls: map[string]int{}}
	var hangs atomic.Bool
	hanging := make(chan struct{})
	create := underWebhook(startAlone(t), http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		if !hangs.Swap(false) {
			counting.ServeHTTP(w, request)
			return
		}
		// The server notices a closed connection only after the body is read.
		_, _ = io.Copy(io.Discard, request.Body)
		close(hanging)
		<-request.Context().Done()
	}), "Fail", 5)

	hangs.Store(true)
	ended := make(chan error, 1)
	go func() { ended <- create("hanging") }()
	select {
	case <-hanging:
	case err := <-ended:
		t.Fatalf("the webhook was not called: %v", err)
	}
	if err := create("other"); err != nil || len(ended) > 0 {
		t.Errorf("the other write has failed, or has waited for the first: %v", err)
	}
	if err := <-ended; err == nil || !strings.Contains(err.Error(), "failed calling webhook") {
		t.Errorf("the write is not refused for its webhook: %v", err)
	}
	if err := create("hanging"); err != nil {
		t.Errorf("the refused write has left something behind: %v", err)
	}
}

// TestSmallWritesUnderWebhook checks that a write which begins on a network thread and moves to a worker gets the webhook's
// verdict. Failures of this webhook are ignored, so an answer that is not read would admit the object.
func TestSmallWritesUnderWebhook(t *testing.T) {
	webhook := &countingWebhook{calls: map[string]int{}}
	create := underWebhook(startAlone(t), webhook, "Ignore", 30)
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
		if err := create(write.name); isDenial(err) != strings.Contains(write.name, "refused") || (err != nil && !isDenial(err)) {
			t.Errorf("%s: %v", write.name, err)
		}
		if calls := webhook.callsFor(write.name); calls != write.calls {
			t.Errorf("%s: %d calls instead of %d", write.name, calls, write.calls)
		}
	}
}
