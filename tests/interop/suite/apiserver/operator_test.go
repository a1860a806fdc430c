package apiserver

import (
	"bufio"
	"bytes"
	"os"
	"os/exec"
	"strings"
	"testing"

	"mainstay.dev/tests/interop/suite/harness"
)

// TestOperator runs the operator of tests/interop/kube-rs, and kills servers when it
// asks for that. The operator checks all objects itself.
func TestOperator(t *testing.T) {
	path := os.Getenv("KUBE_RS")
	if path == "" {
		harness.Missing(t, "KUBE_RS does not name the program of tests/interop/kube-rs")
	}
	a := start(t)
	operator := exec.CommandContext(t.Context(), path)
	operator.Env = append(os.Environ(), "KUBECONFIG="+a.kubeconfig())
	var errors bytes.Buffer
	operator.Stderr = &errors
	stdout, err := operator.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := operator.Start(); err != nil {
		t.Fatal(err)
	}
	kills := 0
	for lines := bufio.NewScanner(stdout); lines.Scan(); {
		switch line := lines.Text(); line {
		case "kill api":
			a.replace()
			kills++
		case "kill store":
			a.replaceLeader()
			kills++
		default:
			t.Log(line)
		}
	}
	if err := operator.Wait(); err != nil {
		lines := strings.Split(errors.String(), "\n")
		t.Fatalf("%v after %d kills\n%s", err, kills, strings.Join(lines[max(0, len(lines)-40):], "\n"))
	}
	if kills < 2 {
		t.Errorf("only %d kills", kills)
	}
}
