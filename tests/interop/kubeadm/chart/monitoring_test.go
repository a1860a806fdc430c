package chart

import (
	"encoding/json"
	"testing"
)

// TestMonitoring: Alertmanager's usual rule lets a critical alert silence the warnings with its namespace and name.
func TestMonitoring(t *testing.T) {
	all := render(t, unusual, "--namespace=shop", "--set=dashboard.enabled=true")
	severities := map[any]any{}
	for _, rule := range at(all["PrometheusRule/store-mainstay"], "spec.groups.store-mainstay.rules").([]any) {
		name, severity := at(rule, "alert"), at(rule, "labels.severity")
		if at(rule, "labels.namespace") != "shop" || at(rule, "labels.job") != "shop/store-mainstay" {
			t.Errorf("%s does not name its release: %v", name, at(rule, "labels"))
		}
		if severities[name] != nil || (severity != "critical" && severity != "warning") {
			t.Errorf("%s has more than one severity", name)
		}
		severities[name] = severity
	}
	const dashboard = "ConfigMap/store-mainstay-dashboard"
	if text := at(all[dashboard], "data").(map[string]any)["mainstay.json"].(string); !json.Valid([]byte(text)) {
		t.Errorf("the dashboard is not JSON: %s", text)
	}
	if render(t, "")[dashboard] != nil {
		t.Error("the dashboard is there without being asked for")
	}
}
