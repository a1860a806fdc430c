package chart

import (
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"mainstay.dev/tests/interop/kubeadm/node"
)

// secured has the values of a cluster for production.
const secured = `
secureDefaults: true
tls: {generate: true, users: [shop]}
auth: {enabled: true}
encryption: {keySecret: volume-key}
backup: {to: "s3://backups/store", secret: bucket, encryptTo: none}
ui: true
serviceAccount: {create: true}
quotas: [{prefix: unused/, bytes: 1Mi}]
autoMaintenance: {enabled: true}
networkPolicy: {enabled: true, clients: [{ipBlock: {cidr: ` + node.Address + `/32}}]}
env: {ETCD_QUOTA_BACKEND_BYTES: 8589934592}
`

// unusual has chart values that the other tests do not set.
const unusual = `
secureDefaults: true
tls: {certManager: {issuerRef: {name: own, kind: ClusterIssuer}}}
auth: {enabled: true}
encryption: {keySecret: volume-key}
backup: {to: /backups/store, schedule: every 1h, keep: last=2, compress: true, encryptTo: none}
extraVolumes: [{name: backups, hostPath: {path: /var/lib/backups}}]
extraVolumeMounts: [{name: backups, mountPath: /backups}]
podMonitor: {enabled: true, labels: {release: prometheus}}
alerts: {enabled: true, labels: {release: prometheus}}
podLabels: {team: shop}
podAnnotations: {owner: shop}
serviceAccountName: default
resources: {requests: {memory: 64Mi}}
`

func TestOnKubernetes(t *testing.T) {
	if !node.Inside(t) {
		return
	}
	n := node.Start(t, "3.7.5-mainstay.1")
	t.Run("life", func(t *testing.T) { life(newRelease(t, n)) })
	t.Run("defaults", func(t *testing.T) { useDefaults(newRelease(t, n)) })
	t.Run("releases", func(t *testing.T) { changeReleases(newRelease(t, n)) })
	t.Run("cert-manager", func(t *testing.T) { useCertManager(newRelease(t, n)) })
	t.Run("rendered", func(t *testing.T) { applyRendered(newRelease(t, n)) })
	t.Run("alone", func(t *testing.T) { stayAlone(newRelease(t, n)) })
}

// life takes a secured release from its installation to a restore.
func life(r *release) {
	bucket := r.startBucket()
	r.newKey("encryption", "volume-key")
	encrypted := "--set=backup.encryptTo=" + r.newKey("backup", "backup-key")
	r.install(secured, encrypted, "--set=replicas=1")
	r.tls = r.identity("store-mainstay-user-root")
	w := r.startWrites()
	w.check(1)
	r.checkAccess()

	firstPod := func() string {
		return r.kubectl("get", "pod", pod(0), "--output=jsonpath={.metadata.uid} {.status.containerStatuses[0].restartCount}")
	}
	before := firstPod()
	for _, replicas := range []int{3, 5, 3} {
		r.upgrade(fmt.Sprint("replicas: ", replicas))
		w.check(replicas)
	}
	if after := firstPod(); after != before {
		r.t.Errorf("scaling has restarted the first pod: %s, then %s", before, after)
	}

	r.refuses("fullnameOverride", "upgrade", "fullnameOverride: other", "--reuse-values")

	r.Tag(node.Image, "node.test/mainstay:next")
	// Kubernetes would now restart the last pod without waiting for the first, which cannot start.
	r.kubectl("set", "image", "pod/"+pod(0), "etcd=node.test/missing")
	r.kubectl("wait", "pod/"+pod(0), "--for=condition=Ready=false", "--timeout="+node.Timeout.String())
	revision := func() string {
		return r.kubectl("get", "statefulset/store-mainstay", "--output=jsonpath={.status.updateRevision}")
	}
	unchanged := revision()
	r.refuses("stop-check", "upgrade", "image: {repository: node.test/mainstay, tag: next}", "--reuse-values")
	if revision() != unchanged {
		r.t.Error("an upgrade has begun although a member is down")
	}
	r.kubectl("delete", "pod", pod(0))
	w.check(3)
	before = firstPod()
	r.upgrade("image: {repository: node.test/mainstay, tag: next}")
	w.check(3)
	if firstPod() == before {
		r.t.Error("the upgrade has left the first pod running")
	}

	for _, ordinal := range []int{0, 2} {
		r.replace(ordinal, 3)
		w.check(3)
	}
	if page := r.get("https://" + r.service() + ":2379/ui/"); !strings.Contains(page, "<html") {
		r.t.Errorf("the page is %.200q", page)
	}

	// Writes that have not reached the bucket yet would be lost with the volumes.
	r.awaitBackup(w)
	for _, dir := range []string{bucket, r.volume(0), r.volume(1), r.volume(2)} {
		if r.hasWritesInClear(dir) {
			r.t.Errorf("%s is not encrypted", dir)
		}
	}
	r.uninstall()
	restore := "--set=restore.from=s3://backups/store,restore.keySecret=backup-key"
	r.refuses("data-store-mainstay-0", "install", secured, encrypted, restore)
	r.kubectl("delete", "pvc", "--selector=app.kubernetes.io/name=mainstay,app.kubernetes.io/instance=store")
	w.resume()
	r.install(secured, encrypted, restore)
	w.check(3)
	r.checkAccess()
	r.awaitBackup(w)
}

