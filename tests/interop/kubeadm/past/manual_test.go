package past

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

// TestUndoCommandsOfTheManual makes five mistakes, and takes each back with its command from docs/undo.md.
func TestUndoCommandsOfTheManual(t *testing.T) {
	c := startStore(t)
	c.startAPI("kube-apiserver")
	c.define("example.com")
	c.start("kube-controller-manager", "--kubeconfig=config", "--leader-elect=false", "--secure-port=0",
		"--controllers=garbage-collector-controller,namespace-controller,serviceaccount-controller,deployment-controller")
	const file = "--encryption-provider-config=encryption.yaml"
	manual := string(must(os.ReadFile("../../../../docs/undo.md")))
	undo := func(command string, more ...string) string {
		t.Helper()
		if !strings.Contains(manual, "mainstay "+command+" ") {
			t.Errorf("the manual lacks %q", command)
		}
		done := c.run("mainstay", append(append(strings.Fields(command), more...), "--yes", file)...)
		if t.Log(command, "\n", done.stderr, done.stdout); done.err != nil {
			t.Fatal(done.err)
		}
		return done.stderr
	}
	// removes makes a mistake that deletes some objects. Its result requires the same objects after an undo.
	removes := func(mistake func(), paths ...string) (returnsBy func(command string)) {
		t.Helper()
		uids := func() (all []any) {
			for _, path := range paths {
				live, _ := c.call("GET", path, "")
				all = append(all, at(live, "metadata.uid"))
			}
			return all
		}
		before := fmt.Sprint(uids())
		if strings.Contains(before, "<nil>") {
			t.Fatal(before)
		}
		mistake()
		c.eventually("the deletion", func() error { return firstDifference(fmt.Sprint(uids()), fmt.Sprint(make([]any, len(paths)))) })
		c.collects("probe")
		return func(command string) {
			undo(command)
			c.collects("probe")
			c.eventually(command, func() error { return firstDifference(fmt.Sprint(uids()), before) })
		}
	}
	deletes := func(path string) func() { return func() { c.remove(path) } }
	const shop, roles = "/api/v1/namespaces/shop", "/apis/rbac.authorization.k8s.io/v1/clusterroles"
	const definition, tabs = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions/tabs.example.com", "/apis/example.com/v1/namespaces/shop/tabs"
	c.mustCall("POST", "/api/v1/namespaces", `{"metadata": {"name": "shop"}}`)
	c.mustCall("POST", shop+"/configmaps", `{"metadata": {"name": "settings"}, "data": {"color": "red"}}`)
	c.mustCall("POST", roles, `{"metadata": {"name": "reader"}}`)
	c.mustCall("POST", tabs, `{"apiVersion": "example.com/v1", "kind": "Tab", "metadata": {"name": "one"}}`)
	removes(deletes(shop), shop, shop+"/configmaps/settings", tabs+"/one")("undo --namespace shop")
	removes(deletes(roles+"/reader"), roles+"/reader")("undo --resource clusterrole/reader")

	owner := c.mustCall("POST", tabs, `{"apiVersion": "example.com/v1", "kind": "Tab", "metadata": {"name": "two"}}`)
	c.mustCall("POST", shop+"/secrets", fmt.Sprintf(`{"metadata": {"name": "owned", "ownerReferences":
		[{"apiVersion": "example.com/v1", "kind": "Tab", "name": "two", "uid": %q}]}}`, at(owner, "metadata.uid")))
	c.collects("probe")
	returnsBy := removes(deletes(definition), definition, tabs+"/one", shop+"/secrets/owned")
	// The newest deletion is the garbage collector's. Without the file, the Secret's owner is not known.
	c.fails("may be a controller's clean-up", "mainstay", "undo", "--prefix=/registry/", "--yes")
	c.fails("whether the deletion also took 1 encrypted object", "mainstay", "undo", "--resource=crd/tabs.example.com")
	returnsBy("undo --resource crd/tabs.example.com")

	c.write("web/Chart.yaml", "{apiVersion: v2, name: web, version: 1.0.0}")
	for kind, body := range map[string]string{
		"v1 ConfigMap": `data: {version: "v{{ .Release.Revision }}"}`,
		"v1 Secret":    "",
		"v1 Service":   "spec: {ports: [{port: 80}]}",
		"rbac.authorization.k8s.io/v1 ClusterRole": "",
		"apps/v1 Deployment":                       "spec: {selector: {matchLabels: {a: b}}, template: {metadata: {labels: {a: b}}, spec: {containers: [{name: web, image: web}]}}}",
	} {
		version, kind, _ := strings.Cut(kind, " ")
		c.write("web/templates/"+kind+".yaml", fmt.Sprintf("apiVersion: %s\nkind: %s\nmetadata: {name: web}\n%s\n", version, kind, body))
	}
	helm := func(words string) { c.must("helm", strings.Fields("-n shop "+words)...) }
	helm("install web ./web")
	helm("upgrade web ./web")
	removes(func() { helm("uninstall web") }, shop+"/configmaps/web", shop+"/secrets/web", shop+"/services/web", roles+"/web",
		"/apis/apps/v1/namespaces/shop/deployments/web", shop+"/secrets/sh.helm.release.v1.web.v1")("undo --namespace shop --resource helm/web")
	helm("upgrade web ./web")
	if version := at(c.mustCall("GET", shop+"/configmaps/web", ""), "data.version"); version != "v3" {
		t.Error(version)
	}

	revision := at(c.mustCall("PATCH", shop+"/configmaps/settings?fieldManager=ann", `{"data": {"color": "blue"}}`), "metadata.resourceVersion").(string)
	const change = "data.color: red -> blue by ann"
	if said := c.must("mainstay", "history", "--namespace=shop", "--since="+revision); !strings.Contains(said, change) {
		t.Error(said)
	}
	if said := undo("undo --namespace shop --resource cm/settings --before", revision); !strings.Contains(said, change) {
		t.Error(said)
	}
	if color := at(c.mustCall("GET", shop+"/configmaps/settings", ""), "data.color"); color != "red" {
		t.Error(color)
	}
}
