package past

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
)

// resources are the groups and names of what the namespaces have.
var resources = [][2]string{
	{"/api/v1", "serviceaccounts"}, {"/api/v1", "configmaps"}, {"/api/v1", "secrets"}, {"/api/v1", "services"}, {"/api/v1", "endpoints"},
	{"/api/v1", "pods"}, {"/api/v1", "persistentvolumeclaims"}, {"/apis/apps/v1", "deployments"}, {"/apis/apps/v1", "replicasets"},
	{"/apis/apps/v1", "statefulsets"}, {"/apis/apps/v1", "controllerrevisions"}, {"/apis/discovery.k8s.io/v1", "endpointslices"},
	{"/apis/rbac.authorization.k8s.io/v1", "roles"}, {"/apis/rbac.authorization.k8s.io/v1", "rolebindings"}, {"/apis/example.com/v1", "tabs"},
}

func (c *cluster) each(namespace string, visit func(resource string, item object)) {
	for _, resource := range resources {
		for _, item := range c.mustCall("GET", resource[0]+"/namespaces/"+namespace+"/"+resource[1], "")["items"].([]any) {
			visit(resource[1], item.(object))
		}
	}
}

// content describes a namespace: objects with their UIDs and all that users wrote, and of what controllers make anew, its
// owner and its node.
func (c *cluster) content(namespace string) string {
	var lines []string
	c.each(namespace, func(resource string, item object) {
		var described any = item
		switch owners := at(item, "metadata.ownerReferences"); {
		case resource == "endpoints":
			described = at(item, "metadata.name")
		case (resource == "pods" || resource == "endpointslices") && owners != nil:
			described = []any{owners, at(item, "spec.nodeName")}
		default:
			item["status"] = at(item, "status.phase")
			for _, name := range []string{"resourceVersion", "managedFields", "generation"} {
				delete(item["metadata"].(object), name)
			}
		}
		lines = append(lines, resource+" "+string(must(json.Marshal(described))))
	})
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}

func versionOf(resource string, item any) (string, string) {
	return fmt.Sprint(resource, " ", at(item, "metadata.name")), fmt.Sprint(at(item, "metadata.uid"), " ", at(item, "metadata.resourceVersion"))
}

func (c *cluster) versions(namespace string) map[string]string {
	all := map[string]string{}
	c.each(namespace, func(resource string, item object) {
		name, version := versionOf(resource, item)
		all[name] = version
	})
	return all
}

// inform follows a namespace with one watch for each resource, which is never restarted. The result returns what they have seen.
func (c *cluster) inform(namespace string) func() map[string]string {
	var lock sync.Mutex
	seen := map[string]string{}
	for _, resource := range resources {
		response := must(c.request("GET", resource[0]+"/namespaces/"+namespace+"/"+resource[1]+"?watch=1&timeoutSeconds=7200", ""))
		c.t.Cleanup(func() { response.Body.Close() })
		go func() {
			for events := json.NewDecoder(response.Body); ; {
				var event object
				if events.Decode(&event) != nil {
					return
				}
				name, version := versionOf(resource[1], event["object"])
				lock.Lock()
				if seen[name] = version; event["type"] == "DELETED" {
					delete(seen, name)
				}
				lock.Unlock()
			}
		}()
	}
	return func() map[string]string {
		lock.Lock()
		defer lock.Unlock()
		return maps.Clone(seen)
	}
}

