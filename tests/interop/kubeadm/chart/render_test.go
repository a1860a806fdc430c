package chart

import (
	"fmt"
	"os"
	"os/exec"
	"reflect"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"mainstay.dev/tests/interop/kubeadm/node"
)

// firstValues changes every value that the first chart had.
const firstValues = `
replicas: 5
image: {repository: registry.test/mainstay, tag: "1.2.3", pullPolicy: Always}
imagePullSecrets: [{name: login}]
storage: {size: 20Gi, className: fast}
env: {ETCD_QUOTA_BACKEND_BYTES: "8589934592", ETCD_REPLACE_LOST_MEMBER: "true"}
tls: {clientSecret: client-certificate, peerSecret: peer-certificate}
encryption: {keySecret: encryption-key}
resources: {limits: {memory: 2Gi}, requests: {cpu: "1"}}
nodeSelector: {disk: nvme}
tolerations: [{key: etcd, operator: Exists, effect: NoSchedule}]
affinity: {podAntiAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: zone}]}}
clusterDomain: kube.test
`

// helms has the directories of both major versions of Helm.
var helms = []string{"conda", "helm3"}

// helm runs with the choices that a tool which only renders must make, unless the values have others.
func helm(t *testing.T, version, values string, args ...string) (string, error) {
	return helmAlone(t, version, values, append(args, "--values="+node.Path(t, "tests/interop/kubeadm/chart/testdata/rendered.yaml"))...)
}

