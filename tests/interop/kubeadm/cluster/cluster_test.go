// Package cluster tests stock Kubernetes with Mainstay as its store and as its API server.
package cluster

import (
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"mainstay.dev/tests/interop/kubeadm/node"
)

// Each pod serves its secret over HTTP, and redirects from /www to /www/.
const objects = `---
{apiVersion: v1, kind: Secret, metadata: {name: %[1]s}, stringData: {index.html: "secret of %[1]s"}}
---
{apiVersion: v1, kind: Service, metadata: {name: %[1]s}, spec: {selector: {app: %[1]s}, ports: [{name: web, port: 80, targetPort: 8080}]}}
---
{apiVersion: apps/v1, kind: StatefulSet, metadata: {name: %[1]s}, spec: {selector: {matchLabels: {app: %[1]s}}, template: {
  metadata: {labels: {app: %[1]s}}, spec: {nodeSelector: {kubernetes.io/hostname: %[1]s}, hostNetwork: %[2]t,
    volumes: [{name: secret, secret: {secretName: %[1]s}}],
    containers: [{name: web, image: "` + node.Busybox + `", ports: [{containerPort: 8080}], volumeMounts: [{name: secret, mountPath: /srv/www}],
      command: [busybox, sh, -c, "echo started on %[1]s; exec busybox httpd -f -p 8080 -h /srv"]}]}}}}
`

type cluster struct {
	*node.Node
	*testing.T
}

// The same checks also run against real etcd and kube-apiserver, so they require only upstream's behaviour.
func TestARunningClusterChangesToMainstayAndBack(t *testing.T) {
	if !node.Inside(t) {
		return
	}
	c := cluster{node.StartWith(t, node.Real(t)), t}
	c.Join("second")
	c.Apply(fmt.Sprintf(objects, "node", false) + fmt.Sprintf(objects, "second", true))
	c.use(18080)
	const containers = "--output=jsonpath={.items[*].status.containerStatuses[*].containerID}"
	before := c.kubectl("get", "pods", containers)

	for round, plane := range []node.ControlPlane{node.Ours(t), node.Real(t)} {
		c.replace("etcd", plane.Etcd)
		c.replace("kube-apiserver", plane.APIServer)
		c.use(18082 + 2*round)
		c.kubectl("create", "job", "new", "--namespace=kube-public", "--image="+node.Busybox, "--", "busybox", "true")
		c.expect("Complete", "", "get", "job", "new", "--namespace=kube-public")
		c.kubectl("delete", "job", "new", "--namespace=kube-public")
	}
	if after := c.kubectl("get", "pods", containers); after != before || len(strings.Fields(after)) != 2 {
		t.Errorf("the containers were %s, and are %s", before, after)
	}
}

func (c cluster) kubectl(args ...string) string { return c.Node.Run("kubectl", args...) }

// expect repeats a command until its output, or its error, contains a text.
func (c cluster) expect(text, input string, args ...string) {
	c.Helper()
	c.Await(strings.Join(args, " "), func() error {
		out, err := c.Try(input, "kubectl", args...)
		if err != nil {
			out = strings.SplitN(err.Error(), "\n", 2)[1]
		}
		if !strings.Contains(out, text) {
			return fmt.Errorf("expected %q in %q", text, out)
		}
		return nil
	})
}

// replace changes the image in a manifest, and waits until its program serves.
func (c cluster) replace(name, program string) {
	image := "node.test/" + name + ":" + filepath.Base(program)
	c.Import(image, node.Process{Env: []string{"MAINSTAY_KUBERNETES_VERSION=" + node.Version}}, c.Program("usr/local/bin/"+name, program))
	// The kubelet would mistake a temporary file in the manifest directory for another manifest.
	c.Node.Run("sh", "-c", `sed "s|image: .*|image: $0|" "$1" >/etc/kubernetes/new && mv /etc/kubernetes/new "$1"`, image, manifest(name))
	c.AwaitProgram(c.Hosts[0], name, program)
	c.expect("readyz check passed", "", "get", "--raw=/readyz?verbose")
}

func manifest(name string) string { return "/etc/kubernetes/manifests/" + name + ".yaml" }

// use exercises the operations that need a kubelet or a pod, on both nodes. Port forwarding uses `port` and `port+1`.
func (c cluster) use(port int) {
	for index, name := range []string{"node", "second"} {
		pod, secret := name+"-0", "secret of "+name
		c.expect("started on "+name, "", "logs", pod)
		// The command exits only if EOF on its input is forwarded.
		c.expect("OLLEH", "olleh", "exec", "--stdin", pod, "--", "busybox", "tr", "a-z", "A-Z")
		c.expect("exit code 7", "", "exec", pod, "--", "busybox", "sh", "-c", "exit 7")
		for _, path := range []string{"pods/" + pod + "/proxy/www/", "services/" + name + ":web/proxy/www/", "services/http:" + name + ":80/proxy/www"} {
			c.expect(secret, "", "get", "--raw=/api/v1/namespaces/default/"+path)
		}
		c.expect(`"name":"`+pod, "", "get", "--raw=/api/v1/nodes/"+name+"/proxy/pods")
		c.Serve(nil, "kubectl", "port-forward", pod, fmt.Sprint(port+index, ":8080"))
		c.Await("the forwarded port", func() error {
			response, err := http.Get(fmt.Sprint("http://127.0.0.1:", port+index, "/www/"))
			if err != nil {
				return err
			}
			defer response.Body.Close()
			if body, err := io.ReadAll(response.Body); string(body) != secret {
				return fmt.Errorf("it has sent %q: %v", body, err)
			}
			return nil
		})
	}
	const kubelet = "--kubeconfig=/etc/kubernetes/kubelet.conf"
	c.expect("secret/node", "", kubelet, "get", "secret", "node", "--output=name")
	c.expect("no relationship found", "", kubelet, "get", "secret", "second")
	c.expect("not allowed to modify labels", "", kubelet, "label", "node", "node", "node-restriction.kubernetes.io/a=b")
	c.expect("front-proxy-client", "", "get", "configmap", "extension-apiserver-authentication", "--namespace=kube-system", "--output=yaml")
	// A legacy token must get the label legacy-token-last-used when it is used. Otherwise the controller
	// manager would eventually remove it.
	legacy := fmt.Sprint("legacy-", port)
	c.Apply(`---
{apiVersion: v1, kind: Secret, type: kubernetes.io/service-account-token, metadata: {name: ` + legacy + `, annotations: {kubernetes.io/service-account.name: default}}}`)
	c.expect("token:", "", "get", "secret", legacy, "--output=yaml")
	token := c.kubectl("get", "secret", legacy, "--template={{base64decode .data.token}}")
	c.expect("authenticated: true", `{"apiVersion": "authentication.k8s.io/v1", "kind": "TokenReview", "spec": {"token": "`+token+`"}}`, "create", "--filename=-", "--output=yaml")
	c.expect("legacy-token-last-used=20", "", "get", "secret", legacy, "--show-labels")
	// The service proxy must not connect to an endpoint that is not a pod.
	c.Apply(`---
{apiVersion: v1, kind: Service, metadata: {name: forged}, spec: {ports: [{port: 80}]}}
---
{apiVersion: v1, kind: Endpoints, metadata: {name: forged}, subsets: [{addresses: [{ip: ` + node.Address + `}], ports: [{port: 6443}]}]}`)
	c.expect("no endpoints available", "", "get", "--raw=/api/v1/namespaces/default/services/forged/proxy/")
}
