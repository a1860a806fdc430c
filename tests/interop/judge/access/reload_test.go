package access

// Files that are read again, the audit webhook, and answers that need not be sent in full.

import (
	"compress/gzip"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"
)

// replace changes a file as the kubelet changes a mounted one.
func (s *server) replace(name string, content any) {
	err := os.WriteFile(s.File("next"), []byte(s.hooks.fillIn(text(content))), 0o600)
	if err == nil {
		err = os.Rename(s.File("next"), s.File(name))
	}
	if err != nil {
		s.t.Fatal(err)
	}
}

// awaitSeries waits for a line of the metrics that has all these parts.
func (s *server) awaitSeries(parts ...string) {
	look := get("/metrics").until("found")
	look.observe = func(response *http.Response) verdict {
		for line := range strings.Lines(string(must(io.ReadAll(response.Body)))) {
			matching := 0
			for _, part := range parts {
				matching += min(1, strings.Count(line, part))
			}
			if matching == len(parts) {
				return verdict{Result: "found"}
			}
		}
		return verdict{Result: fmt.Sprint("no ", parts)}
	}
	s.send("metrics", look)
}

func TestAuthorizersAreReloadedUnlessTheFileIsInvalid(t *testing.T) {
	config := func(kinds ...string) object {
		authorizers := repeat(len(kinds), func(index int) any { return object{"type": kinds[index], "name": strings.ToLower(kinds[index])} })
		return object{"apiVersion": "apiserver.config.k8s.io/v1", "kind": "AuthorizationConfiguration", "authorizers": authorizers}
	}
	tokens := tokenFile() + tokenOf("a") + ",a,2\n"
	s := must(newBench(t).start(t, false, tokens, map[string]object{authorizationFlag: config("RBAC", "AlwaysAllow")}))
	read := get(core("default", "secrets")).by("a")
	s.send("open", read.until("200"))
	s.replace(authorizationFlag, config("RBAC"))
	s.send("closed", read.until("403"))
	s.replace(authorizationFlag, config("RBAC", "AlwaysAllow", "Unknown"))
	s.awaitSeries("apiserver_authorization_config_controller_automatic_reloads_total", `status="failure"`)
	if found := s.send("still closed", read).verdict; found.Code != http.StatusForbidden {
		t.Error(found)
	}
}

func TestIssuersAreReloadedUnlessTheFileIsInvalid(t *testing.T) {
	const flag = "authentication-config"
	config := func(audience, expression string) object {
		issuer := object{"url": "$HOOKS/issuers/one", "audiences": list{audience}, "certificateAuthority": "$PEM"}
		jwt := object{"issuer": issuer, "claimMappings": object{"username": object{"expression": expression}}}
		return object{"apiVersion": "apiserver.config.k8s.io/v1", "kind": "AuthenticationConfiguration", "jwt": list{jwt}}
	}
	login := func(audience string) step {
		next := whoAmI()
		next.Signed = &signedToken{"RS256", "r", false, object{"iss": "$HOOKS/issuers/one", "aud": audience, "exp": 600, "sub": "jane"}}
		return next
	}
	s := must(newBench(t).start(t, false, tokenFile(), map[string]object{flag: config("old", "claims.sub")}))
	s.send("old", login("old").until("201"))
	s.replace(flag, config("new", "claims.sub"))
	s.send("new", login("new").until("201"))
	s.send("revoked", login("old").until("401"))
	s.replace(flag, config("old", "claims.("))
	s.awaitSeries("apiserver_authentication_config_controller_automatic_reloads_total", `status="failure"`)
	for audience, code := range map[string]int{"new": http.StatusCreated, "old": http.StatusUnauthorized} {
		if found := s.send("unchanged", login(audience)).verdict; found.Code != code {
			t.Error(audience, found)
		}
	}
}

