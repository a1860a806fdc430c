package takeover

import (
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"strings"
	"testing"
)

// TestNoProxy compares the table of the crate `dial` with Go. A row has d for each server that is reached directly, and p
// for the proxy. Nothing is dialled. Go reads its environment once, so each row needs a process.
func TestNoProxy(t *testing.T) {
	const file = "../../../../crates/net/dial/src/no_proxy.tsv"
	lines := strings.Split(strings.TrimSuffix(string(must(os.ReadFile(file))), "\n"), "\n")
	if os.Getenv("PRINT_ROW") != "" {
		for _, server := range strings.Fields(lines[0])[1:] {
			proxy := must(http.ProxyFromEnvironment(&http.Request{URL: &url.URL{Scheme: "https", Host: server}}))
			fmt.Print(map[bool]string{true: "d", false: "p"}[proxy == nil])
		}
		fmt.Println()
		return
	}
	for _, line := range lines[1:] {
		list, wanted, _ := strings.Cut(line, "\t")
		command := exec.Command(os.Args[0], "-test.run=^TestNoProxy$")
		command.Env = []string{"PRINT_ROW=1", "HTTPS_PROXY=proxy.test", "NO_PROXY=" + list}
		if got, _, _ := strings.Cut(string(must(command.Output())), "\n"); got != wanted {
			t.Errorf("Go has the row %s\t%s", list, got)
		}
	}
}
