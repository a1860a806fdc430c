// Package conformance runs Kubernetes' own end-to-end specs, unmodified, on two real nodes.
package conformance

import (
	_ "embed"
	"flag"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"mainstay.dev/tests/interop/kubeadm/node"
)

var (
	useReal   = flag.Bool("real", false, "use etcd and kube-apiserver")
	focus     = flag.String("focus", "", "run only the specs that match this regular expression")
	short     = flag.Bool("part", false, "run only the specs in part.txt")
	excepted  = flag.Bool("exceptions", false, "also run the specs in exceptions.tsv, which must fail")
	processes = flag.Int("processes", 12, "specs that run at one time")
)

var (
	//go:embed exceptions.tsv
	exceptionTable string
	//go:embed part.txt
	part string
)

// labels chooses the specs. Specs for features that are off by default need another configuration.
const labels = "Conformance || ((sig-api-machinery || sig-auth) && !Feature: containsAny OffByDefault && !Disruptive)"

func TestSpecs(t *testing.T) {
	if !node.Inside(t) {
		return
	}
	programs := node.Ours
	if *useReal {
		programs = node.Real
	}
	plane := programs(t)
	exceptions, err := parseExceptions(exceptionTable)
	if err != nil {
		t.Fatal(err)
	}
	n := node.StartWith(t, plane)
	n.Join("second")
	importImages(t, n, plane.Etcd)

	var filters, required []string
	if *focus != "" {
		filters = append(filters, "--focus="+*focus)
	}
	if *short {
		required = strings.Split(strings.TrimSpace(part), "\n")
	}
	for _, name := range required {
		filters = append(filters, "--focus="+regexp.QuoteMeta(name))
	}
	if !*excepted {
		for _, name := range exceptions {
			filters = append(filters, "--skip="+regexp.QuoteMeta(name))
		}
	}
	specs := run(t, n, filters)
	t.Log(summary(specs))
	for _, fault := range judge(specs, exceptions, required) {
		t.Error(fault)
	}
	// The specs retry a lot, and might not notice a crash.
	restarts := n.Run("kubectl", "get", "pods", "--namespace=kube-system", "--selector=tier=control-plane", "--output=jsonpath={..restartCount}")
	if restarts != "0 0 0 0" {
		t.Errorf("the programs of the control plane have restarted: %s", restarts)
	}
}

// run runs the specs, and shows Ginkgo's output meanwhile.
func run(t *testing.T, n *node.Node, filters []string) []spec {
	dir := t.TempDir()
	args := append(filters, "--label-filter="+labels, fmt.Sprint("--procs=", *processes), "--seed=1", "--no-color", "--silence-skips",
		"--output-dir="+dir, "--json-report=report.json")
	if deadline, limited := t.Deadline(); limited {
		args = append(args, "--timeout="+(time.Until(deadline)-2*time.Minute).String())
	}
	args = append(args, node.Installed(t, "e2e/e2e.test"), "--", "--provider=skeleton", "--num-nodes=2", "--dump-logs-on-failure=false")
	cmd := n.Command(t.Context(), node.Installed(t, "e2e/ginkgo"), args...)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	// Ginkgo also fails for the expected failures, so the report decides the result, not the exit code.
	exit := cmd.Run()
	specs, err := parseReport(n.Read(dir + "/report.json").Data)
	if err != nil {
		t.Fatalf("%v (ginkgo: %v)", err, exit)
	}
	return specs
}
