//go:build election

package apiserver

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/leaderelection"
	"k8s.io/client-go/tools/leaderelection/resourcelock"
)

// TestElection checks that two candidates of client-go never lead at the same time, while the API
// server and the leader of its store are killed and while a leader stops. The build tag keeps it out
// of CI, because client-go's elections import the clients of all built-in kinds, which take a minute
// to compile.
func TestElection(t *testing.T) {
	a := start(t)
	client, err := kubernetes.NewForConfig(a.config())
	if err != nil {
		t.Fatal(err)
	}
	var leaders atomic.Int32
	elected := make(chan string, 100)
	var running sync.WaitGroup
	defer running.Wait()
	candidate := func(ctx context.Context, name string) {
		lock := &resourcelock.LeaseLock{
			LeaseMeta:  metav1.ObjectMeta{Name: "leader", Namespace: "default"},
			Client:     client.CoordinationV1(),
			LockConfig: resourcelock.ResourceLockConfig{Identity: name},
		}
		running.Go(func() {
			for ctx.Err() == nil {
				leaderelection.RunOrDie(ctx, leaderelection.LeaderElectionConfig{
					Lock: lock, LeaseDuration: 4 * time.Second, RenewDeadline: 2 * time.Second, RetryPeriod: 200 * time.Millisecond,
					Callbacks: leaderelection.LeaderCallbacks{
						OnStartedLeading: func(ctx context.Context) {
							if now := leaders.Add(1); now != 1 {
								t.Errorf("%d leaders when %s becomes one", now, name)
							}
							elected <- name
							<-ctx.Done()
							leaders.Add(-1)
						},
						OnStoppedLeading: func() {},
					},
				})
			}
		})
	}
	stops := map[string]context.CancelFunc{}
	for i := range 2 {
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		name := fmt.Sprint("candidate-", i)
		stops[name] = stop
		candidate(ctx, name)
	}
	next := func() string {
		select {
		case name := <-elected:
			return name
		case <-time.After(waitTimeout):
			t.Fatal("nobody becomes leader")
			return ""
		}
	}
	next()
	a.replace()
	a.replaceLeader()
	// An interruption longer than the lease ends the leader's term.
	a.kill()
	eventually(t, "the leader gives up", func() error {
		if now := leaders.Load(); now != 0 {
			return fmt.Errorf("%d leaders", now)
		}
		return nil
	})
	for len(elected) > 0 {
		<-elected
	}
	a.serve()
	leader := next()
	stops[leader]()
	if other := next(); other == leader {
		t.Errorf("%s leads after its end", other)
	}
}
