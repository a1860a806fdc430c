package node

import (
	"fmt"
	"os"
	"strings"
)

// Host is one node of the cluster, with a network, a container runtime and files of its own.
type Host struct {
	Name string
	// Address is the first address in the node's pod network.
	Address string

	// pid is a process in its namespaces.
	pid string
}

// Path returns the path at which the test finds a file of the host.
func (h Host) Path(path string) string { return "/proc/" + h.pid + "/root" + path }

// Enter returns the arguments with which nsenter runs a command on the host.
func (h Host) Enter(command ...string) []string {
	return append([]string{"--target=" + h.pid, "--net", "--mount", "--uts", "--wdns=" + room}, command...)
}

func (h Host) network() string { return strings.TrimSuffix(h.Address, "1") + "0/16" }

// JoinFlags are those that `kubeadm join` needs on these nodes.
const JoinFlags = "--ignore-preflight-errors=all --cri-socket=unix:///run/containerd/containerd.sock"

// Join adds a node by `kubeadm join` with these further flags. It gets the images that have been imported so far.
func (n *Node) Join(name string, flags ...string) Host {
	n.t.Helper()
	return n.JoinBy(name, func(host Host) {
		join := strings.Fields(n.Run("kubeadm", "token", "create", "--print-join-command") + " " + JoinFlags)
		n.Run("nsenter", host.Enter(append(join, flags...)...)...)
	})
}

// JoinControlPlanes adds nodes that have a member and an API server.
func (n *Node) JoinControlPlanes(names ...string) {
	n.t.Helper()
	words := strings.Fields(n.Run("kubeadm", "init", "phase", "upload-certs", "--upload-certs", "--config=kubeadm.yaml"))
	for _, name := range names {
		n.Join(name, "--control-plane", "--certificate-key="+words[len(words)-1], "--apiserver-advertise-address="+AddressOf(len(n.Hosts)))
	}
}

// JoinBy is like Join, but `join` runs kubeadm.
func (n *Node) JoinBy(name string, join func(Host)) Host {
	n.t.Helper()
	host := n.newHost(name)
	n.serveOn(host, "containerd", "containerd", "--config=containerd.toml")
	n.awaitRuntime(host)
	for _, archive := range n.images {
		n.importOn(host, archive)
	}
	for _, tag := range n.tags {
		n.tagOn(host, tag[0], tag[1])
	}
	// As systemd would, this starts the kubelet when kubeadm has written its files.
	n.serveOn(host, "kubelet", "sh", "-c", `until [ -s /var/lib/kubelet/kubeadm-flags.env ]; do sleep 1; done
		exec kubelet --config=/var/lib/kubelet/config.yaml --bootstrap-kubeconfig=/etc/kubernetes/bootstrap-kubelet.conf \
			--kubeconfig=/etc/kubernetes/kubelet.conf --node-ip=`+host.Address+" --housekeeping-interval=1m")
	join(host)
	n.serveOn(host, "kube-proxy", "kube-proxy", "--config=kube-proxy.yaml")
	n.Run("kubectl", "wait", "node/"+name, "--for=create", "--timeout="+Timeout.String())
	n.Run("kubectl", "wait", "node/"+name, "--for=condition=Ready", "--timeout="+Timeout.String())
	n.Hosts = append(n.Hosts, host)
	return host
}

// Lose cuts a host's link, and kills the programs in its network. It stays in Hosts, because its address is not used again.
func (n *Node) Lose(host Host) {
	n.t.Helper()
	n.ip(n.Hosts[0], "link delete "+host.Name)
	// The first call ends the kubelet, which may just have started a container.
	n.Run("sh", "-c", `for _ in 1 2; do kill -KILL $(pgrep --ns $0 --nslist net | grep -vx $0) || true; done`, host.pid)
}

// hostsMax is the number of addresses that the nodes route to each other.
const hostsMax = 4

// AddressOf returns the address that a node has, or will have. The first node has the number 0.
func AddressOf(number int) string { return fmt.Sprintf("10.%d.0.1", 244+number) }

// newHost makes the namespaces of a node. Its only link leads to the first node, which routes to the others.
func (n *Node) newHost(name string) Host {
	n.t.Helper()
	n.Serve(nil, "unshare", "--net", "--mount", "--uts", "sh", "-c", `set -e
		for dir in /run/containerd /run/netns /var/lib /etc/kubernetes /etc/cni /var/log/pods /var/log/containers; do
			mkdir -p $dir && mount -t tmpfs -o mode=755 none $dir
		done
		mount --make-rshared /
		hostname $0
		echo $$ >$0.new && mv $0.new $0.pid && exec sleep 1000d`, name)
	var pid []byte
	n.Await("the namespaces of "+name, func() (err error) {
		pid, err = os.ReadFile(room + "/" + name + ".pid")
		return err
	})
	host := Host{name, AddressOf(len(n.Hosts)), strings.TrimSpace(string(pid))}
	n.connectPods(host)
	n.ip(n.Hosts[0], "link add name "+name+" up type veth peer name uplink netns "+host.pid)
	n.ip(host, "link set uplink up", "route add 10.244.0.0/14 via "+Address+" dev uplink onlink src "+host.Address)
	n.ip(n.Hosts[0], "route add "+host.network()+" via "+host.Address+" dev "+name+" onlink src "+Address)
	return host
}

// connectPods makes the bridge for the pods of a host.
func (n *Node) connectPods(host Host) {
	n.t.Helper()
	n.ip(host, "link set lo up",
		// Without a fixed MAC address, a bridge changes its address whenever a pod is added or removed.
		"link add name pods address 02:00:00:00:00:01 up type bridge",
		"address add "+host.Address+"/16 dev pods",
		"route add 10.96.0.0/16 dev pods")
	n.Run("nsenter", host.Enter("sh", "-c", "echo 1 >/proc/sys/net/ipv4/ip_forward")...)
	text, err := config.ReadFile("config/pods.conflist")
	must(n.t, err)
	fill := strings.NewReplacer("${ADDRESS}", host.Address, "${NETWORK}", host.network())
	write(n.t, host.Path("/etc/cni/net.d/pods.conflist"), fill.Replace(string(text)))
}

func (n *Node) ip(host Host, commands ...string) {
	n.t.Helper()
	_, err := n.Try(strings.Join(commands, "\n"), "nsenter", host.Enter("ip", "-batch", "-")...)
	must(n.t, err)
}

func (n *Node) serveOn(host Host, name string, command ...string) {
	n.t.Helper()
	n.serve(host.Name+"-"+name, nil, "nsenter", host.Enter(command...)...)
}

func (n *Node) awaitRuntime(host Host) {
	n.t.Helper()
	n.Await("containerd on "+host.Name, func() error {
		_, err := n.Try("", "nsenter", host.Enter("ctr", "version")...)
		return err
	})
}
