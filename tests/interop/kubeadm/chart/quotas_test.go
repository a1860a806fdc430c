package chart

import (
	"fmt"
	"strings"
	"testing"

	"mainstay.dev/tests/interop/kubeadm/node"
)

func TestRenderQuotas(t *testing.T) {
	job := render(t, `quotas:
- {prefix: /registry/, each: true, bytes: 40%}
- {prefix: "-$(a)", keys: 1000000, writeRate: 1 MiB/s}
- {user: shop, leases: 0}`)["Job/store-mainstay-setup"]
	for i, want := range []string{
		"--bytes=40% --keys=none --write-rate=none --each=true -- /registry/",
		"--bytes=none --keys=1000000 --write-rate=1 MiB/s --each=false -- -$$(a)",
		"--leases=0 --watches=none --for-user=shop",
	} {
		got := fmt.Sprint(at(job, fmt.Sprintf("spec.template.spec.initContainers.quota-%d.command", i)))
		if got != "[mainstay quota set --timeout=30s "+want+"]" {
			t.Errorf("entry %d: %s", i, got)
		}
	}
	for _, entry := range []string{"{bytes: 1Gi}", "{prefix: a, bytes: lots}", "{prefix: a, leases: 1}", "{prefix: a, user: b}"} {
		out, err := helm(t, helms[0], "quotas: ["+entry+"]", "template", "store", node.Path(t, "packaging/chart"))
		if err == nil || !strings.Contains(out, "quotas") {
			t.Errorf("%s is not refused by its name: %s", entry, out)
		}
	}
}
