// Package node runs a real Kubernetes for a test: kubeadm's control plane with Mainstay's image as its
// etcd, the kubelet, containerd, kube-proxy and CoreDNS.
//
// All of it runs in namespaces that [Inside] makes. There, the machine's files, kernel settings and control groups are
// read-only, and no route leads out. It needs root, and what ../install provides.
package node

import (
	"errors"
	"flag"
	"fmt"
	"net"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
)

const (
	// insideEnv is the environment variable with the name of the test that runs in its own namespaces.
	insideEnv = "NODE_INSIDE"
	// outsideEnv is the environment variable with the namespaces of the process that started the test.
	outsideEnv = "NODE_OUTSIDE"
)

// namespaces has the flag that makes each kind of namespace, by its name in /proc.
var namespaces = map[string]uintptr{
	"net": syscall.CLONE_NEWNET, "mnt": syscall.CLONE_NEWNS, "pid": syscall.CLONE_NEWPID,
	"cgroup": syscall.CLONE_NEWCGROUP, "uts": syscall.CLONE_NEWUTS, "ipc": syscall.CLONE_NEWIPC,
}

// Inside runs the whole test again in new namespaces, and returns true in that process. In the original process it
// returns false, and the test must return. Whatever the test has started is killed when the namespaces are destroyed.
func Inside(t *testing.T) bool {
	t.Helper()
	if os.Getenv(insideEnv) == t.Name() {
		return true
	}
	program, err := os.Executable()
	must(t, err)
	own, err := ownNamespaces()
	must(t, err)
	chosen := "^" + t.Name() + "$"
	if _, subtests, found := strings.Cut(flag.Lookup("test.run").Value.String(), "/"); found {
		chosen += "/" + subtests
	}
	// The shell is PID 1, and reaps the orphans that containers leave.
	cmd := exec.Command("sh", "-c", `"$@" & wait $!`, "sh", program, "-test.run="+chosen, "-test.v",
		"-test.timeout="+flag.Lookup("test.timeout").Value.String())
	flag.Visit(func(given *flag.Flag) {
		if !strings.HasPrefix(given.Name, "test.") {
			cmd.Args = append(cmd.Args, "-"+given.Name+"="+given.Value.String())
		}
	})
	cmd.Env = append(os.Environ(), insideEnv+"="+t.Name(), outsideEnv+"="+strings.Join(own, " "))
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	for _, bit := range namespaces {
		cmd.SysProcAttr.Cloneflags |= bit
	}
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	if err := cmd.Start(); err != nil {
		t.Fatalf("no namespaces, for which this test needs root: %v", err)
	}
	must(t, cmd.Wait())
	return false
}

// ownNamespaces returns a text such as net:[4026531840] for each namespace of this process.
func ownNamespaces() ([]string, error) {
	var all []string
	for kind := range namespaces {
		id, err := os.Readlink("/proc/self/ns/" + kind)
		if err != nil {
			return nil, err
		}
		all = append(all, id)
	}
	return all, nil
}

// proveIsolation fails unless this process shares none of the namespaces in outside, and its network has neither a
// default route nor a link that is up, except for loopback.
func proveIsolation(outside string) error {
	own, err := ownNamespaces()
	if err != nil {
		return err
	}
	for _, id := range own {
		if kind, _, _ := strings.Cut(id, ":"); !strings.Contains(outside, kind+":[") || strings.Contains(outside, id) {
			return fmt.Errorf("the namespace %s is not the test's own: call Inside first", id)
		}
	}
	for _, family := range []string{"-4", "-6"} {
		routes, err := exec.Command("ip", family, "route", "show", "table", "all", "default").Output()
		if err != nil || len(routes) > 0 {
			return errors.Join(fmt.Errorf("the network may have a default route: %s", routes), err)
		}
	}
	links, err := net.Interfaces()
	for _, link := range links {
		if link.Flags&net.FlagUp != 0 && link.Flags&net.FlagLoopback == 0 {
			return fmt.Errorf("the network has the link %s", link.Name)
		}
	}
	return err
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