// fill creates a namespace with shop.yaml, a volume, a second rollout, and a chain of owners. It waits until all pods are scheduled.
func (c *cluster) fill(namespace string) {
	c.mustCall("POST", "/api/v1/persistentvolumes", `{"metadata": {"name": "`+namespace+`"}, "spec": {"capacity": {"storage": "1Gi"},
		"accessModes": ["ReadWriteOnce"], "hostPath": {"path": "/nowhere"}, "claimRef": {"namespace": "`+namespace+`", "name": "data-db-0"}}}`)
	c.mustCall("POST", "/api/v1/namespaces", `{"metadata": {"name": "`+namespace+`"}}`)
	c.must("kubectl", "-n", namespace, "create", "--validate=false", "-f", must(filepath.Abs("shop.yaml")))
	owner := c.mustCall("GET", "/apis/example.com/v1/namespaces/"+namespace+"/tabs/one", "")
	for _, name := range []string{"owned", "owned-by-owned"} {
		owner = c.mustCall("POST", "/api/v1/namespaces/"+namespace+"/configmaps", fmt.Sprintf(
			`{"metadata": {"name": %q, "ownerReferences": [{"apiVersion": %q, "kind": %q, "name": %q, "uid": %q}]}}`,
			name, owner["apiVersion"], owner["kind"], at(owner, "metadata.name"), at(owner, "metadata.uid")))
	}
	for _, image := range []string{"web:1", "web:2"} {
		c.must("kubectl", "-n", namespace, "set", "image", "deployment/web", "web="+image)
		c.eventually("the pods", func() error {
			var images []string
			for _, pod := range c.mustCall("GET", "/api/v1/namespaces/"+namespace+"/pods?fieldSelector=spec.nodeName=n", "")["items"].([]any) {
				images = append(images, at(at(pod, "spec.containers").([]any)[0], "image").(string))
			}
			return firstDifference(strings.Join(images, " "), "alone db "+image+" "+image)
		})
	}
}

// quiet waits until the objects of a namespace have been the same several times, and returns their versions.
func (c *cluster) quiet(namespace string) (versions map[string]string) {
	times := 0
	c.eventually("a quiet namespace", func() error {
		if now := c.versions(namespace); !maps.Equal(now, versions) {
			versions, times = now, 0
		}
		if times++; times < 6 {
			return errors.New("it still changes")
		}
		return nil
	})
	return versions
}

func (c *cluster) remove(path string) {
	c.mustCall("DELETE", path, "")
	c.eventually("the deletion of "+path, func() error {
		if _, err := c.call("GET", path, ""); err == nil || !strings.Contains(err.Error(), "404") {
			return fmt.Errorf("it still exists: %v", err)
		}
		return nil
	})
}

// TestUndoNamespace deletes a namespace and brings it back, UNDO_ROUNDS times, under the stock controller manager and scheduler.
func TestUndoNamespace(t *testing.T) {
	for _, server := range []string{"kube-apiserver", "mainstay"} {
		t.Run(server, func(t *testing.T) { undoNamespace(t, server) })
	}
}