// useDefaults installs without any choice, and rolls back.
func useDefaults(r *release) {
	r.install("replicas: 1")
	r.tls = r.identity("store-mainstay-user-root")
	w := r.startWrites()
	w.check(1)
	if status := r.kubectl("exec", pod(0), "--container=etcd", "--", "mainstay", "etcdctl", "auth", "status"); !strings.Contains(status, "true") {
		r.t.Error("there is no login:", status)
	}
	must(r.t, r.try("upgrade", "replicas: 3", "--reset-values"))
	w.check(3)
	if _, err := r.Try("", r.helm, "rollback", "store", "1", "--namespace="+r.namespace); err == nil || !strings.Contains(err.Error(), "store-mainstay-rollback") {
		r.t.Fatal("a rollback to one member is not refused by its job:", err)
	}
	w.check(3)
	r.Run(r.helm, "rollback", "store", "2", "--namespace="+r.namespace)
	w.check(3)
}

// useCertManager creates a three-member cluster with the certificates that the chart requests from cert-manager.
func useCertManager(r *release) {
	r.allowKinds()
	all := render(r.t, unusual, "--namespace="+r.namespace)
	r.issue(all)
	r.newKey("encryption", "volume-key")
	must(r.t, os.Mkdir("/var/lib/backups", 0o700))
	must(r.t, os.Chown("/var/lib/backups", 65532, 65532))
	r.install(unusual)
	r.tls = r.identity("store-mainstay-user-root")
	w := r.startWrites()
	w.check(3)
	r.replace(0, 3)
	w.check(3)

	rules, err := json.Marshal(at(all["PrometheusRule/store-mainstay"], "spec"))
	must(r.t, err)
	names := regexp.MustCompile(`(?:etcd|mainstay)_\w+`).FindAllString(string(rules), -1)
	// This one has no series in a healthy cluster.
	names = slices.DeleteFunc(names, func(name string) bool { return name == "mainstay_finding" })
	r.Await("the metrics of the alerts, and a current backup", func() error {
		metrics := r.get("http://" + r.host(1) + ":2381/metrics")
		for _, name := range append(names, `mainstay_backup_state{state="current"} 1`) {
			if !strings.Contains(metrics, "\n"+name) {
				return fmt.Errorf("%s is missing", name)
			}
		}
		return nil
	})

	// The volumes outlive a release, and a new release reuses them.
	r.uninstall()
	r.install(unusual)
	w.check(3)
}

// applyRendered applies the rendered chart with kubectl: without Helm's releases and hooks, and without TLS.
func applyRendered(r *release) {
	apply := func(values string) {
		objects := r.Run("helm", "template", "store", r.chart, "--namespace="+r.namespace, "--set=secureDefaults=false,existingCluster=false,"+values)
		_, err := r.Try(objects, "kubectl", "apply", "--namespace="+r.namespace, "--filename=-")
		must(r.t, err)
	}
	apply("replicas=1")
	w := r.startWrites()
	w.check(1)
	// The two new pods are a majority of the cluster that their flags describe, but must not form a second
	// cluster.
	apply("replicas=3")
	for _, ordinal := range []int{1, 2} {
		r.awaitLog(ordinal, "answers for cluster", 1)
	}
	apply("replicas=3,existingCluster=true")
	w.check(3)

	r.newKey("encryption", "volume-key")
	apply("replicas=3,existingCluster=true,encryption.keySecret=volume-key")
	for _, ordinal := range []int{2, 1, 0} {
		r.awaitLog(ordinal, "is not encrypted, but a key was given", 1)
		r.loseVolume(ordinal)
	}
	w.check(3)
	if r.hasWritesInClear(r.volume(0)) {
		r.t.Error("the new volume is not encrypted")
	}
}

// stayAlone repairs a failed installation of one member without TLS. If its volume is lost, the member
// must not start empty.
func stayAlone(r *release) {
	r.refuses("", "install", "{secureDefaults: false, replicas: 1, image: {tag: missing, pullPolicy: Never}}", "--timeout=10s")
	r.refuses("replicas cannot change", "upgrade", "replicas: 3")
	must(r.t, r.try("upgrade", "replicas: 1"))
	w := r.startWrites()
	w.check(1)
	if !r.hasWritesInClear(r.volume(0)) {
		r.t.Error("keys in clear are not found")
	}
	// A scale-up can be reverted if the new members never got a volume.
	r.kubectl("create", "quota", "one", "--hard=persistentvolumeclaims=1")
	r.upgrade("replicas: 3")
	r.upgrade("replicas: 1")
	r.kubectl("delete", "quota", "one")
	w.check(1)

	r.loseVolume(0)
	count := len(w.acknowledged())
	r.awaitLog(0, "cannot join the cluster yet", 3)
	if len(w.acknowledged()) != count {
		r.t.Error("a member without data has accepted writes")
	}
}
