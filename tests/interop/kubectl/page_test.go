// Package kubectl runs upstream's kubectl against Mainstay's Kubernetes API server.
package kubectl

import (
	"os"
	"os/exec"
	"strings"
	"testing"
)

// TestPage runs the commands in docs/apiserver.md exactly as they are written there.
func TestPage(t *testing.T) {
	binary := mainstay(t)
	page, err := os.ReadFile("../../../docs/apiserver.md")
	if err != nil {
		t.Fatal(err)
	}
	blocks := strings.Split(string(page), "```sh\n")
	if len(blocks) < 3 {
		t.Fatal("the page has no commands")
	}
	command, _, _ := strings.Cut(blocks[1], "```")
	commands, _, _ := strings.Cut(blocks[2], "```")

	dir := t.TempDir()
	// Another program may use the default port.
	words := append(strings.Fields(command)[1:], "--secure-port=0")
	// The page does not wait for more than this line.
	if _, err := start(t, dir, binary, words...).AwaitLog(t.Context(), startTimeout, "is served at"); err != nil {
		t.Fatal(err)
	}

	shell := exec.Command("sh", "-e")
	shell.Dir = dir
	shell.Env = shellEnv(t, dir, "")
	shell.Stdin = strings.NewReader(commands)
	output, err := shell.CombinedOutput()
	if err != nil || !strings.HasSuffix(string(output), "NAME    TITLE\nfirst   Emma\n") {
		t.Fatalf("%v\n%s", err, output)
	}
}
