package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"time"

	"github.com/go-logr/logr"
	"k8s.io/klog/v2"

	"mainstay.dev/tests/interop/suite/cmd/internal/fakenodes"
)

var (
	nodes     = flag.Int("nodes", 0, "measure a cluster of this many fake nodes, with 30 pods on each")
	scheduler = flag.String("scheduler", "../kubeadm/packages/conda/bin/kube-scheduler", "the scheduler for -nodes")
	churn     = flag.Int("churn", 10, "pods that are replaced each second, with -nodes")
	period    = flag.Duration("period", time.Minute, "how long the cluster is measured, before and after a restart")
)

const kubeconfig = `---
{apiVersion: v1, kind: Config, current-context: c, contexts: [{name: c, context: {cluster: c, user: u}}],
  clusters: [{name: c, cluster: {server: %q, insecure-skip-tls-verify: true}}], users: [{name: u, user: {token: %s}}]}`

// clusterRows has Kubernetes' SLO for API call latency, and our own targets.
var clusterRows = []row{
	{name: "filling the cluster: CPU time of a pod, ms"},
	{name: "steady: CPU, % of a processor", ahead: 4},
	{name: "steady: memory, MB", ahead: 5},
	{name: "steady: writes a second"},
	{name: "steady: p99 of writes, ms", limit: 1000},
	{name: "steady: p99 of gets, ms", limit: 1000},
	{name: "steady: failed calls, %", limit: 0.1},
	{name: "steady: p99 from a pod's creation until it runs, ms", limit: 5000},
	{name: "restart: from the kill until ready, s"},
	{name: "restart: memory, MB"},
	{name: "restart: p99 of writes, ms", limit: 1000},
	{name: "restart: p99 of gets, ms", limit: 1000},
	{name: "restart: p99 of both with the handshake, ms"},
	{name: "restart: failed calls, %", limit: 0.1},
	{name: "restart: watches that resume"},
	{name: "restart: lists"},
	{name: "restart: pods that do not run at the end"},
}

// measureCluster runs fake nodes and the stock scheduler, and then kills the API server.
func measureCluster(s system, dir string) (figures, error) {
	// Thousands of informers would report the restart.
	klog.SetLogger(logr.Discard())
	fakenodes.ReserveHeap(*nodes)
	authority, err := fakenodes.NewAuthority()
	if err != nil {
		return nil, err
	}
	authorityFile := filepath.Join(dir, "clients.crt")
	if err := os.WriteFile(authorityFile, authority.PEM, 0o600); err != nil {
		return nil, err
	}
	s.access = []string{"--client-ca-file=" + authorityFile, "--authorization-mode=Node,RBAC", "--enable-admission-plugins=NodeRestriction"}
	// The nodes stand for other machines, so they get CPU priority over the servers.
	s.niceness = 5
	r, err := s.start(dir)
	if err != nil {
		return nil, err
	}
	defer r.stop()
	ctx, cancel := context.WithTimeout(context.Background(), time.Hour+2**period)
	defer cancel()

	cluster, before := &fakenodes.Cluster{URL: r.url, Authority: authority, Pod: pod}, r.processor()
	if err := cluster.Fill(ctx, *nodes); err != nil {
		return nil, err
	}
	took := figures{clusterRows[0].name: milliseconds(r.processor()-before) / float64(*nodes*fakenodes.PodsOfNode)}
	fmt.Fprintln(os.Stderr, "the cluster is filled")
	scheduling, err := r.startScheduler()
	if err != nil {
		return nil, err
	}
	defer scheduling.stop()
	cluster.RunNodes(ctx)
	go cluster.Churn(ctx, *churn)
	if err := settle(cluster); err != nil {
		return nil, err
	}
	// Otherwise the next garbage collection could come in the middle of the restart.
	runtime.GC()
	if err := settle(cluster); err != nil {
		return nil, err
	}
	r.observe(cluster, "steady", took)

	killed := time.Now()
	if err := r.restart(); err != nil {
		return nil, err
	}
	took["restart: from the kill until ready, s"] = time.Since(killed).Seconds()
	// Informers can be served before the server is ready.
	early := cluster.TakePeriod()
	seen := r.observe(cluster, "restart", took)
	took["restart: watches that resume"], took["restart: lists"] = float64(early.Resumed+seen.Resumed), float64(early.Lists+seen.Lists)
	took["restart: pods that do not run at the end"] = float64(cluster.Pending())
	return took, nil
}

// startScheduler starts the scheduler. Its process does not count as part of the measured system.
func (r *running) startScheduler() (*running, error) {
	own := &running{dir: filepath.Join(r.dir, "scheduler"), niceness: r.niceness + 7}
	config := filepath.Join(own.dir, "kubeconfig")
	text := fmt.Sprintf(kubeconfig, r.url, schedulerToken)
	if err := errors.Join(os.Mkdir(own.dir, 0o700), os.WriteFile(config, []byte(text), 0o600)); err != nil {
		return nil, err
	}
	return own, own.run(*scheduler, "--kubeconfig="+config, "--leader-elect=false", "--secure-port=0")
}

// settle waits until all informers have their objects, and the scheduler keeps up.
func settle(cluster *fakenodes.Cluster) error {
	for begun := time.Now(); time.Since(begun) < 2*timeout; {
		time.Sleep(fakenodes.LeaseInterval)
		if seen := cluster.TakePeriod(); seen.Lists == 0 && cluster.Pending() <= *churn && len(seen.Starts) > 0 {
			return nil
		}
	}
	return fmt.Errorf("the machine does not hold this cluster: %d pods wait", cluster.Pending())
}

func (r *running) observe(cluster *fakenodes.Cluster, phase string, took figures) fakenodes.Period {
	fmt.Fprintln(os.Stderr, "measuring:", phase)
	const samples = 20
	begun, before := time.Now(), r.processor()
	var memory []float64
	for range samples {
		time.Sleep(*period / samples)
		memory = append(memory, r.memory())
	}
	seen, seconds := cluster.TakePeriod(), time.Since(begun).Seconds()
	for name, value := range (figures{
		"CPU, % of a processor": 100 * (r.processor() - before).Seconds() / seconds,
		"memory, MB":            median(memory),
		"writes a second":       float64(len(seen.Writes)) / seconds,
		"p99 of writes, ms":     fakenodes.P99(seen.Writes),
		"p99 of gets, ms":       fakenodes.P99(seen.Gets),
		"failed calls, %":       100 * float64(seen.Failures) / float64(seen.Failures+len(seen.Writes)+len(seen.Gets)),

		"p99 of both with the handshake, ms":          fakenodes.P99(seen.Calls),
		"p99 from a pod's creation until it runs, ms": fakenodes.P99(seen.Starts),
	}) {
		took[phase+": "+name] = value
	}
	fmt.Fprintln(os.Stderr, took)
	return seen
}
