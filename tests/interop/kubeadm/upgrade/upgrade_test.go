// Package upgrade tests that `kubeadm upgrade` replaces etcd with our image, tagged as the manual prescribes, and
// that it upgrades a cluster with our API server.
package upgrade

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"mainstay.dev/tests/interop/kubeadm/node"
)

// etcdTag is the tag of kubeadm's own etcd. kubeadm infers the running version from the tag alone.
const etcdTag = "3.6.5-0"

func TestKubeadmAcceptsTheDocumentedTag(t *testing.T) {
	if !node.Inside(t) {
		return
	}
	manual, err := os.ReadFile(node.Path(t, "docs/install.md"))
	documented := regexp.MustCompile(`imageTag: (\S+)`).FindStringSubmatch(string(manual))
	if documented == nil {
		t.Fatalf("the manual has no imageTag: %v", err)
	}
	n := node.Start(t, etcdTag)
	n.Run("kubectl", "create", "configmap", "before")
	settings, err := os.ReadFile("/run/node/kubeadm.yaml")
	if err != nil {
		t.Fatal(err)
	}
	// upgrade returns the image that etcd's pod has after an upgrade to this tag.
	upgrade := func(tag string) string {
		n.Tag(node.Image, "node.test/etcd:"+tag)
		if _, err := n.Try(strings.Replace(string(settings), etcdTag, tag, 1), "kubeadm", "init", "phase", "upload-config", "kubeadm", "--config=/dev/stdin"); err != nil {
			t.Fatal(err)
		}
		// The node has no add-ons, and no registry to pull images from.
		t.Log(n.Run("kubeadm", "upgrade", "apply", node.Version, "--yes", "--certificate-renewal=false", "--skip-phases=addon",
			"--ignore-preflight-errors=all"))
		return n.Run("kubectl", "get", "pod", "etcd-node", "--namespace=kube-system", "--output=jsonpath={.spec.containers[0].image}")
	}
	if image := upgrade("1.0.0"); image != "node.test/etcd:"+etcdTag {
		t.Errorf("kubeadm takes Mainstay's own version for a newer etcd: %s", image)
	}
	if image := upgrade(documented[1]); image != "node.test/etcd:"+documented[1] {
		t.Errorf("etcd's image is %s", image)
	}
	n.Run("kubectl", "get", "configmap", "before")
}

func TestKubeadmUpgradesOurAPIServerByAPatch(t *testing.T) {
	if !node.Inside(t) {
		return
	}
	const before = "v1.34.2"
	n := node.StartWith(t, node.Ours(t))
	n.Run("kubectl", "create", "configmap", "before")
	// The harness has started the newest release, so the cluster is first moved to the older one by hand.
	for _, version := range []string{before, node.Version} {
		program := n.Program("usr/local/bin/kube-apiserver", node.Binary(t))
		n.Import("node.test/kube-apiserver:"+version, node.Process{Env: []string{"MAINSTAY_KUBERNETES_VERSION=" + version}}, program)
	}
	for _, name := range []string{"kube-controller-manager", "kube-scheduler"} {
		n.Tag("node.test/"+name+":"+node.Version, "node.test/"+name+":"+before)
	}
	n.Run("sed", "-i", "s/"+node.Version+"/"+before+"/", "/run/node/kubeadm.yaml")
	n.Run("kubeadm", "init", "phase", "upload-config", "kubeadm", "--config=kubeadm.yaml")
	n.Run("kubeadm", "init", "phase", "control-plane", "all", "--config=kubeadm.yaml")
	awaitVersion := func(version string) {
		n.Await("the API server is "+version, func() error {
			out, err := n.Try("", "kubectl", "get", "--raw=/version")
			if !strings.Contains(out, version+"+mainstay") {
				return fmt.Errorf("%s: %v", out, err)
			}
			return nil
		})
	}
	awaitVersion(before)
	// Checks of versions cannot be ignored without --force.
	t.Log(n.Run("kubeadm", "upgrade", "apply", node.Version, "--yes", "--etcd-upgrade=false", "--skip-phases=addon", "--ignore-preflight-errors=all"))
	awaitVersion(node.Version)
	n.Run("kubectl", "get", "configmap", "before")
}
