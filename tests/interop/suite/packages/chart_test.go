package packages

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"helm.sh/helm/v3/pkg/chart/loader"
	"helm.sh/helm/v3/pkg/chartutil"
	"helm.sh/helm/v3/pkg/engine"
	apps "k8s.io/api/apps/v1"
	core "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/client-go/kubernetes/scheme"
	"sigs.k8s.io/yaml"
)

// everything is a values file that overrides every value of the chart.
const everything = `
replicas: 5
image: {repository: registry.test/mainstay, tag: "1.2.3", pullPolicy: Always}
imagePullSecrets: [{name: login}]
storage: {size: 20Gi, className: fast}
env: {ETCD_QUOTA_BACKEND_BYTES: "8589934592"}
tls: {clientSecret: client-certificate, peerSecret: peer-certificate}
encryption: {keySecret: encryption-key}
resources: {limits: {memory: 2Gi}, requests: {cpu: "1"}}
nodeSelector: {disk: nvme}
tolerations: [{key: etcd, operator: Exists, effect: NoSchedule}]
affinity: {podAntiAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: zone}]}}
clusterDomain: kube.test
`

// TestChartRenders renders the chart with Helm's own engine. Kubernetes must know every field of
// the resulting objects.
func TestChartRenders(t *testing.T) {
	for name, values := range map[string]string{"default": "", "one": "replicas: 1", "everything": everything} {
		t.Run(name, func(t *testing.T) {
			set, services := objects(t, values)
			pod := set.Spec.Template
			if set.Spec.ServiceName == "" || services[set.Spec.ServiceName].Spec.ClusterIP != core.ClusterIPNone {
				t.Errorf("pods get no names of %q", set.Spec.ServiceName)
			}
			hasKey := slices.Contains(pod.Spec.Containers[0].Env, core.EnvVar{Name: "ETCD_ENCRYPTION_KEY_FILE", Value: "/etc/encryption/key"})
			if hasKey != (values == everything) || len(pod.Spec.Volumes)+1 != len(pod.Spec.Containers[0].VolumeMounts) {
				t.Errorf("the key is given: %t; the volumes are %v", hasKey, pod.Spec.Volumes)
			}
			ports := map[string]bool{}
			for _, port := range pod.Spec.Containers[0].Ports {
				ports[port.Name] = true
			}
			for _, service := range services {
				if !maps.Equal(service.Spec.Selector, set.Spec.Selector.MatchLabels) {
					t.Errorf("%s selects %v", service.Name, service.Spec.Selector)
				}
				for _, port := range service.Spec.Ports {
					if !ports[port.TargetPort.StrVal] {
						t.Errorf("%s leads to %s, which is no port of %v", service.Name, port.TargetPort.StrVal, ports)
					}
				}
			}
			for name, value := range set.Spec.Selector.MatchLabels {
				if pod.Labels[name] != value {
					t.Errorf("pods are not selected by %s=%s: %v", name, value, pod.Labels)
				}
			}
		})
	}
}

// TestChartSpreads checks that an affinity for a pool of nodes keeps the members apart.
func TestChartSpreads(t *testing.T) {
	set, _ := objects(t, "affinity: {nodeAffinity: {}}")
	pod := set.Spec.Template.Spec
	if pod.Affinity.NodeAffinity == nil || pod.Affinity.PodAntiAffinity == nil {
		t.Errorf("the affinity is %v", pod.Affinity)
	}
	for values, key := range map[string]string{
		"": core.LabelTopologyZone,
		"topologySpreadConstraints: [{maxSkew: 1, topologyKey: rack, whenUnsatisfiable: DoNotSchedule}]": "rack",
	} {
		set, _ := objects(t, values)
		spread := set.Spec.Template.Spec.TopologySpreadConstraints
		if len(spread) != 1 || spread[0].TopologyKey != key || !maps.Equal(spread[0].LabelSelector.MatchLabels, set.Spec.Selector.MatchLabels) {
			t.Errorf("with %q, pods are spread by %v", values, spread)
		}
	}
}

// objects renders the chart like `helm install store`. It returns the StatefulSet and the services
// by name.
func objects(t *testing.T, values string) (*apps.StatefulSet, map[string]*core.Service) {
	t.Helper()
	chart, err := loader.Load(release(t, "mainstay-chart-*.tgz"))
	if err != nil {
		t.Fatal(err)
	}
	// Without a cluster, the chart needs these choices.
	given := map[string]any{"secureDefaults": false, "existingCluster": false}
	if err := yaml.Unmarshal([]byte(values), &given); err != nil {
		t.Fatal(err)
	}
	for key := range given {
		if _, known := chart.Values[key]; !known {
			t.Fatalf("the chart has no value %s", key)
		}
	}
	options := chartutil.ReleaseOptions{Name: "store", Namespace: "data", IsInstall: true}
	filled, err := chartutil.ToRenderValues(chart, given, options, nil)
	if err != nil {
		t.Fatal(err)
	}
	texts, err := engine.Render(chart, filled)
	if err != nil {
		t.Fatal(err)
	}
	var set *apps.StatefulSet
	services := map[string]*core.Service{}
	for _, name := range slices.Sorted(maps.Keys(texts)) {
		if !strings.HasSuffix(name, ".yaml") {
			continue
		}
		for document := range strings.SplitSeq(texts[name], "\n---\n") {
			switch object := decode(t, name, document).(type) {
			case *apps.StatefulSet:
				set = object
			case *core.Service:
				services[object.Name] = object
			}
		}
	}
	if set == nil {
		t.Fatalf("there is no StatefulSet in %v", texts)
	}
	return set, services
}

// decode returns an error for fields that the type of the object does not have.
func decode(t *testing.T, name, document string) runtime.Object {
	t.Helper()
	if strings.TrimSpace(document) == "" {
		return nil
	}
	strict := serializer.NewCodecFactory(scheme.Scheme, serializer.EnableStrict).UniversalDeserializer()
	object, _, err := strict.Decode([]byte(document), nil, nil)
	if err != nil {
		t.Fatalf("%s: %v\n%s", name, err, document)
	}
	return object
}
