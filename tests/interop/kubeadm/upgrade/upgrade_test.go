// Package upgrade runs the commands of docs/kubeadm.md on three control-plane nodes, and tests that `kubeadm upgrade`
// upgrades a cluster with our API server.
package upgrade

import (
	"fmt"
	"strings"
	"testing"

	"mainstay.dev/tests/interop/kubeadm/node"
)

// before is the version of Kubernetes from which the clusters are upgraded.
const before = "v1.34.2"

func TestKubeadmUpgradesOurAPIServerByAPatch(t *testing.T) {
	if !node.Inside(t) {
		return
	}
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
