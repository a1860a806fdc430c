package upgrade

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"sigs.k8s.io/yaml"

	"mainstay.dev/tests/interop/kubeadm/node"
)

// life is a cluster that follows docs/kubeadm.md. Its methods are the page's sections.
type life struct {
	*page
	// planes has the control-plane nodes that run. The first is never lost.
	planes []node.Host
	writes *writes
	// etcd is the program with which the cluster begins and ends.
	etcd      string
	publicKey string
}

func TestThePageLeadsFromEtcdToEtcd(t *testing.T) {
	if !node.Inside(t) {
		return
	}
	l := life{page: readPage(t), etcd: node.Path(t, "tests/interop/bin/etcd-3.6")}
	plane := node.Real(t)
	plane.Etcd, plane.IsBalanced, plane.Before = l.etcd, true, before
	plane.Prepare = func() {
		// All hosts inherit this mount.
		must(t, syscall.Mount("tmpfs", "/mnt", "tmpfs", 0, "mode=755"))
		must(t, os.Mkdir("/mnt/backups", 0o700))
	}
	l.Node = node.StartWith(t, plane)
	l.ImportRelease()
	l.JoinControlPlanes("second", "third")
	l.planes, l.writes = slices.Clone(l.Hosts), startWrites(t, l.Node)

	for _, section := range []func(){l.check, l.migrate, l.backUp, l.upgrade, l.forgetThePatch, l.replaceANode, l.undo, l.restore, l.rollBack} {
		section()
		l.writes.check(l.planes)
	}
	if len(l.unused) > 0 {
		t.Errorf("these blocks were not run: %q", slices.Sorted(maps.Keys(l.unused)))
	}
}

func (l *life) check() {
	for _, host := range l.planes {
		l.run(host, "Check 1")
	}
	l.run(l.planes[0], "Check 2")
	l.run(l.planes[0], "Check 3", "--for 1d", "--for 1m")
}

func (l *life) migrate() {
	var settings struct {
		Etcd struct{ Local map[string]any }
	}
	must(l.t, yaml.Unmarshal([]byte(l.block("Migrate 2", "REGISTRY", "node.test")), &settings))
	l.Tag(node.Image, fmt.Sprint("node.test/etcd:", settings.Etcd.Local["imageTag"]))
	l.configure(func(local map[string]any) { maps.Copy(local, settings.Etcd.Local) })
	l.restartMembers()
	for _, host := range l.planes {
		l.AwaitProgram(host, "etcd", l.Mainstay)
	}
}

// configure changes `etcd.local` in kubeadm's configuration, through the editor that the page opens.
func (l *life) configure(change func(local map[string]any)) {
	var configMap, cluster map[string]any
	must(l.t, yaml.Unmarshal([]byte(l.Run("kubectl", "get", "--namespace=kube-system", "configmap", "kubeadm-config", "--output=yaml")), &configMap))
	data := configMap["data"].(map[string]any)
	must(l.t, yaml.Unmarshal([]byte(data["ClusterConfiguration"].(string)), &cluster))
	change(cluster["etcd"].(map[string]any)["local"].(map[string]any))
	text, err := yaml.Marshal(cluster)
	must(l.t, err)
	data["ClusterConfiguration"] = string(text)
	text, err = yaml.Marshal(configMap)
	must(l.t, err)
	must(l.t, os.WriteFile(home+"/edited.yaml", text, 0o600))
	l.shell(l.planes[0], "export KUBE_EDITOR='cp edited.yaml'\n"+l.block("Migrate 1"))
}

func (l *life) restartMembers() {
	for _, host := range l.planes {
		l.run(host, "Migrate 3")
	}
}

func (l *life) backUp() {
	l.publicKey = l.find(`(age1\w+)`, l.run(l.planes[0], "Back up 1"))
	for _, host := range l.planes {
		l.installPatch(host)
	}
	l.restartMembers()
	l.checkBackup()
}

func (l *life) installPatch(host node.Host) {
	l.shell(host, "cp "+node.Path(l.t, "packaging/kubeadm/etcd-backup.yaml")+" .")
	l.run(host, "Back up 2", "age1...", l.publicKey)
}

// checkBackup requires a backup that has all writes so far, and that passes the page's checks.
func (l *life) checkBackup() {
	l.awaitBackup(time.Now())
	l.await(l.planes[0], "mainstay doctor")
	l.run(l.planes[0], "Back up 3")
}

// awaitBackup waits until the backup is complete up to a time after this one, and returns that in whole seconds.
func (l *life) awaitBackup(after time.Time) (until time.Time) {
	l.Await("the backup", func() error {
		out, err := l.try(l.planes[0], `mainstay backup show --from /mnt/backups | grep 'restorable from'`)
		if err != nil {
			return err
		}
		if until, err = time.Parse(time.RFC3339, l.find(`until (\S+Z)`, out)); !until.After(after) {
			return errors.Join(err, errors.New(out))
		}
		return nil
	})
	return until
}

func (l *life) upgrade() {
	l.run(l.planes[0], "Upgrade Kubernetes 1", "VERSION", node.Version)
	for _, host := range l.planes[1:] {
		l.run(host, "Upgrade Kubernetes 2")
	}
	for _, host := range l.planes {
		l.shell(host, "grep 'image: "+node.APIServer+"' /etc/kubernetes/manifests/kube-apiserver.yaml")
		l.AwaitProgram(host, "etcd", l.Mainstay)
	}
	l.checkBackup()
}

