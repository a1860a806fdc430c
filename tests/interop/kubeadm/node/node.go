package node

import (
	"cmp"
	"embed"
	"fmt"
	"net"
	"os"
	"path"
	"strings"
	"syscall"
	"testing"
)

const (
	// Address is the node's address, at which pods reach servers of the test.
	Address = "10.244.0.1"
	// Image is a name of the image under test. The image also has the name that the release gives it.
	Image = "node.test/mainstay:tested"
	// APIServer is the kube-apiserver image in kubeadm's manifest.
	APIServer = "node.test/kube-apiserver:" + Version
	// Etcd is the etcd image in kubeadm's manifest, after [StartWith].
	Etcd           = "node.test/etcd:" + defaultEtcdTag
	defaultEtcdTag = "3.6.5-0"
	// Busybox is the image of the pods' sandboxes. Its program is `busybox`.
	Busybox = "node.test/pause:3.10.1"
	// Version is the Kubernetes version.
	Version = "v1.34.3"
	// Volumes is the directory with the contents of all persistent volumes.
	Volumes = "/var/lib/volumes"
	// volumes is the number of claims that can be bound. A volume is never used twice.
	volumes = 40
)

//go:embed config
var config embed.FS

// Node is a running Kubernetes. The test's process is in its network, and resolves the names of its services and pods.
type Node struct {
	// Mainstay is the path of the binary in the image under test.
	Mainstay string

	// Hosts has the first node, and those that have joined.
	Hosts []Host

	t         *testing.T
	libraries string
	// images has the archives that a joining node imports.
	images []string
	// tags has the images with their further names.
	tags [][2]string
}

// ControlPlane names the programs in kubeadm's manifests.
type ControlPlane struct {
	// Etcd is empty for the image of the release.
	Etcd, APIServer string
	// IsBalanced lets more API servers join, behind [Balancer].
	IsBalanced bool
	// SharesMembers gives each API server the members of the first three nodes. kubeadm gives it only its own node's.
	SharesMembers bool
	// Before is an older version of Kubernetes to begin with. Its images have the same programs as those of [Version].
	Before string
	// Prepare runs when the network exists, before any program starts.
	Prepare func()
}

// Ours returns the binary under test in both roles.
func Ours(t *testing.T) ControlPlane { return ControlPlane{Etcd: Binary(t), APIServer: Binary(t)} }

// Real returns etcd and kube-apiserver.
func Real(t *testing.T) ControlPlane {
	return ControlPlane{Etcd: Path(t, "tests/interop/bin/etcd-3.7"), APIServer: Installed(t, "conda/bin/kube-apiserver")}
}

// Start starts Kubernetes, with the image under test as its etcd under the given tag. The test must be [Inside].
func Start(t *testing.T, etcdTag string) *Node {
	t.Helper()
	return start(t, etcdTag, ControlPlane{APIServer: Installed(t, "conda/bin/kube-apiserver")})
}

// StartWith is like Start, with these programs in the images [Etcd] and [APIServer].
func StartWith(t *testing.T, plane ControlPlane) *Node {
	t.Helper()
	return start(t, defaultEtcdTag, plane)
}

func start(t *testing.T, etcdTag string, plane ControlPlane) *Node {
	t.Helper()
	isolate(t)
	n := &Node{t: t, libraries: Installed(t, "debian/usr/lib/x86_64-linux-gnu")}
	t.Setenv("PATH", strings.Join([]string{
		room + "/bin", Installed(t, "conda/bin"), Installed(t, "debian/usr/bin"), Installed(t, "debian/usr/sbin"), "/usr/sbin:/usr/bin:/sbin:/bin",
	}, ":"))
	t.Cleanup(func() {
		if t.Failed() {
			n.Report("kube-system")
		}
	})
	n.configure(etcdTag, plane)
	if plane.IsBalanced {
		balance(t)
	}
	if plane.Prepare != nil {
		plane.Prepare()
	}
	n.startRuntime(etcdTag, plane)
	n.startControlPlane()
	n.startServices()
	return n
}

// For returns the same node for use in a subtest.
func (n *Node) For(t *testing.T) *Node {
	same := *n
	same.t = t
	return &same
}