func helmAlone(t *testing.T, version, values string, args ...string) (string, error) {
	cmd := exec.Command(node.Installed(t, version+"/bin/helm"), append(args, "--values=-")...)
	// These commands must not find a cluster of the user's.
	cmd.Env, cmd.Stdin = []string{"HOME=" + t.TempDir()}, strings.NewReader(values)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// objects has rendered objects by kind and name.
type objects map[string]any

func render(t *testing.T, values string, flags ...string) objects {
	t.Helper()
	return renderChart(t, node.Path(t, "packaging/chart"), values, flags...)
}

func renderChart(t *testing.T, chart, values string, flags ...string) objects {
	t.Helper()
	out, err := helm(t, helms[0], values, append([]string{"template", "store", chart}, flags...)...)
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return parse(t, out)
}

func parse(t *testing.T, out string) objects {
	t.Helper()
	all := objects{}
	for document := range strings.SplitSeq(out, "\n---\n") {
		var object any
		must(t, yaml.UnmarshalStrict([]byte(document), &object))
		all[fmt.Sprintf("%s/%s", at(object, "kind"), at(object, "metadata.name"))] = object
	}
	return all
}

// at follows a dotted path. In a list, a step is the name of an item.
func at(value any, path string) any {
	for step := range strings.SplitSeq(path, ".") {
		switch parent := value.(type) {
		case map[string]any:
			value = parent[step]
		case []any:
			value = nil
			for _, item := range parent {
				if at(item, "name") == step {
					value = item
				}
			}
		default:
			return nil
		}
	}
	return value
}

const (
	set       = "StatefulSet/store-mainstay"
	container = "spec.template.spec.containers.etcd"
)

func TestLint(t *testing.T) {
	page, err := os.ReadFile(node.Path(t, "docs/chart.md"))
	must(t, err)
	documented, _, _ := strings.Cut(strings.Split(string(page), "```yaml")[1], "```")
	for _, version := range helms {
		for _, values := range []string{"", firstValues, secured, unusual, documented} {
			if out, err := helm(t, version, values, "lint", "--strict", node.Path(t, "packaging/chart")); err != nil {
				t.Errorf("%s with %s: %s", version, values, out)
			}
		}
	}
}

func TestWrongValuesAreRefusedByName(t *testing.T) {
	for values, name := range map[string]string{
		"replicas: three":                 "replicas",
		"replicas: 0":                     "replicas",
		"replicas: 2.5":                   "replicas",
		"replica: 3":                      "replica",
		"image: {pullPolicy: never}":      "pullPolicy",
		"storage: {size: 8GB}":            "size",
		"env: {ETCD_UI: [yes]}":           "ETCD_UI",
		"env: {KEY: {secretKeyRef: {}}}":  "KEY",
		"extraVolumes: [{emptyDir: {}}]":  "extraVolumes",
		"resources: {limit: {cpu: 1}}":    "limit",
		"ui: 'false'":                     "ui",
		"auth: {enable: true}":            "enable",
		"auth: {enabled: true}":           "auth.enabled",
		"tls: {users: [ann]}":             "tls.users",
		"tls: {secret: My_Secret}":        "secret",
		"backup: {to: bucket/folder}":     "to",
		"backup: {to: /backups}":          "backup.to",
		"backup: {schedule: '0 * * * *'}": "schedule",
		"backup: {encryptTo: age1}":       "backup.to",
		"restore: {at: 1h ago}":           "restore.from",
		"restore: {exact: true}":          "restore.from",

		"secureDefaults: true":                                                  "another authority each time",
		"{secureDefaults: true, tls: {generate: false}}":                        "secureDefaults=false",
		"{secureDefaults: true, tls: {clientSecret: own}}":                      "secureDefaults=false",
		"{secureDefaults: true, tls: {secret: own}, auth: {enabled: false}}":    "secureDefaults=false",
		"{encryption: {keySecret: k}, backup: {to: 's3://a/b'}}":                "backup.encryptTo",
		"backup: {schedule: every day}":                                         "schedule",
		"backup: {keep: 30d}":                                                   "keep",
		"backup: {to: 's3://a/b', encryptTo: age1...}":                          "whole public key",
		"backup: {to: 's3://a/b', encryptTo: AGE-SECRET-KEY-1A}":                "private key",
		"image: {digest: abc}":                                                  "digest",
		"autoMaintenance: {retention: a day}":                                   "retention",
		"tls: {generate: true, peerSecret: own}":                                "tls.generate",
		"tls: {certManager: {issuerRef: {kind: Issuer}}}":                       "issuerRef.name",
		"{existingCluster: true, tls: {generate: true}}":                        "existingCluster",
		"{restore: {from: /ab}, extraVolumeMounts: [{name: a, mountPath: /a}]}": "restore.from",
	} {
		for _, version := range helms {
			if out, err := helm(t, version, values, "template", "store", node.Path(t, "packaging/chart")); err == nil || !strings.Contains(out, name) {
				t.Errorf("%s does not refuse %s for %s: %.300s", version, values, name, out)
			}
		}
	}
}

func TestRenderingNeedsChoices(t *testing.T) {
	for _, version := range helms {
		for values, name := range map[string]string{"existingCluster: false": "secureDefaults", "secureDefaults: false": "existingCluster"} {
			if out, err := helmAlone(t, version, values, "template", "store", node.Path(t, "packaging/chart")); err == nil || !strings.Contains(out, name+" must be set") {
				t.Errorf("%s renders %s: %.300s", version, values, out)
			}
		}
	}
	all := render(t, "{secureDefaults: true, tls: {secret: own}, restore: {from: 's3://a/b', flags: [--plaintext]}}")
	if all["Secret/store-mainstay-authority"] != nil || at(all["Job/store-mainstay-setup"], "spec.template.spec.containers.enable") == nil {
		t.Error("a release with its own certificates gets an authority, or no login")
	}
	if all["Job/store-mainstay-rollback"] != nil {
		t.Error("a tool that only renders would run the check of a rollback")
	}
	if args := fmt.Sprint(at(all["Job/store-mainstay-restore"], "spec.template.spec.containers.restore.args")); !strings.HasSuffix(args, " --plaintext]") {
		t.Error("the restore has the flags", args)
	}
	if !strings.Contains(fmt.Sprint(all["PersistentVolumeClaim/data-store-mainstay-0"]), "compare-options:IgnoreExtraneous") {
		t.Error("Argo CD stays out of sync once the claim of the restore has left the manifests")
	}
}

func TestVariables(t *testing.T) {
	env := at(render(t, `env: {BYTES: 8589934592, RATE: 0.5, FLAG: false, NONE: null, ETCD_DATA_DIR: /var/lib/etcd/x,
  KEY: {valueFrom: {secretKeyRef: {name: s, key: k}}}}`)[set], container+".env")
	for path, value := range map[string]string{
		"BYTES.value": "8589934592", "RATE.value": "0.5", "FLAG.value": "false", "NONE.value": "",
		"ETCD_DATA_DIR.value": "/var/lib/etcd/x", "KEY.valueFrom.secretKeyRef.key": "k",
	} {
		if found := at(env, path); found != value {
			t.Errorf("%s is %v", path, found)
		}
	}
	if count := strings.Count(fmt.Sprint(env), "ETCD_DATA_DIR"); count != 1 {
		t.Errorf("a variable is given %d times", count)
	}
}

func TestValuesOfPlatformTeams(t *testing.T) {
	digest := "sha256:" + strings.Repeat("a", 64)
	all := render(t, `{fullnameOverride: db, image: {tag: v, digest: '`+digest+`'}, priorityClassName: high,
  podSecurityContext: {runAsNonRoot: true}, service: {type: NodePort, annotations: {a: b}}, extraContainers: [{name: side, image: s}],
  serviceAccount: {create: true, annotations: {role: r}}, restore: {from: 'gs://a/b'},
  backup: {to: 'gs://a/b', instanceCredentials: true, keep: 'last=2, points=1d'}}`)
	const pod = "spec.template.spec."
	for _, c := range [][3]string{
		{"StatefulSet/db", container + ".image", "mainstay:v@" + digest},
		{"StatefulSet/db", container + ".env.ETCD_BACKUP_INSTANCE_CREDENTIALS.value", "true"},
		{"StatefulSet/db", pod + "containers.side.image", "s"},
		{"StatefulSet/db", pod + "priorityClassName", "high"},
		{"StatefulSet/db", pod + "securityContext", "map[runAsNonRoot:true seccompProfile:map[type:RuntimeDefault]]"},
		{"Service/db", "spec.type", "NodePort"},
		{"Service/db", "metadata.annotations.a", "b"},
		{"ServiceAccount/db", "metadata.annotations.role", "r"},
		{"Job/db-restore", pod + "serviceAccountName", "db"},
	} {
		if found := fmt.Sprint(at(all[c[0]], c[1])); found != c[2] {
			t.Errorf("%s of %s is %s", c[1], c[0], found)
		}
	}
	if !strings.Contains(fmt.Sprint(all["Job/db-restore"]), "--instance-credentials") {
		t.Error("the restore does not use the identity of the workload")
	}
	for _, name := range []string{"Job/db-restore", "PersistentVolumeClaim/data-db-0"} {
		if text := fmt.Sprint(all[name]); all[name] == nil || strings.Contains(text, "helm.sh/hook") {
			t.Errorf("a tool that only renders would delete %s, or repeat it: %s", name, text)
		}
	}
}

func TestOnlyAnInstallationMayMakeACluster(t *testing.T) {
	for _, c := range []struct {
		values, flag     string
		founds, restores bool
	}{
		{"", "--is-upgrade=false", true, false},
		{"", "--is-upgrade", false, false},
		{"existingCluster: true", "--is-upgrade=false", false, false},
		{"restore: {from: 's3://a/b'}", "--is-upgrade=false", false, true},
		{"restore: {from: 's3://a/b'}", "--is-upgrade", false, false},
		{"{existingCluster: true, restore: {from: 's3://a/b'}}", "--is-upgrade=false", false, false},
	} {
		all := render(t, c.values, c.flag)
		founds, restores := strings.Contains(fmt.Sprint(all), "ETCD_INITIAL_CLUSTER:"), all["Job/store-mainstay-restore"] != nil
		if founds != c.founds || restores != c.restores {
			t.Errorf("%q with %s: founds %t, restores %t", c.values, c.flag, founds, restores)
		}
	}
}

func TestNetworkPolicyAllowsOnlyWhomItNames(t *testing.T) {
	// The expected number of allowed peers for each port. On the client port, the members count as one peer
	// and the jobs as another.
	for lists, expected := range map[string]map[float64]int{
		"": {2379: 2, 2380: 1},
		"clients: [{podSelector: {}}], metrics: [{namespaceSelector: {}}]": {2379: 3, 2380: 1, 2381: 1},
	} {
		policy := render(t, "networkPolicy: {enabled: true, "+lists+"}")["NetworkPolicy/store-mainstay"]
		peers := map[float64]int{}
		for _, rule := range at(policy, "spec.ingress").([]any) {
			for _, port := range at(rule, "ports").([]any) {
				peers[at(port, "port").(float64)] += len(at(rule, "from").([]any))
			}
		}
		if !reflect.DeepEqual(peers, expected) {
			t.Errorf("%q: %v", lists, peers)
		}
	}
}

func TestDefaultPolicyClosesOnlyThePeerPort(t *testing.T) {
	policy := render(t, "{secureDefaults: true, tls: {secret: own}}")["NetworkPolicy/store-mainstay"]
	isOpen := map[float64]bool{}
	for _, rule := range at(policy, "spec.ingress").([]any) {
		for _, ports := range at(rule, "ports").([]any) {
			first, isTCP := at(ports, "port").(float64)
			last, _ := at(ports, "endPort").(float64)
			for port := first; isTCP && at(rule, "from") == nil && port <= max(first, last); port++ {
				isOpen[port] = true
			}
		}
	}
	if isOpen[2380] || len(isOpen) != 65534 {
		t.Errorf("%d ports are open to all pods, among them 2380: %t", len(isOpen), isOpen[2380])
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