func (l *life) forgetThePatch() {
	for _, host := range l.planes {
		l.run(host, "Upgrade Kubernetes 2", "--patches /etc/kubernetes/patches", "--v=0")
	}
	l.writes.check(l.planes)
	l.await(l.planes[0], `code=0; mainstay doctor --output json >doctor.json || code=$?; [ $code = 3 ]; grep backup-stopped doctor.json`)
	l.restartMembers()
	l.checkBackup()
}

func (l *life) replaceANode() {
	lost := l.planes[2]
	l.Lose(lost)
	join := l.find(`(?m)^kubeadm join (.*)`, l.run(l.planes[0], "Replace a node 1", "NODE", lost.Name))
	l.planes[2] = l.JoinBy("fourth", func(host node.Host) {
		l.installPatch(host)
		l.run(host, "Replace a node 2", "...", join+" --apiserver-advertise-address="+host.Address)
	})
	l.run(l.planes[2], "Check 1")
	l.shell(l.planes[2], "grep ETCD_BACKUP_TO /etc/kubernetes/manifests/etcd.yaml")
	l.await(l.planes[0], "mainstay status | grep '3/3 members'")
}

func (l *life) undo() {
	first := l.planes[0]
	l.shell(first, "kubectl create namespace shop; kubectl create secret generic till --namespace=shop --from-literal=code=1234")
	const get = "kubectl get secret till --namespace=shop --output='jsonpath={.metadata.uid} {.data.code}'"
	original := l.shell(first, get)
	l.shell(first, "kubectl delete namespace shop")
	l.run(first, "Undo a mistake 1")
	if restored := l.await(first, get); restored != original {
		l.t.Errorf("the Secret was %s, and is %s", original, restored)
	}
}

// startPod starts a pod whose process `pgrep` finds by the name.
func (l *life) startPod(host node.Host, name string) {
	l.Apply(fmt.Sprintf(`---
{apiVersion: v1, kind: Pod, metadata: {name: %[1]s}, spec: {nodeName: %s, terminationGracePeriodSeconds: 1,
  containers: [{name: c, image: %q, command: [busybox, httpd, -f, -r, %[1]s]}]}}`, name, host.Name, node.Busybox))
	l.awaitProcesses(name, 1)
}

func (l *life) awaitProcesses(pod string, count int) {
	l.await(l.planes[0], fmt.Sprintf(`[ "$(pgrep --count --full '^busybox httpd -f -r %s$')" = %d ]`, pod, count))
}

func (l *life) restore() {
	first := l.planes[0]
	l.startPod(first, "untouched")
	l.startPod(l.planes[1], "deleted")
	const untouched = "pgrep --full '^busybox httpd -f -r untouched$'"
	process, kept := l.shell(first, untouched), l.writes.acknowledged()
	// The printed time is rounded down.
	at := l.awaitBackup(time.Now()).Add(time.Second)
	l.awaitBackup(at)
	l.shell(first, "kubectl delete pod deleted")
	l.awaitProcesses("deleted", 0)
	l.startPod(l.planes[2], "later")
	l.awaitBackup(time.Now())

	// The hosts share their process ids, so each waits for the programs of all.
	stop := l.block("Restore to a point in time 1")
	failures := make([]error, len(l.planes))
	var stopping sync.WaitGroup
	for i, host := range l.planes {
		stopping.Go(func() { _, failures[i] = l.try(host, stop) })
	}
	stopping.Wait()
	must(l.t, errors.Join(failures...))
	l.writes.goBack(kept)

	values := []string{"TIME", at.Format(time.RFC3339)}
	for i, host := range l.planes {
		values = append(values, fmt.Sprint("NODE", i+1), host.Name, fmt.Sprint("ADDRESS", i+1), host.Address)
	}
	others := l.find(`the others: (.*)`, l.run(first, "Restore to a point in time 2", values...))
	for _, host := range l.planes[1:] {
		l.Run("cp", home+"/backup.key", host.Path(home))
		l.shell(host, strings.NewReplacer("NAME", host.Name, "DIRECTORY", "/var/lib/etcd").Replace(others))
	}
	for _, host := range l.planes {
		l.run(host, "Restore to a point in time 3")
	}

	l.await(first, `[ "$(kubectl get pods --output=name | xargs)" = "pod/deleted pod/untouched" ]`)
	l.awaitProcesses("deleted", 1)
	l.awaitProcesses("later", 0)
	if now := l.shell(first, untouched); now != process {
		l.t.Errorf("a pod that never changed has restarted: %s, then %s", process, now)
	}
	// The controller manager, the scheduler and a kubelet all have a part in this.
	l.shell(first, "kubectl create job after --namespace=shop --image="+node.Busybox+" -- busybox true")
	l.await(first, "kubectl get job after --namespace=shop | grep Complete")
	l.checkBackup()
}

func (l *life) rollBack() {
	l.configure(func(local map[string]any) {
		for _, setting := range []string{"imageRepository", "imageTag", "extraEnvs"} {
			delete(local, setting)
		}
	})
	l.find(`(Skipping etcd upgrade)`, l.run(l.planes[0], "Migrate 3"))
	image := l.find(`(?m)^(\S+/etcd:\S+)$`, l.run(l.planes[0], "Roll back 1"))
	for _, host := range l.planes {
		l.run(host, "Roll back 2", "IMAGE", image)
	}
	for _, host := range l.planes {
		l.AwaitProgram(host, "etcd", l.etcd)
	}
}
