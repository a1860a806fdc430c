package fakenodes

import (
	"context"
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	authenticationv1 "k8s.io/api/authentication/v1"
	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	coordination "k8s.io/client-go/kubernetes/typed/coordination/v1"
	core "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/client-go/tools/cache"
)

const (
	// LeaseInterval and statusInterval are the defaults of the kubelet.
	LeaseInterval  = 10 * time.Second
	statusInterval = 5 * time.Minute
)

type kubelet struct {
	cluster *Cluster
	name    string
	core    *core.CoreV1Client
	leases  coordination.LeaseInterface
	lease   *coordinationv1.Lease
	// busy has the pods that are being started or stopped.
	busy sync.Map
}

// register creates a node and its lease.
func (c *Cluster) register(ctx context.Context, number int) (*kubelet, error) {
	name := fmt.Sprintf("node-%05d", number)
	config, err := c.config("system:node:"+name, "system:nodes", "kubelet")
	if err != nil {
		return nil, err
	}
	k := &kubelet{cluster: c, name: name, core: core.NewForConfigOrDie(config), leases: coordination.NewForConfigOrDie(config).Leases(corev1.NamespaceNodeLease)}
	node, err := k.core.Nodes().Create(ctx, newNode(name), metav1.CreateOptions{})
	if err != nil {
		return nil, err
	}
	k.lease, err = k.leases.Create(ctx, &coordinationv1.Lease{
		ObjectMeta: metav1.ObjectMeta{Name: name, OwnerReferences: []metav1.OwnerReference{{APIVersion: "v1", Kind: "Node", Name: name, UID: node.UID}}},
		Spec:       coordinationv1.LeaseSpec{HolderIdentity: &name, LeaseDurationSeconds: new(int32(40))},
	}, metav1.CreateOptions{})
	return k, err
}

func newNode(name string) *corev1.Node {
	room := corev1.ResourceList{"cpu": resource.MustParse("32"), "memory": resource.MustParse("128Gi"), "pods": resource.MustParse("110")}
	status := corev1.NodeStatus{Capacity: room, Allocatable: room}
	for kind, state := range map[corev1.NodeConditionType]corev1.ConditionStatus{
		"Ready": "True", "MemoryPressure": "False", "DiskPressure": "False", "PIDPressure": "False",
	} {
		status.Conditions = append(status.Conditions, corev1.NodeCondition{Type: kind, Status: state, LastHeartbeatTime: metav1.Now()})
	}
	for i := range 20 {
		image := fmt.Sprintf("registry.example/program-%d@sha256:%x", i, sha256.Sum256([]byte{byte(i)}))
		status.Images = append(status.Images, corev1.ContainerImage{Names: []string{image}, SizeBytes: 1 << 27})
	}
	labels := map[string]string{corev1.LabelHostname: name, corev1.LabelOSStable: "linux", corev1.LabelArchStable: "amd64"}
	return &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name, Labels: labels}, Status: status}
}

// run starts the informers and the heartbeats. The recorder counts failed requests, so their errors are not reported.
func (k *kubelet) run(ctx context.Context) {
	follow := func(resource string, kind runtime.Object, selector string) {
		source := cache.NewListWatchFromClient(k.core.RESTClient(), resource, "", fields.ParseSelectorOrDie(selector))
		cache.NewReflector(source, kind, observer(func(object any) { k.observe(ctx, object) }), 0).RunWithContext(ctx)
	}
	go follow("pods", &corev1.Pod{}, "spec.nodeName="+k.name)
	go follow("nodes", &corev1.Node{}, "metadata.name="+k.name)
	go follow("services", &corev1.Service{}, "spec.clusterIP!=None")
	go every(ctx, LeaseInterval, func() { k.renew(ctx) })
	go every(ctx, statusInterval, func() {
		patch := fmt.Appendf(nil, `{"status":{"conditions":[{"type":"Ready","lastHeartbeatTime":%q}]}}`, now())
		_, _ = k.core.Nodes().PatchStatus(ctx, k.name, patch)
	})
}