func TestEncryptionKeysAreReloaded(t *testing.T) {
	config := func(names ...string) object {
		keys := repeat(len(names), func(index int) any {
			return object{"name": names[index], "secret": strings.Repeat(names[index], 43) + "="}
		})
		resources := object{"resources": list{"secrets"}, "providers": list{object{"aescbc": object{"keys": keys}}}}
		return object{"apiVersion": "apiserver.config.k8s.io/v1", "kind": "EncryptionConfiguration", "resources": list{resources}}
	}
	s := must(newBench(t).start(t, false, tokenFile(), map[string]object{encryptionFlag: config("A")}, "--encryption-provider-config-automatic-reload"))
	s.send("old", post(core("default", "secrets"), named("old")).until("201"))
	s.replace(encryptionFlag, config("E", "A"))
	s.awaitSeries("apiserver_encryption_config_controller_automatic_reloads_total", `status="success"`)
	s.send("new", post(core("default", "secrets"), named("new")).until("201"))
	s.expectCodes(map[string]int{core("default", "secrets/old"): 200})
	// Only a secret that the new key has encrypted can be read without the old one.
	s.replace(encryptionFlag, config("E"))
	if err := s.Restart(); err != nil {
		t.Fatal(err)
	}
	for name, code := range map[string]string{"new": "200", "old": "500"} {
		read := get(core("default", "secrets/"+name)).until(code)
		read.MayAbort = true
		s.send(name, read)
	}
}

func TestAuditEventsReachAWebhookThatFailsAtFirst(t *testing.T) {
	names, calls := make(chan string, 100), 0
	receiver := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var events struct {
			Kind  string
			Items []struct{ ObjectRef struct{ Name string } }
		}
		if calls++; calls == 1 || json.NewDecoder(r.Body).Decode(&events) != nil || events.Kind != "EventList" {
			w.WriteHeader(http.StatusInternalServerError)
		}
		for _, event := range events.Items {
			names <- event.ObjectRef.Name
		}
	}))
	defer receiver.Close()
	rule := object{"level": "Metadata", "verbs": list{"create"}, "resources": list{object{"resources": list{"secrets"}}}}
	s := must(newBench(t).start(t, false, tokenFile(), map[string]object{
		auditFlag: {"apiVersion": "audit.k8s.io/v1", "kind": "Policy", "omitStages": list{"RequestReceived"}, "rules": list{rule}},
		"audit-webhook-config-file": {
			"apiVersion": "v1", "kind": "Config", "current-context": "c", "clusters": list{object{"name": "c", "cluster": object{"server": receiver.URL}}},
			"contexts": list{object{"name": "c", "context": object{"cluster": "c"}}},
		},
	}, "--audit-webhook-batch-max-wait=50ms", "--audit-webhook-initial-backoff=50ms"))
	s.send("create", post(core("default", "secrets"), named("audited")).until("201"))
	select {
	case name := <-names:
		if name != "audited" {
			t.Error(name)
		}
	case <-time.After(waitTimeout):
		t.Error("no event has arrived")
	}
}

func TestLargeAnswersAreCompressedAndDocumentsHaveTags(t *testing.T) {
	newBench(t).onBoth(t, nil, func(t *testing.T, s *server) {
		ask := func(path, name, value string) *http.Response {
			header := http.Header{"Authorization": {"Bearer " + tokenOf("")}, "Accept": {"application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList,application/json"}}
			header.Set(name, value)
			return s.roundTrip("GET", path, header)
		}
		for name, size := range map[string]int{"small": 100, "large": 200_000} {
			s.send("create", post(core("default", "configmaps"), named(name, object{"data": object{"a": strings.Repeat("x", size)}})).until("201"))
			for _, encoding := range []string{"gzip", "identity"} {
				response := ask(core("default", "configmaps/"+name), "Accept-Encoding", encoding)
				var body io.Reader = response.Body
				if name == "large" && encoding == "gzip" {
					body = must(gzip.NewReader(body))
				}
				var found struct{ Data struct{ A string } }
				if err := json.NewDecoder(body).Decode(&found); len(found.Data.A) != size {
					t.Errorf("%s, %s: %v", name, encoding, err)
				}
			}
		}
		for _, path := range []string{"/apis", "/openapi/v2", "/openapi/v3/api/v1"} {
			tag := ask(path, "If-None-Match", `"other"`).Header.Get("ETag")
			// kubectl's cache takes over the headers of this response.
			if again := ask(path, "If-None-Match", tag); tag == "" || again.StatusCode != http.StatusNotModified || again.Header["Content-Type"] != nil {
				t.Errorf("%s with its tag %q: %s, %v", path, tag, again.Status, again.Header)
			}
			if path == "/apis" {
				s.send("setup", columnFamily(0, 1).scenarios[0].phases[0][0])
				s.send("changed", get(path).with("Accept", "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList").with("If-None-Match", tag).until("200"))
			}
		}
	})
}