func undoNamespace(t *testing.T, server string) {
	c := startStore(t)
	c.backUp()
	c.startAPI(server)
	c.define("example.com")
	c.mustCall("POST", "/api/v1/nodes", `{"metadata": {"name": "n"}, "status": {"capacity": {"cpu": "8", "memory": "8Gi", "pods": "100"}}}`)
	flags := []string{"--kubeconfig=config", "--leader-elect=false", "--secure-port=0"}
	c.start("kube-controller-manager", append(flags, "--service-account-private-key-file=accounts.key", "--root-ca-file=keys/apiserver.crt")...)
	c.start("kube-scheduler", flags...)
	c.fill("shop")
	c.fill("shop2")
	c.quiet("shop")
	// Without a kubelet, the node becomes unreachable after a while, which changes the status of its pods.
	others := func() map[string]string {
		versions := c.quiet("shop2")
		for name, version := range versions {
			if strings.HasPrefix(name, "pods ") {
				versions[name] = strings.Fields(version)[0]
			}
		}
		return versions
	}
	expected, untouched, informed := c.content("shop"), others(), c.inform("shop")
	settles := func(what string) {
		t.Helper()
		c.eventually(what, func() error { return firstDifference(c.content("shop"), expected) })
		c.quiet("shop")
		c.eventually(what+", as the watches see it", func() error {
			return errors.Join(firstDifference(c.content("shop"), expected), firstDifference(fmt.Sprint(informed()), fmt.Sprint(c.versions("shop"))))
		})
	}
	undo := []string{"undo", "--namespace=shop"}
	fromBackup := append(undo, "--from=backup", "--key-file=backup.key")
	c.fails("shows no deletion of the namespace shop", "mainstay", undo...)

	for round := range number("UNDO_ROUNDS", 2) {
		c.remove("/api/v1/namespaces/shop")
		command := undo
		if round%2 == 1 {
			c.caughtUp()
			c.must("mainstay", "compact", "--yes")
			c.fails("--from", "mainstay", undo...)
			command = fromBackup
		}
		c.fails("--yes", "mainstay", command...)
		done := c.run("mainstay", append(command, "--yes")...)
		if round == 0 || done.err != nil {
			t.Log(done.stderr, done.stdout)
		}
		must(0, done.err)
		settles(fmt.Sprint("round ", round))
	}
	// The API server must know that the address and the port are in use again.
	web := c.mustCall("GET", "/api/v1/namespaces/shop/services/web", "")
	address, port := at(web, "spec.clusterIP"), at(at(web, "spec.ports").([]any)[0], "nodePort")
	takers := []string{
		fmt.Sprintf(`{"metadata": {"name": "taker"}, "spec": {"type": "NodePort", "ports": [{"port": 80, "nodePort": %v}]}}`, port),
		fmt.Sprintf(`{"metadata": {"name": "taker"}, "spec": {"clusterIP": %q, "ports": [{"port": 80}]}}`, address),
	}
	for _, taker := range takers {
		if _, err := c.call("POST", "/api/v1/namespaces/default/services", taker); err == nil || !strings.Contains(err.Error(), "already allocated") {
			t.Errorf("%s: %v", taker, err)
		}
	}

	c.remove("/apis/apps/v1/namespaces/shop/deployments/web")
	c.eventually("the garbage collector", func() error {
		return firstDifference(fmt.Sprint(c.mustCall("GET", "/apis/apps/v1/namespaces/shop/replicasets", "")["items"]), "[]")
	})
	c.must("mainstay", append(undo, "--resource=deploy/web", "--yes")...)
	settles("one Deployment")

	revision := strings.TrimSpace(c.must("mainstay", "put", "mark", "", "-o", "name"))
	c.mustCall("PATCH", "/apis/apps/v1/namespaces/shop/statefulsets/db", `{"spec": {"replicas": 0}}`)
	c.mustCall("PATCH", "/api/v1/namespaces/shop/secrets/login", `{"data": {"password": "bm8="}}`)
	if said := c.must("mainstay", append(undo, "--revision="+revision, "--encryption-provider-config=encryption.yaml", "--yes")...); said != "0 objects brought back, 2 changed back\n" {
		t.Error(said)
	}
	settles("two changes")
	if err := firstDifference(fmt.Sprint(others()), fmt.Sprint(untouched)); err != nil {
		t.Errorf("the other namespace: %v", err)
	}

	c.remove("/api/v1/namespaces/shop")
	c.mustCall("POST", "/api/v1/namespaces/default/services", takers[1])
	c.remove("/api/v1/persistentvolumes/shop")
	c.remove("/apis/apiextensions.k8s.io/v1/customresourcedefinitions/tabs.example.com")
	asked := c.run("mainstay", undo...)
	for _, line := range []string{
		fmt.Sprintf("Service web  (its cluster IP %v was given to the Service default/taker)", address),
		"PersistentVolumeClaim data-db-0  (its volume shop was deleted", "Tab one  (its CRD tabs.example.com is gone)",
		"ConfigMap owned-by-owned  (its owner ConfigMap owned is gone",
	} {
		if !strings.Contains(asked.stderr, "cannot return  "+line) {
			t.Errorf("%q is not said before the question:\n%s", line, asked.stderr)
		}
	}
	if done := c.run("mainstay", append(undo, "--yes")...); done.state.ExitCode() != 4 {
		t.Error(done)
	}
	c.mustCall("GET", "/apis/apps/v1/namespaces/shop/deployments/web", "")
	c.fails("NotFound", "kubectl", "-n", "shop", "get", "service", "web")
}
