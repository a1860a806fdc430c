package conformance

import (
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"mainstay.dev/tests/interop/kubeadm/node"
)

func TestEveryFlagOfKubeAPIServerIsKnown(t *testing.T) {
	help, err := exec.Command(node.Installed(t, "conda/bin/kube-apiserver"), "--help").Output()
	flags := regexp.MustCompile(`(?m)^ {6}(--[a-z0-9-]+)`).FindAllStringSubmatch(string(help), -1)
	if err != nil || len(flags) < 150 {
		t.Fatalf("%d flags: %v", len(flags), err)
	}
	isKnown := func(flag string) bool {
		// Without a store, the API server exits instead of starting.
		out, _ := exec.Command(node.Binary(t), "apiserver", flag).CombinedOutput()
		return !strings.Contains(string(out), "unknown flag")
	}
	for _, found := range flags {
		if !isKnown(found[1]) {
			t.Errorf("%s is unknown", found[1])
		}
	}
	if isKnown("--no-such-flag") {
		t.Error("any flag is accepted")
	}
}
