package node

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"mainstay.dev/tests/interop/starter"
)

// Timeout is the timeout for each command and each wait. The machine may be very busy.
const Timeout = 6 * time.Minute

// Path returns a path in the repository, which must exist.
func Path(t *testing.T, relative string) string {
	t.Helper()
	_, source, _, _ := runtime.Caller(0)
	path := filepath.Join(source, "../../../../..", relative)
	if _, err := os.Stat(path); err != nil {
		t.Fatalf("%v: tests/interop/README.md says what to install", err)
	}
	return path
}

// Installed returns a path below the directory that ../install fills.
func Installed(t *testing.T, relative string) string {
	t.Helper()
	return Path(t, "tests/interop/kubeadm/packages/"+relative)
}

// Binary returns the path in MAINSTAY_BIN.
func Binary(t *testing.T) string {
	t.Helper()
	path := os.Getenv("MAINSTAY_BIN")
	if !filepath.IsAbs(path) {
		t.Fatalf("MAINSTAY_BIN must be the absolute path of the binary under test, and is %q", path)
	}
	return path
}

// Command prepares a program. It gets none of the test's environment variables, which may name proxies
// or other clusters.
func (n *Node) Command(ctx context.Context, program string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Dir = room
	cmd.Env = []string{
		"PATH=" + os.Getenv("PATH"), "HOME=" + room, "TMPDIR=" + os.TempDir(), "KUBECONFIG=/etc/kubernetes/admin.conf",
		"LD_LIBRARY_PATH=" + n.libraries, "XTABLES_LIBDIR=" + n.libraries + "/xtables",
	}
	return cmd
}

// Try runs a program, such as kubectl, helm or kubeadm, and returns its standard output.
func (n *Node) Try(input, program string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*Timeout)
	defer cancel()
	var complaints strings.Builder
	cmd := n.Command(ctx, program, args...)
	cmd.Stdin, cmd.Stderr = strings.NewReader(input), &complaints
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s %s: %w\n%s%s", program, strings.Join(args, " "), err, out, &complaints)
	}
	return string(out), err
}

// Run is like Try, but fails the test if the program fails.
func (n *Node) Run(program string, args ...string) string {
	n.t.Helper()
	out, err := n.Try("", program, args...)
	must(n.t, err)
	return out
}

// Apply creates or changes the objects in a YAML text.
func (n *Node) Apply(objects string) {
	n.t.Helper()
	_, err := n.Try(objects, "kubectl", "apply", "--server-side", "--validate=false", "--filename=-")
	must(n.t, err)
}

// Serve starts a program that runs until the namespaces end. Its log is shown if the test fails.
func (n *Node) Serve(env []string, program string, args ...string) {
	n.t.Helper()
	n.serve(filepath.Base(program), env, program, args...)
}

func (n *Node) serve(name string, env []string, program string, args ...string) {
	n.t.Helper()
	cmd := n.Command(context.Background(), program, args...)
	cmd.Env = append(cmd.Env, env...)
	_, err := starter.Start(cmd, starter.Options{Log: "/var/log/" + name + ".log"})
	must(n.t, err)
}

// Await repeats a check until it succeeds.
func (n *Node) Await(what string, check func() error) {
	n.t.Helper()
	deadline := time.Now().Add(Timeout)
	for pause := 200 * time.Millisecond; ; pause = min(2*pause, 3*time.Second) {
		err := check()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			n.t.Fatalf("waiting for %s: %v", what, err)
		}
		time.Sleep(pause)
	}
}

// PID returns the process of etcd or kube-apiserver on a host, or an empty string.
func (n *Node) PID(host Host, name string) string {
	out, _ := n.Try("", "pgrep", "--newest", "--full", "^"+name+" .*--advertise-[a-z-]+=(https://)?"+host.Address)
	return strings.TrimSpace(out)
}

// AwaitProgram waits until a host runs this file as etcd or kube-apiserver.
func (n *Node) AwaitProgram(host Host, name, program string) {
	n.t.Helper()
	n.Await(program+" on "+host.Name, func() error {
		_, err := n.Try("", "cmp", program, "/proc/"+n.PID(host, name)+"/exe")
		return err
	})
}

// Report shows the pods of a namespace, and the tails of their logs. For kube-system, it adds the logs
// of the node's programs.
func (n *Node) Report(namespace string) {
	out, err := n.Try("", "kubectl", "get", "pods,pvc,events", "--namespace="+namespace, "--request-timeout=20s")
	n.t.Log(out, err)
	logs, _ := filepath.Glob("/var/log/pods/" + namespace + "_*/*/*.log")
	if namespace == "kube-system" {
		programs, _ := filepath.Glob("/var/log/*.log")
		logs = append(logs, programs...)
		for _, host := range n.Hosts[min(1, len(n.Hosts)):] {
			pods, _ := filepath.Glob(host.Path("/var/log/pods/kube-system_*/*/*.log"))
			logs = append(logs, pods...)
		}
	}
	for _, path := range logs {
		text, _ := os.ReadFile(path)
		n.t.Logf("%s:\n%s", path, text[max(0, len(text)-5000):])
	}
}