// configure makes the network, and writes the settings of all programs.
func (n *Node) configure(etcdTag string, plane ControlPlane) {
	must(n.t, syscall.Sethostname([]byte("node")))
	write(n.t, "/etc/hosts", "127.0.0.1 localhost\n"+Address+" node\n")
	write(n.t, "/etc/resolv.conf", "nameserver "+Address+"\nsearch svc.cluster.local\n")
	write(n.t, "/etc/machine-id", strings.Repeat("1", 32)+"\n")
	stores, balancer := "https://127.0.0.1:2379", ""
	if plane.IsBalanced {
		balancer = Balancer
	}
	if plane.SharesMembers {
		stores = fmt.Sprintf("https://%s:2379,https://%s:2379,https://%s:2379", AddressOf(0), AddressOf(1), AddressOf(2))
	}
	fill := strings.NewReplacer("${ADDRESS}", Address, "${VERSION}", cmp.Or(plane.Before, Version), "${ETCD_TAG}", etcdTag,
		"${BALANCER}", balancer, "${STORES}", stores, "${ELECT}", fmt.Sprint(plane.IsBalanced),
		"${PLUGINS}", Installed(n.t, "debian/usr/lib/cni"))
	entries, err := config.ReadDir("config")
	must(n.t, err)
	// The machine may have a Kubernetes of its own. Deleting its files from the overlay only hides them.
	must(n.t, os.RemoveAll("/etc/kubernetes"))
	must(n.t, os.RemoveAll("/etc/cni"))
	for _, entry := range entries {
		text, err := config.ReadFile("config/" + entry.Name())
		must(n.t, err)
		write(n.t, path.Join(room, entry.Name()), fill.Replace(string(text)))
	}
	// The CNI plugin for host ports needs iptables. Debian makes this link when it installs the package.
	must(n.t, os.Mkdir(room+"/bin", 0o755))
	must(n.t, os.Symlink(Installed(n.t, "debian/usr/sbin/xtables-nft-multi"), room+"/bin/iptables"))
	n.Hosts = []Host{{"node", Address, fmt.Sprint(os.Getpid())}}
	n.connectPods(n.Hosts[0])
}

// ImportAs makes an image in which a program has the name that kubeadm's manifest invokes.
func (n *Node) ImportAs(image, name, program string) {
	n.t.Helper()
	n.Import(image, Process{}, n.Program("usr/local/bin/"+name, program))
}

// startRuntime starts containerd, and gives it the images of the control plane.
func (n *Node) startRuntime(etcdTag string, plane ControlPlane) {
	n.Serve(nil, "containerd", "--config=containerd.toml")
	n.awaitRuntime(n.Hosts[0])
	n.ImportProgram(Busybox, Installed(n.t, "debian/bin/busybox"), "sleep", "1000d")
	n.ImportAs(APIServer, "kube-apiserver", plane.APIServer)
	for _, name := range []string{"kube-controller-manager", "kube-scheduler"} {
		n.ImportProgram("node.test/"+name+":"+Version, Installed(n.t, "conda/bin/"+name))
	}
	if plane.Before != "" {
		for _, name := range []string{"kube-apiserver", "kube-controller-manager", "kube-scheduler"} {
			n.Tag("node.test/"+name+":"+Version, "node.test/"+name+":"+plane.Before)
		}
	}
	if plane.Etcd != "" {
		n.ImportAs(Etcd, "etcd", plane.Etcd)
		return
	}
	n.ImportRelease()
	n.Tag(Image, "node.test/etcd:"+etcdTag)
}

// startControlPlane runs `kubeadm init`, and starts the kubelet where systemd would.
func (n *Node) startControlPlane() {
	// These phases check the machine and pull images.
	skipped := []string{"preflight", "addon"}
	for _, phase := range []string{"certs all", "kubeconfig all", "etcd local", "control-plane all", "kubelet-start"} {
		words := strings.Fields(phase)
		n.Run("kubeadm", append([]string{"init", "phase"}, append(words, "--config=kubeadm.yaml")...)...)
		skipped = append(skipped, words[0])
	}
	n.Serve(nil, "kubelet", "--config=/var/lib/kubelet/config.yaml", "--kubeconfig=/etc/kubernetes/kubelet.conf",
		"--node-ip="+Address, "--housekeeping-interval=1m")
	n.Run("kubeadm", "init", "--config=kubeadm.yaml", "--skip-phases="+strings.Join(skipped, ","))
}

// startServices provides addresses and names for services, and volumes for claims.
func (n *Node) startServices() {
	// All nodes see this copy.
	n.Run("cp", "/etc/kubernetes/admin.conf", room)
	n.Serve(nil, "kube-proxy", "--config=kube-proxy.yaml")
	n.Serve(nil, "coredns", "-conf=Corefile")
	objects := `{apiVersion: storage.k8s.io/v1, kind: StorageClass, provisioner: kubernetes.io/no-provisioner,
  metadata: {name: local, annotations: {storageclass.kubernetes.io/is-default-class: "true"}}}`
	for i := range volumes {
		dir := fmt.Sprintf("%s/%d", Volumes, i)
		must(n.t, os.MkdirAll(dir, 0o755))
		objects += fmt.Sprintf(`
---
{apiVersion: v1, kind: PersistentVolume, metadata: {name: local-%d}, spec: {
  storageClassName: local, capacity: {storage: 100Gi}, accessModes: [ReadWriteOnce], local: {path: %s},
  nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: Exists}]}]}}}}`, i, dir)
	}
	n.Apply("---\n" + objects)
	n.Run("kubectl", "wait", "node/node", "--for=condition=Ready", "--timeout="+Timeout.String())
	n.Await("the first service", func() error {
		connection, err := net.DialTimeout("tcp", "kubernetes.default.svc.cluster.local:443", Timeout/60)
		if err != nil {
			return err
		}
		return connection.Close()
	})
}
