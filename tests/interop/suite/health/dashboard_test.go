package health

import (
	"encoding/json"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"strings"
	"testing"

	"mainstay.dev/tests/interop/starter"
	"mainstay.dev/tests/interop/suite/harness"
)

const prometheus = repository + "/tests/interop/prometheus/packages/debian/usr/bin/prometheus"

// TestDashboard gives Prometheus a cluster with every feature and a problem. Each query of the dashboard must have a result.
func TestDashboard(t *testing.T) {
	t.Parallel()
	if _, err := os.Stat(prometheus); err != nil {
		harness.Missing(t, "Prometheus is missing: run tests/interop/prometheus/install")
	}
	c := start(t, shape{voters: "mmm", hasTLS: true, isProtected: true})
	c.expect(c.root, 0, "quota set shop/ --keys 1")
	targets := c.join(func(m *member) string { return "'" + m.metrics + "'" })
	config := "scrape_configs: [{job_name: shop, scrape_interval: 1s, static_configs: [{targets: [" + targets + "]}]}]"
	c.check(os.WriteFile(c.path("prometheus.yaml"), []byte(config), 0o600))
	server := starter.Run(t, exec.Command(prometheus, "--config.file="+c.path("prometheus.yaml"),
		"--storage.tsdb.path="+c.path("series"), "--web.listen-address=127.0.0.1:0"))
	address, err := server.AwaitLog(t.Context(), limit, `"Listening on" address=(\S+)\s`)
	c.check(err)

	var dashboard struct {
		Panels []struct{ Targets []struct{ Expr string } }
	}
	text, err := os.ReadFile(repository + "/packaging/chart/dashboards/mainstay.json")
	c.check(err)
	c.check(json.Unmarshal(text, &dashboard))
	ask := func(expression, job string) string {
		query := strings.NewReplacer("$job", job, "$__rate_interval", "1m").Replace(expression)
		_, answer := harness.Fetch(t, "http://"+address+"/api/v1/query?query="+url.QueryEscape(query))
		return answer
	}
	asked := 0
	for _, panel := range dashboard.Panels {
		for _, target := range panel.Targets {
			asked++
			c.eventually(func() error {
				c.run(c.root, "put shop/a 1")
				if answer := ask(target.Expr, "shop"); !strings.Contains(answer, `"value"`) || strings.Contains(answer, "NaN") {
					return fmt.Errorf("%s: %s", target.Expr, answer)
				}
				return nil
			})
			if answer := ask(target.Expr, "other"); !strings.Contains(answer, `"result":[]`) {
				t.Errorf("%s shows something for a cluster that is not scraped: %s", target.Expr, answer)
			}
		}
	}
	if asked == 0 {
		t.Error("the dashboard has no query")
	}
}
