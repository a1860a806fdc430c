package kubectl

import (
	"os/exec"
	"strings"
	"testing"
)

// TestSharedKubeconfig has kubectl and two servers write one file.
func TestSharedKubeconfig(t *testing.T) {
	binary, dir := mainstay(t), t.TempDir()
	env := shellEnv(t, dir, "config")
	shell := func(commands, expected string) {
		t.Helper()
		cmd := exec.Command("sh", "-ec", commands)
		cmd.Dir, cmd.Env = dir, env
		output, err := cmd.CombinedOutput()
		if err != nil || !strings.HasSuffix(string(output), expected) {
			t.Fatalf("%s: %v\n%s", commands, err, output)
		}
	}
	serve := func(data, line string) (stop func()) {
		t.Helper()
		p := start(t, dir, binary, "apiserver", "--data-dir", data, "--secure-port=0", "--write-kubeconfig=config")
		if _, err := p.AwaitLog(t.Context(), startTimeout, line); err != nil {
			t.Fatal(err)
		}
		return p.Kill
	}
	shell(`kubectl config set-cluster prod --server=https://prod.invalid
		kubectl config set-credentials admin --token=0123
		kubectl config set-context prod --cluster=prod --user=admin
		kubectl config use-context prod`, "")
	stop := serve("one", "its context mainstay in config is now the current one, instead of prod\n")
	shell(`kubectl create namespace one
		kubectl config set-context --current --namespace=one
		kubectl config rename-context mainstay dev`, "")
	stop()
	serve("two", "its context mainstay-2 in config is now the current one, instead of dev\n")
	serve("one", "its context dev in config is now the current one, instead of mainstay-2\n")
	shell(`kubectl get namespace one && kubectl config view --minify -o jsonpath={..namespace}`, "\none")
	shell(`kubectl --context mainstay-2 create namespace one`, "created\n")
	shell(`kubectl config view --raw --minify --context prod -o 'jsonpath={..server} {..token}'`, "https://prod.invalid 0123")
}
