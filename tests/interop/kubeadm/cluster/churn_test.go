package cluster

import (
	"flag"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"mainstay.dev/tests/interop/kubeadm/node"
	"mainstay.dev/tests/interop/starter"
)

// Events live for an hour, so the store and the caches grow during any shorter first half.
var half = flag.Duration("half", time.Hour, "the duration of each half of TestChurn")

const (
	// roundInterval is fixed, so that both halves do the same work.
	roundInterval = 40 * time.Second
	// growthMax allows for noise. A leak in proportion to the work would double what the first half has added.
	growthMax = 1.25
)

// tenant is what a round creates. A later round changes it, and the one after that deletes it.
const tenant = `---
{apiVersion: v1, kind: Namespace, metadata: {name: NAME}}
---
{apiVersion: v1, kind: ResourceQuota, metadata: {name: all, namespace: NAME}, spec: {hard: {pods: "10"}}}
---
{apiVersion: v1, kind: Secret, metadata: {name: web, namespace: NAME}, stringData: {round: "ROUND"}}
---
{apiVersion: v1, kind: ServiceAccount, metadata: {name: web, namespace: NAME}}
---
{apiVersion: rbac.authorization.k8s.io/v1, kind: RoleBinding, metadata: {name: web, namespace: NAME},
  roleRef: {kind: ClusterRole, name: view}, subjects: [{kind: ServiceAccount, name: web, namespace: NAME}]}
---
{apiVersion: v1, kind: Service, metadata: {name: web, namespace: NAME}, spec: {selector: {app: web}, ports: [{port: 80}]}}
---
{apiVersion: apps/v1, kind: Deployment, metadata: {name: web, namespace: NAME}, spec: {selector: {matchLabels: {app: web}}, template: {
  metadata: {labels: {app: web}, annotations: {round: "ROUND"}}, spec: {serviceAccountName: web, terminationGracePeriodSeconds: 1,
    volumes: [{name: secret, secret: {secretName: web}}],
    containers: [{name: web, image: "` + node.Busybox + `", volumeMounts: [{name: secret, mountPath: /srv}],
      command: [busybox, sh, -c, "echo started; exec busybox sleep 1000"]}]}}}}
---
{apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition, metadata: {name: things.NAME.test}, spec: {
  group: NAME.test, scope: Namespaced, names: {plural: things, kind: Thing},
  versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}]}}
`

// usage is the CPU time of a program in one half, and the peaks of the rest.
type usage struct {
	cpuSeconds, memoryMiB, descriptors, diskMiB float64
}

// TestChurn creates, changes and deletes workloads for two hours. The second hour must cost what the first did.
func TestChurn(t *testing.T) {
	if !node.Inside(t) {
		return
	}
	c := cluster{node.StartWith(t, node.Ours(t)), t}
	pids := map[string]int{}
	for _, name := range []string{"etcd", "kube-apiserver"} {
		pid, err := strconv.Atoi(c.PID(c.Hosts[0], name))
		c.check(err)
		pids[name] = pid
	}
	rounds := int(*half / roundInterval)
	begun := time.Now()
	var halves [2]map[string]*usage
	for index := range halves {
		halves[index] = map[string]*usage{}
		for name, pid := range pids {
			halves[index][name] = &usage{cpuSeconds: -c.cpuSeconds(pid)}
		}
		for round := index * rounds; round < (index+1)*rounds; round++ {
			c.churn(round)
			time.Sleep(time.Until(begun.Add(time.Duration(round+1) * roundInterval)))
			for name, pid := range pids {
				now := c.sample(name, pid)
				t.Logf("round %d, %s: %+.1f", round, name, now)
				peak := halves[index][name]
				peak.memoryMiB = max(peak.memoryMiB, now.memoryMiB)
				peak.descriptors = max(peak.descriptors, now.descriptors)
				peak.diskMiB = max(peak.diskMiB, now.diskMiB)
			}
		}
		for name, pid := range pids {
			halves[index][name].cpuSeconds += c.cpuSeconds(pid)
		}
	}
	for name := range pids {
		first, second := *halves[0][name], *halves[1][name]
		t.Logf("%s: first half %+.1f, second half %+.1f", name, first, second)
		for what, pair := range map[string][2]float64{
			"CPU time":    {first.cpuSeconds, second.cpuSeconds},
			"memory":      {first.memoryMiB, second.memoryMiB},
			"descriptors": {first.descriptors, second.descriptors},
			"disk":        {first.diskMiB, second.diskMiB},
		} {
			if pair[1] > growthMax*pair[0] {
				t.Errorf("%s of %s has grown from %.1f to %.1f", what, name, pair[0], pair[1])
			}
		}
	}
}

// churn creates a tenant, rolls out a change of the previous one, and deletes the one before that.
func (c cluster) churn(round int) {
	name := func(age int) string { return fmt.Sprint("tenant-", round-age) }
	objects := func(age int) string {
		return strings.NewReplacer("NAME", name(age), "ROUND", fmt.Sprint(round)).Replace(tenant)
	}
	c.expect("applied", objects(0), "apply", "--server-side", "--validate=false", "--filename=-")
	if round >= 1 {
		c.expect("started", "", "logs", "deployment/web", "--namespace="+name(1))
		thing := "---\n{apiVersion: " + name(1) + ".test/v1, kind: Thing, metadata: {name: one, namespace: " + name(1) + "}}\n"
		c.expect("/one serverside-applied", objects(1)+thing, "apply", "--server-side", "--validate=false", "--filename=-")
	}
	if round >= 2 {
		c.kubectl("delete", "namespace/"+name(2), "customresourcedefinition/things."+name(2)+".test", "--wait=false")
	}
}

func (c cluster) check(err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
}

// cpuSeconds fails if the process has ended, so a restart cannot hide a leak.
func (c cluster) cpuSeconds(pid int) float64 {
	used, err := starter.CPUTime(pid)
	c.check(err)
	return used.Seconds()
}

func (c cluster) sample(name string, pid int) usage {
	memory, err := starter.Anonymous(pid)
	c.check(err)
	descriptors, err := os.ReadDir(fmt.Sprint("/proc/", pid, "/fd"))
	c.check(err)
	now := usage{cpuSeconds: c.cpuSeconds(pid), memoryMiB: float64(memory) / (1 << 20), descriptors: float64(len(descriptors))}
	if name != "etcd" {
		return now
	}
	// Files may vanish during the walk.
	_ = filepath.Walk("/var/lib/etcd", func(_ string, file fs.FileInfo, err error) error {
		if err == nil {
			now.diskMiB += float64(file.Size()) / (1 << 20)
		}
		return nil
	})
	return now
}
