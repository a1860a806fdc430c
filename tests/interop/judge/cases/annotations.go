package cases

import (
	"strings"

	"mainstay.dev/tests/interop/judge/tree"
)

// wellKnown has, by kind, annotations and labels that Kubernetes documents, each with values to try.
// The entries for Pod are also tried in pod templates.
var wellKnown = map[string][][]string{
	"Pod": {
		{"annotations", "kubernetes.io/config.mirror", "x"},
		{"annotations", "controller.kubernetes.io/pod-deletion-cost", "1", "-1", "+1", "01", "x", "2147483648"},
		{"annotations", "scheduler.alpha.kubernetes.io/tolerations", "[]", "x", `[{"key":"a","operator":"Bogus"}]`},
		{"annotations", "scheduler.alpha.kubernetes.io/critical-pod", ""},
		{"annotations", "seccomp.security.alpha.kubernetes.io/pod", "runtime/default", "docker/default", "unconfined", "localhost/a", "localhost/../a", "x"},
		{"annotations", "container.seccomp.security.alpha.kubernetes.io/main", "runtime/default", "localhost/a", "x"},
		{"annotations", "container.apparmor.security.beta.kubernetes.io/main", "runtime/default", "unconfined", "localhost/a", "localhost/", "", "x"},
		{"annotations", "container.apparmor.security.beta.kubernetes.io/absent", "runtime/default"},
	},
	"Service": {
		{"annotations", "service.kubernetes.io/topology-mode", "Auto", "x"},
		{"annotations", "service.kubernetes.io/topology-aware-hints", "Auto", "Disabled"},
		{"annotations", "service.beta.kubernetes.io/load-balancer-source-ranges", "192.0.2.0/24", "192.0.2.0/24, 198.51.100.0/24", "x", ""},
	},
	"Node": {
		{"annotations", "scheduler.alpha.kubernetes.io/taints", "[]", "x", `[{"key":"a","effect":"Bogus"}]`},
		{"annotations", "scheduler.alpha.kubernetes.io/preferAvoidPods", "{}", "x", `{"preferAvoidPods":[{"podSignature":{}}]}`},
	},
	"Namespace": {
		{"labels", "kubernetes.io/metadata.name", "other"},
		{"labels", "pod-security.kubernetes.io/enforce", "baseline", "x"},
		{"labels", "pod-security.kubernetes.io/warn-version", "latest", "v1.30", "1.30"},
		{"labels", "pod-security.kubernetes.io/unknown", "x"},
	},
	"Secret":                {{"annotations", "kubernetes.io/service-account.name", "", "a"}},
	"ServiceAccount":        {{"annotations", "kubernetes.io/enforce-mountable-secrets", "true"}},
	"Endpoints":             {{"annotations", "endpoints.kubernetes.io/over-capacity", "truncated"}},
	"EndpointSlice":         {{"labels", "endpointslice.kubernetes.io/managed-by", "endpointslice-controller.k8s.io"}},
	"PersistentVolume":      {{"annotations", "volume.beta.kubernetes.io/storage-class", "a"}, {"annotations", "volume.beta.kubernetes.io/mount-options", "ro"}},
	"PersistentVolumeClaim": {{"annotations", "volume.beta.kubernetes.io/storage-class", "a", ""}},
	"Ingress":               {{"annotations", "kubernetes.io/ingress.class", "a"}},
	"DaemonSet":             {{"annotations", "deprecated.daemonset.template.generation", "3", "-1", "x"}},
	"Deployment":            {{"annotations", "deprecated.deployment.rollback.to", "1", "-1", "x"}},
	"HorizontalPodAutoscaler": {
		{"annotations", "autoscaling.alpha.kubernetes.io/metrics", "x", "[]", `[{"type":"Pods","pods":{"metricName":"m","targetAverageValue":"1"}}]`, `[{"type":"Pods"}]`},
		{"annotations", "autoscaling.alpha.kubernetes.io/behavior", "x", "{}"},
		{"annotations", "autoscaling.alpha.kubernetes.io/conditions", "x", `[{"type":"AbleToScale","status":"True"}]`},
	},
	"CustomResourceDefinition":   {{"annotations", "api-approved.kubernetes.io", "unapproved", "https://a.invalid", "x"}},
	"FlowSchema":                 {{"annotations", "apf.kubernetes.io/autoupdate-spec", "false", "x"}},
	"PriorityLevelConfiguration": {{"annotations", "apf.kubernetes.io/autoupdate-spec", "false", "x"}},
}

// wellKnownMistake adds an entry of wellKnown to the metadata at a site.
func wellKnownMistake(kind string, s *site) mistake {
	if strings.HasSuffix(s.general, "template.metadata") {
		kind = "Pod"
	}
	var edits []tree.Edit
	for _, row := range wellKnown[kind] {
		for _, value := range row[2:] {
			edits = append(edits, set(value, s.path.With(row[0], row[1])...))
		}
	}
	return mistake{"well-known key", float64(len(edits)), len(edits), func(i int) []tree.Edit { return edits[i : i+1] }}
}
