package fakenodes

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	core "k8s.io/client-go/kubernetes/typed/core/v1"
)

const (
	// PodsOfNode is the average number of pods per node in Kubernetes' largest supported cluster.
	PodsOfNode = 30
	namespaces = 50
	// writers is the number of clients that fill the cluster.
	writers = 32
)

// Cluster consists of the fake nodes of one API server and a client that replaces pods.
type Cluster struct {
	URL       string
	Authority *Authority
	// Pod returns the pod with the given number.
	Pod func(number int) *corev1.Pod

	admin    *core.CoreV1Client
	kubelets []*kubelet
	record   record
	// created holds the creation time of each pod that is not running yet.
	created sync.Map
}

// Fill creates nodes with running pods. The pods are pre-assigned to nodes, because scheduling would be
// the slowest step.
func (c *Cluster) Fill(ctx context.Context, nodes int) error {
	config, err := c.config("admin", "system:masters", "kube-controller-manager")
	if err != nil {
		return err
	}
	c.admin, c.kubelets = core.NewForConfigOrDie(config), make([]*kubelet, nodes)
	for number := range namespaces {
		_, err := c.admin.Namespaces().Create(ctx, &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: namespace(number)}}, metav1.CreateOptions{})
		if err == nil {
			_, err = c.admin.ServiceAccounts(namespace(number)).Create(ctx, &corev1.ServiceAccount{ObjectMeta: metav1.ObjectMeta{Name: "default"}}, metav1.CreateOptions{})
		}
		if err != nil {
			return err
		}
	}
	var all sync.WaitGroup
	failures := make([]error, writers)
	for writer := range writers {
		all.Go(func() {
			for number := writer; number < nodes && failures[writer] == nil; number += writers {
				failures[writer] = c.fillNode(ctx, number)
			}
		})
	}
	all.Wait()
	return cmp.Or(failures...)
}

func namespace(pod int) string { return fmt.Sprint("team-", pod%namespaces) }

func (c *Cluster) fillNode(ctx context.Context, node int) error {
	k, err := c.register(ctx, node)
	if err != nil {
		return err
	}
	c.kubelets[node] = k
	// The controller manager removes the taints when a node is ready.
	_, err = c.admin.Nodes().Patch(ctx, k.name, types.MergePatchType, []byte(`{"spec":{"taints":null}}`), metav1.PatchOptions{})
	for number := node; number < PodsOfNode*len(c.kubelets) && err == nil; number += len(c.kubelets) {
		pod := c.Pod(number)
		pod.Namespace, pod.Spec.NodeName = namespace(number), k.name
		if err = c.create(ctx, pod); err == nil {
			err = k.reportRunning(ctx, pod)
		}
	}
	return err
}

func (c *Cluster) create(ctx context.Context, pod *corev1.Pod) error {
	return c.admin.RESTClient().Post().Namespace(pod.Namespace).Resource("pods").Body(pod).Do(ctx).Error()
}

// RunNodes starts the nodes, staggered over one lease renewal interval. They run until the context ends.
func (c *Cluster) RunNodes(ctx context.Context) {
	for _, k := range c.kubelets {
		k.run(ctx)
		time.Sleep(LeaseInterval / time.Duration(len(c.kubelets)))
	}
}

// Churn replaces the oldest pods at the given rate per second until the context ends. A scheduler must place the new
// ones.
func (c *Cluster) Churn(ctx context.Context, rate int) {
	oldest := 0
	every(ctx, time.Second/time.Duration(rate), func() {
		go c.replace(ctx, oldest)
		oldest++
	})
}

func (c *Cluster) replace(ctx context.Context, old int) {
	number := old + PodsOfNode*len(c.kubelets)
	pod := c.Pod(number)
	pod.Namespace = namespace(number)
	c.created.Store(pod.Name, time.Now())
	if c.create(ctx, pod) != nil {
		c.created.Delete(pod.Name)
		return
	}
	_ = c.admin.Pods(namespace(old)).Delete(ctx, c.Pod(old).Name, metav1.DeleteOptions{})
}

func (c *Cluster) started(pod string) {
	if created, found := c.created.LoadAndDelete(pod); found {
		c.record.change(func(period *Period) { period.Starts = append(period.Starts, time.Since(created.(time.Time))) })
	}
}

// Pending counts the new pods that do not run yet.
func (c *Cluster) Pending() (count int) {
	for range c.created.Range {
		count++
	}
	return count
}
