package cluster

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"mainstay.dev/tests/interop/kubeadm/node"
)

// Each of kubeadm's three control plane nodes runs a member, and two of them also run an API server.
func TestPodsAreScheduledWhileTheLeaderAndAnAPIServerAreKilled(t *testing.T) {
	if !node.Inside(t) {
		return
	}
	plane := node.Ours(t)
	plane.IsBalanced, plane.SharesMembers = true, true
	c := cluster{node.StartWith(t, plane), t}
	c.JoinControlPlanes("second", "third")
	// kubeadm ties the kubelet of a control plane node to its own API server, so the pods need another node.
	c.Join("worker")
	c.kill(c.Hosts[2], "kube-apiserver")
	c.expectEndpoints(c.Hosts[:2]...)

	// Each API server is killed once, so the leading scheduler loses its server at least once.
	for round, server := range c.Hosts[:2] {
		c.runJob(fmt.Sprint("before-", round))
		leader := c.leader()
		c.kill(leader, "etcd")
		c.kill(server, "kube-apiserver")
		killed := time.Now()
		c.runJob(fmt.Sprint("after-", round))
		t.Logf("killed the leader on %s and the API server on %s: a new job was complete after %.0f s", leader.Name, server.Name, time.Since(killed).Seconds())
		c.expectEndpoints(c.Hosts[1-round])
		if c.PID(leader, "etcd")+c.PID(server, "kube-apiserver") != "" {
			t.Fatal("a killed program runs again")
		}
		c.revive(leader, "etcd")
		c.revive(server, "kube-apiserver")
		c.expectEndpoints(c.Hosts[:2]...)
	}
	if pods := strings.Fields(c.kubectl("get", "pods", "--output=name")); len(pods) != 4*podsOfJob {
		t.Errorf("pods were lost or repeated: %s", pods)
	}
}

const podsOfJob = 3

// runJob runs a job to completion, which needs the controller manager, the scheduler and a kubelet.
func (c cluster) runJob(name string) {
	job := fmt.Sprintf(`---
{apiVersion: batch/v1, kind: Job, metadata: {name: %s}, spec: {completions: %[2]d, parallelism: %[2]d, template: {spec: {
  nodeSelector: {kubernetes.io/hostname: worker}, restartPolicy: Never, containers: [{name: c, image: %q, command: [busybox, "true"]}]}}}}`,
		name, podsOfJob, node.Busybox)
	c.expect("applied", job, "apply", "--server-side", "--validate=false", "--filename=-")
	c.expect("Complete", "", "get", "job", name)
}

// leader waits until all members answer, and returns the host of the one that leads.
func (c cluster) leader() (leader node.Host) {
	const pki = "/etc/kubernetes/pki/etcd/"
	c.Await("three members with a leader", func() error {
		var pages []string
		for _, host := range c.Hosts[:3] {
			page, err := c.Try("", "curl", "--fail", "--cacert", pki+"ca.crt", "--cert", pki+"peer.crt", "--key", pki+"peer.key", "https://"+host.Address+":2379/metrics")
			if !strings.Contains(page, "\netcd_server_has_leader 1") {
				return fmt.Errorf("%s has no leader: %v", host.Name, err)
			}
			pages = append(pages, page)
		}
		at := slices.IndexFunc(pages, func(page string) bool { return strings.Contains(page, "\netcd_server_is_leader 1") })
		if at < 0 {
			return fmt.Errorf("no member leads")
		}
		leader = c.Hosts[at]
		return nil
	})
	return leader
}

// kill terminates a program immediately. Its manifest is removed, so the kubelet does not restart it.
func (c cluster) kill(host node.Host, name string) {
	c.Node.Run("sh", "-c", `kill -KILL "$0" && mv "$1" "$2"`, c.PID(host, name), host.Path(manifest(name)), host.Path("/etc/kubernetes/"+name))
}

func (c cluster) revive(host node.Host, name string) {
	c.Node.Run("mv", host.Path("/etc/kubernetes/"+name), host.Path(manifest(name)))
}

// expectEndpoints waits until the service `kubernetes` points to exactly these hosts.
func (c cluster) expectEndpoints(hosts ...node.Host) {
	var addresses []string
	for _, host := range hosts {
		addresses = append(addresses, host.Address)
	}
	c.expect(fmt.Sprint(addresses), "", "get", "endpointslice", "kubernetes", "--output=jsonpath=[{.endpoints[*].addresses[0]}]")
}
