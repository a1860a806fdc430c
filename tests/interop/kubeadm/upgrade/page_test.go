package upgrade

import (
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"mainstay.dev/tests/interop/kubeadm/node"
)

// home is the operator's directory. Each host has its own.
const home = "/var/lib/operator"

// page runs the code blocks of docs/kubeadm.md on the hosts.
type page struct {
	*node.Node
	t *testing.T
	// blocks has the code by its heading and number, such as "Check 2".
	blocks map[string]string
	unused map[string]string
}

func readPage(t *testing.T) *page {
	text, err := os.ReadFile(node.Path(t, "docs/kubeadm.md"))
	must(t, err)
	blocks := map[string]string{}
	for _, section := range strings.Split(string(text), "\n## ") {
		heading, _, _ := strings.Cut(section, "\n")
		for i, found := range regexp.MustCompile("(?s)```\\w+\n(.*?)```").FindAllStringSubmatch(section, -1) {
			blocks[fmt.Sprint(heading, " ", i+1)] = found[1]
		}
	}
	return &page{t: t, blocks: blocks, unused: maps.Clone(blocks)}
}

// block returns a block in which pairs of texts are replaced.
func (p *page) block(name string, replacements ...string) string {
	p.t.Helper()
	code, found := p.blocks[name]
	if !found {
		p.t.Fatalf("the page has no block %q", name)
	}
	delete(p.unused, name)
	return strings.NewReplacer(replacements...).Replace(code)
}

// additions has all that is added to the page's commands. There is no terminal for questions, and the hosts have no
// add-ons, no registry, no systemd and no default route.
var additions = strings.NewReplacer(
	"mainstay trial", "mainstay trial --yes",
	"mainstay member remove", "mainstay member remove --yes",
	"mainstay undo", "mainstay undo --yes",
	"kubeadm upgrade apply", "kubeadm upgrade apply --yes --skip-phases=addon --ignore-preflight-errors=all",
	"kubeadm upgrade node --", "kubeadm upgrade node --skip-phases=addon --ignore-preflight-errors=all --",
	"kubeadm join", "kubeadm join "+node.JoinFlags,
	"--upload-certs", "--upload-certs --config=/run/node/kubeadm.yaml",
)

// run runs a block on a host, and returns its output. The replacements come before those of NODE and ADDRESS.
func (p *page) run(host node.Host, name string, replacements ...string) string {
	p.t.Helper()
	return p.shell(host, p.block(name, slices.Concat(replacements, []string{"NODE", host.Name, "ADDRESS", host.Address})...))
}

// shell runs commands on a host, and logs them with their output.
func (p *page) shell(host node.Host, commands string) string {
	p.t.Helper()
	began := time.Now()
	out, err := p.try(host, commands)
	must(p.t, err)
	p.t.Logf("on %s, in %.0f s:\n%s", host.Name, time.Since(began).Seconds(), out)
	return out
}

// try is like shell, but returns a failure and logs nothing.
func (p *page) try(host node.Host, commands string) (string, error) {
	script := fmt.Sprintf("exec 2>&1; export HOME=%s PATH=%s:$PATH; mkdir -p ~; cd; set -x\n%s",
		home, strings.TrimSuffix(p.Mainstay, "/mainstay"), additions.Replace(commands))
	return p.Try("", "nsenter", host.Enter("bash", "-e", "-o", "pipefail", "-c", script)...)
}

// await repeats commands on a host until they succeed, and returns their output.
func (p *page) await(host node.Host, commands string) (out string) {
	p.t.Helper()
	p.Await(commands, func() (err error) {
		out, err = p.try(host, commands)
		return err
	})
	p.t.Logf("on %s:\n%s", host.Name, out)
	return out
}

// find returns the first group of a pattern in a command's output.
func (p *page) find(pattern, out string) string {
	p.t.Helper()
	found := regexp.MustCompile(pattern).FindStringSubmatch(out)
	if found == nil {
		p.t.Fatalf("no %s in %s", pattern, out)
	}
	return found[1]
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
