package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const (
	leases = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases"
	// renewalMax is Kubernetes' latency SLO for a write. A controller loses its lease after ten times as long.
	renewalMax = time.Second
	floodTime  = 10 * time.Second
)

// flood shows how long a controller needs to renew its lease while one client keeps hundreds of lists open.
func flood(s *server) error {
	const admission = "/apis/admissionregistration.k8s.io/v1/"
	err := errors.Join(
		fill(0, scaled(5000), func(n int) error { return s.do("POST", pods, pod(fmt.Sprint("web-", n), n)) }),
		s.do("POST", leases, `{"metadata":{"name":"leader"}}`),
		s.do("POST", rbac+"clusterrolebindings", `{"metadata":{"name":"all"},"roleRef":{"kind":"ClusterRole","name":"cluster-admin"},`+
			`"subjects":[{"kind":"Group","name":"system:authenticated"}]}`),
		// With a policy, a write needs the same threads as a list.
		s.do("POST", admission+"validatingadmissionpolicybindings", `{"metadata":{"name":"any"},"spec":{"policyName":"none","validationActions":["Deny"]}}`),
	)
	for _, isFair := range []bool{true, false} {
		s.flags = []string{fmt.Sprint("--enable-priority-and-fairness=", isFair)}
		if err = errors.Join(err, s.restart()); err != nil {
			return err
		}
		var all sync.WaitGroup
		var lists atomic.Int64
		end := time.Now().Add(floodTime)
		for range scaled(500) {
			all.Go(func() {
				for time.Now().Before(end) {
					if _, err := s.send(request{method: "GET", path: pods, user: "system:serviceaccount:default:greedy"}, io.Discard); err == nil {
						lists.Add(1)
					} else {
						// Wait as long as the Retry-After header asks.
						time.Sleep(time.Second)
					}
				}
			})
		}
		renewals, err := s.renew("system:kube-controller-manager", end)
		all.Wait()
		if err != nil {
			return err
		}
		longest := slices.Max(renewals)
		slices.Sort(renewals)
		measured := fmt.Sprintf("median %d ms, longest %d ms, beside %d lists", renewals[len(renewals)/2].Milliseconds(), longest.Milliseconds(), lists.Load())
		if isFair {
			row("a renewal of a lease during a flood", measured, fmt.Sprintf("≤ %d ms", renewalMax.Milliseconds()), longest <= renewalMax)
		} else {
			row("the same without priority and fairness", measured, "", true)
		}
	}
	return nil
}

// renew keeps writing the lease until end, on a connection of its own, and returns each write's duration.
func (s *server) renew(user string, end time.Time) (durations []time.Duration, err error) {
	own := &server{url: s.url, client: newClient()}
	defer own.client.CloseIdleConnections()
	for n := 0; err == nil && (n == 0 || time.Now().Before(end)); n++ {
		var text strings.Builder
		var lease struct{ Metadata json.RawMessage }
		begun := time.Now()
		_, err = own.send(request{method: "GET", path: leases + "/leader", user: user}, &text)
		if err = errors.Join(err, json.Unmarshal([]byte(text.String()), &lease)); err == nil {
			body := fmt.Sprintf(`{"metadata":%s,"spec":{"leaseTransitions":%d}}`, lease.Metadata, n)
			_, err = own.send(request{method: "PUT", path: leases + "/leader", body: body, user: user}, io.Discard)
		}
		durations = append(durations, time.Since(begun))
		time.Sleep(100 * time.Millisecond)
	}
	return durations, err
}
