package takeover

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"

	"mainstay.dev/tests/interop/judge/servers"
	"mainstay.dev/tests/interop/starter"
)

func TestTheSeriesOfKubePrometheusExist(t *testing.T) {
	t.Parallel()
	onBoth(t, func(t *testing.T, command []string) {
		a := start(t, newStore(t).URL, command, nil)
		a.want(201, "POST", "/apis/apiregistration.k8s.io/v1/apiservices", failingAPI)
		slowWebhook(t, []api{a}, func(any) {})
		a.get("/api/v1/endpoints")
		for _, series := range []string{
			`apiserver_request_sli_duration_seconds_bucket{component="apiserver",group="",resource="endpoints",scope="cluster",subresource="",verb="LIST",version="v1",le="30"}`,
			`apiserver_requested_deprecated_apis{group="",removed_release="",resource="endpoints",subresource="",version="v1"} 1`,
			`aggregator_unavailable_apiservice{name="v1.down.example.com"} 1`, `apiserver_storage_objects{resource="deployments.apps"}`,
			`apiserver_client_certificate_expiration_seconds_bucket{le="604800"}`, `kubernetes_build_info{`, `rest_client_requests_total{code="200"`,
			`workqueue_adds_total{name=`, `workqueue_depth{name=`, `workqueue_queue_duration_seconds_bucket{name=`,
		} {
			eventually(t, series, func() bool { return strings.Contains(a.want(200, "GET", "/metrics", ""), "\n"+series) })
		}
	})
}

// TestPrometheusAlerts runs the program in PROMETHEUS with the rules in KUBE_PROMETHEUS_RULES, which names kube-prometheus'
// manifests/kubernetesControlPlane-prometheusRule.yaml.
func TestPrometheusAlerts(t *testing.T) {
	if os.Getenv("KUBE_PROMETHEUS_RULES") == "" {
		t.Skip("KUBE_PROMETHEUS_RULES is not set")
	}
	s := newStore(t)
	a := start(t, s.URL, ours(), nil)
	_, rules, _ := strings.Cut(string(must(os.ReadFile(os.Getenv("KUBE_PROMETHEUS_RULES")))), "\nspec:\n")
	must(0, os.WriteFile(a.File("rules.yaml"), []byte(strings.ReplaceAll(rules, "for: 2m", "for: 5s")), 0o600))
	must(0, os.WriteFile(a.File("prometheus.yml"), fmt.Appendf(nil, `{global: {scrape_interval: 2s, evaluation_interval: 2s}, rule_files: [rules.yaml],
 scrape_configs: [{job_name: apiserver, scheme: https, tls_config: {insecure_skip_verify: true}, bearer_token: %s, static_configs: [{targets: [%q]}]}]}`,
		servers.Token, strings.TrimPrefix(a.URL, "https://")), 0o600))
	address := starter.KeepAddress(t)
	must(0, a.Accompany(os.Getenv("PROMETHEUS"), "--config.file=prometheus.yml", "--storage.tsdb.path=series", "--web.listen-address="+address))
	holds := func(query string) bool {
		a.send("MERGE", configMaps+"/a", "{}")
		response, err := http.PostForm("http://"+address+"/api/v1/query", map[string][]string{"query": {query}})
		if err != nil {
			return false
		}
		defer response.Body.Close()
		return strings.Contains(string(must(io.ReadAll(response.Body))), `"metric"`)
	}
	eventually(t, "scrapes", func() bool { return holds(`count_over_time(apiserver_request_total{verb="PATCH"}[5m]) > 3`) })
	if holds(`ALERTS{alertname="KubeAPIErrorBudgetBurn"}`) {
		t.Error("a healthy server has the alert")
	}
	s.put(pair{[]byte("/registry/configmaps/default/a"), []byte("damaged")})
	eventually(t, "the alert", func() bool { return holds(`ALERTS{alertname="KubeAPIErrorBudgetBurn",alertstate="firing"}`) })
}
