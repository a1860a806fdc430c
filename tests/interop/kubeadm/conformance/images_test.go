package conformance

import (
	"maps"
	"strings"
	"testing"

	"mainstay.dev/tests/interop/kubeadm/node"
)

// importImages gives the nodes the images that the specs name, because no registry can be reached. Kubernetes' own
// programs are the real ones. The tools around them are Debian's, and BusyBox stands in for Apache and nginx.
func importImages(t *testing.T, n *node.Node, etcd string) {
	const registry = "registry.k8s.io/e2e-test-images/"
	built := func(name string) node.File { return n.Read(node.Installed(t, "e2e/"+name)) }
	base, tools := baseLayer(t, n), toolsLayer(t, n)
	agnhost := node.Layer{
		"agnhost": built("agnhost"), "agnhost-2": {Target: "agnhost"}, "uploads/": {},
		"localhost.crt": built("images/agnhost/porter/localhost.crt"), "localhost.key": built("images/agnhost/porter/localhost.key"),
	}
	runs := func(program string, args ...string) node.Process {
		return node.Process{Entrypoint: []string{program}, Cmd: args}
	}
	shell := node.Process{Cmd: []string{"sh"}}

	n.Import(registry+"agnhost:2.56", runs("/agnhost", "pause"), base, tools, agnhost)
	n.Import(registry+"nautilus:1.7", runs("/agnhost", "test-webserver"), base, tools, agnhost,
		node.Layer{"data.json": built("images/nautilus/html/data.json")})
	n.Import(registry+"busybox:1.37.0-1", shell, base)
	n.Import(registry+"jessie-dnsutils:1.7", shell, base, tools)
	n.Import(registry+"nonewprivs:1.3", runs("/nnp"), base, node.Layer{"nnp": {Data: built("nonewprivs").Data, Mode: 0o4000}})
	n.Import(registry+"sample-apiserver:1.29.2", runs("/server"), base, node.Layer{"server": built("sample-apiserver")})
	n.Import("registry.k8s.io/pause:3.10.1", node.Process{Entrypoint: []string{"/pause"}, User: "65535:65535"}, node.Layer{"pause": built("pause")})
	n.ImportAs("registry.k8s.io/etcd:3.6.4-0", "etcd", etcd)

	const pages = "usr/local/apache2/htdocs"
	// Process 1 ignores the signals for which it has no handler.
	web := node.Process{Cmd: []string{"sh", "-c", "trap 'exit 0' TERM; httpd -f -h /" + pages + " & wait"}}
	for _, name := range []string{"httpd:2.4.38-4", "httpd:2.4.39-4", "nginx:1.14-4", "nginx:1.15-4"} {
		n.Import(registry+name, web, base, node.Layer{pages + "/index.html": {Data: []byte("It works!\n")}})
	}
}

func baseLayer(t *testing.T, n *node.Node) node.Layer {
	busybox := node.Installed(t, "debian/bin/busybox")
	layer := node.Layer{
		"tmp/": {Mode: 0o1777}, "root/": {}, "var/log/": {},
		"etc/passwd": {Data: []byte("root:x:0:0::/root:/bin/sh\nnobody:x:65534:65534::/:/bin/false\n")},
		"etc/group":  {Data: []byte("root:x:0:\nnobody:x:65534:\n")},
	}
	for _, applet := range strings.Fields(n.Run(busybox, "--list")) {
		layer["bin/"+applet] = node.File{Target: "busybox"}
	}
	layer["bin/busybox"] = n.Read(busybox)
	// The shell of Debian's BusyBox prefers its built-in applets, and does not pass them variables with
	// a dash in the name.
	maps.Copy(layer, n.Program("bin/bash", "/bin/bash"))
	layer["bin/sh"] = node.File{Target: "bash"}
	return layer
}

func toolsLayer(t *testing.T, n *node.Node) node.Layer {
	layer := node.Layer{}
	for inside, program := range map[string]string{
		"usr/bin/curl": "/usr/bin/curl", "usr/bin/getent": "/usr/bin/getent",
		"usr/bin/nc":       node.Installed(t, "debian/bin/nc.openbsd"),
		"usr/bin/dig":      node.Installed(t, "debian/usr/bin/dig"),
		"usr/bin/nslookup": node.Installed(t, "debian/usr/bin/nslookup"),
	} {
		maps.Copy(layer, n.Program(inside, program))
	}
	return layer
}