func (k *kubelet) renew(ctx context.Context) {
	k.lease.Spec.RenewTime = new(metav1.NowMicro())
	lease, err := k.leases.Update(ctx, k.lease, metav1.UpdateOptions{})
	if err != nil {
		lease, err = k.leases.Get(ctx, k.name, metav1.GetOptions{})
	}
	if err == nil {
		k.lease = lease
	}
}

// observe starts a new pod, and removes a deleted one.
func (k *kubelet) observe(ctx context.Context, object any) {
	pod, isPod := object.(*corev1.Pod)
	if !isPod || (pod.Status.Phase == corev1.PodRunning && pod.DeletionTimestamp == nil) {
		return
	}
	if _, isBusy := k.busy.LoadOrStore(pod.UID, true); isBusy {
		return
	}
	go func() {
		defer k.busy.Delete(pod.UID)
		if pod.DeletionTimestamp != nil {
			_ = k.core.Pods(pod.Namespace).Delete(ctx, pod.Name, *metav1.NewDeleteOptions(0))
		} else if retry(ctx, func() error { return k.start(ctx, pod) }) == nil {
			k.cluster.started(pod.Name)
		}
	}()
}

func (k *kubelet) start(ctx context.Context, pod *corev1.Pod) error {
	request := &authenticationv1.TokenRequest{Spec: authenticationv1.TokenRequestSpec{
		BoundObjectRef: &authenticationv1.BoundObjectReference{APIVersion: "v1", Kind: "Pod", Name: pod.Name, UID: pod.UID},
	}}
	if _, err := k.core.ServiceAccounts(pod.Namespace).CreateToken(ctx, pod.Spec.ServiceAccountName, request, metav1.CreateOptions{}); err != nil {
		return err
	}
	if _, err := k.core.Pods(pod.Namespace).Get(ctx, pod.Name, metav1.GetOptions{}); err != nil {
		return err
	}
	return k.reportRunning(ctx, pod)
}

const runningStatus = `{"status":{"phase":"Running","startTime":%[1]q,"hostIP":"192.0.2.1","podIP":"192.0.2.2","podIPs":[{"ip":"192.0.2.2"}],
"conditions":[{"type":"Initialized","status":"True","lastTransitionTime":%[1]q},{"type":"Ready","status":"True","lastTransitionTime":%[1]q},
{"type":"ContainersReady","status":"True","lastTransitionTime":%[1]q}],"containerStatuses":[{"name":%[2]q,"ready":true,"started":true,
"image":%[3]q,"imageID":"sha256:%[4]x","containerID":"containerd://%[4]x","state":{"running":{"startedAt":%[1]q}}}]}}`

func (k *kubelet) reportRunning(ctx context.Context, pod *corev1.Pod) error {
	container := pod.Spec.Containers[0]
	patch := fmt.Appendf(nil, runningStatus, now(), container.Name, container.Image, sha256.Sum256([]byte(pod.Name)))
	return k.core.RESTClient().Patch(types.StrategicMergePatchType).Namespace(pod.Namespace).Resource("pods").Name(pod.Name).
		SubResource("status").Body(patch).Do(ctx).Error()
}

func now() string { return time.Now().UTC().Format(time.RFC3339) }

// every repeats work, beginning at a random moment of the first interval. Like a kubelet, it does not make up for
// missed intervals.
func every(ctx context.Context, interval time.Duration, work func()) {
	time.Sleep(rand.N(interval))
	for ticks := time.Tick(interval); ctx.Err() == nil; <-ticks {
		work()
	}
}

// retry repeats work for long enough to survive a server restart.
func retry(ctx context.Context, work func() error) (err error) {
	for range 120 {
		if err = work(); err == nil || ctx.Err() != nil {
			break
		}
		time.Sleep(500 * time.Millisecond)
	}
	return err
}

// observer is a reflector store that passes objects to a function and keeps nothing.
type observer func(any)

func (o observer) Add(object any) error    { o(object); return nil }
func (o observer) Update(object any) error { return o.Add(object) }
func (o observer) Delete(any) error        { return nil }
func (o observer) Resync() error           { return nil }
func (o observer) Replace(objects []any, _ string) error {
	for _, object := range objects {
		o(object)
	}
	return nil
}
