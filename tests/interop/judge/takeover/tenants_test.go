package takeover

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"mainstay.dev/tests/interop/judge/servers"
	"mainstay.dev/tests/interop/judge/tree"
)

func TestAFullNamespaceLeavesRoomForOthers(t *testing.T) {
	s := newStore(t)
	t.Setenv("MAINSTAY_MEMORY_LIMIT_MIB", "128")
	a := start(t, s.URL, ours("--watch-cache-sizes=configmaps#0"), nil)
	large := func(i int) string {
		return fmt.Sprintf(`{"metadata": {"name": "m%d"}, "data": {"a": "%s"}}`, i, strings.Repeat("x", 1_000_000))
	}
	count := 0
	for count < 50 && a.code("POST", configMaps, large(count)) == 201 {
		count++
	}
	if text := a.want(403, "POST", configMaps, large(count)); count < 30 || !strings.Contains(text, "short of memory") {
		t.Fatalf("after %d objects: %s", count, text)
	}
	a.want(201, "POST", namespaces+"/kube-public/configmaps", large(0))
	// The reply would be empty, but the objects would have to be read.
	a.want(413, "GET", configMaps+"?labelSelector=none", "")
	a.want(413, "GET", configMaps+"?watch=true", "")
	a.want(200, "GET", configMaps+"?limit=1", "")
	for i := range 5 {
		a.want(200, "MERGE", fmt.Sprint(configMaps, "/m", i), `{"data": null}`)
	}
	eventually(t, "room", func() bool { return a.code("POST", configMaps, large(count)) == 201 })
}

const guard = `# Nothing may be called forbidden.
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: guard.static.k8s.io}
spec:
  matchConstraints: {resourceRules: [{operations: [CREATE], apiGroups: ["*"], apiVersions: ["*"], resources: [configmaps, validatingadmissionpolicybindings]}]}
  validations: [{expression: "object.metadata.name != 'forbidden'", reason: Forbidden}]
---
apiVersion: v1
kind: List
items:
- apiVersion: admissionregistration.k8s.io/v1
  kind: ValidatingAdmissionPolicyBinding
  metadata: {name: bound.static.k8s.io}
  spec: {policyName: guard.static.k8s.io, validationActions: [Deny]}
`

func TestAdmissionManifests(t *testing.T) {
	t.Parallel()
	s, policies, hooks := newStore(t), t.TempDir(), t.TempDir()
	write := func(directory, text string) {
		must(0, os.WriteFile(filepath.Join(directory, "new"), []byte(text), 0o600))
		must(0, os.Rename(filepath.Join(directory, "new"), filepath.Join(directory, "a.yaml")))
	}
	server, authority := mock(t, func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, verdict(tree.Literal(string(must(io.ReadAll(r.Body)))), false))
	})
	write(hooks, webhook("a.static.k8s.io", server.URL, authority, 30))
	files := map[string]string{"admission": fmt.Sprintf(`{apiVersion: apiserver.config.k8s.io/v1, kind: AdmissionConfiguration, plugins: [
 {name: ValidatingAdmissionPolicy, configuration: {staticManifestsDir: %q}}, {name: ValidatingAdmissionWebhook, configuration: {staticManifestsDir: %q}}]}`, policies, hooks)}
	command := []string{mainstay(), "apiserver", "--admission-control-config-file=admission"}
	for _, wrong := range [][3]string{
		{"bound.static.k8s.io", "bound", "must end with"},
		{"policyName: guard", "policyName: other", "has no policy"},
		{"validations:", "validatoins:", "unknown field"},
		{"name != ", "name !! ", "compilation failed"},
		{"  validations:", "  paramKind: {apiVersion: v1, kind: ConfigMap}\n  validations:", "cannot have parameters"},
		{"kind: Validating", "kind: Mutating", "this directory is for"},
	} {
		write(policies, strings.Replace(guard, wrong[0], wrong[1], 1))
		if _, err := servers.StartWith(append(command, "--etcd-servers="+s.URL), files); err == nil || !strings.Contains(err.Error(), wrong[2]) {
			t.Errorf("%q: %v", wrong[1], err)
		}
	}
	write(policies, guard)
	a := start(t, s.URL, command, files)
	a.want(201, "POST", configMaps, named("allowed"))
	a.want(400, "POST", configMaps, hooked("hooked", "a.static.k8s.io"))
	a.want(403, "POST", admission+"/validatingadmissionpolicybindings", `{"metadata": {"name": "forbidden"}, "spec": {"policyName": "a", "validationActions": ["Deny"]}}`)
	write(policies, "{")
	eventually(t, "the refusal", func() bool { return strings.Contains(a.Log(), "the old one stays in force") })
	a.want(403, "POST", configMaps, named("forbidden"))
	write(policies, strings.ReplaceAll(guard, "'forbidden'", "'other'"))
	eventually(t, "the new policy", func() bool { return a.code("POST", configMaps, named("forbidden")) == 201 })
	a.want(403, "POST", configMaps, named("other"))
}
