package quota

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"mainstay.dev/tests/interop/starter"
	"mainstay.dev/tests/interop/suite/harness"
)

const (
	nodes, pods = 20, 200
	leases      = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases"
	podsPath    = "/api/v1/namespaces/default/pods"
	period      = 30 * time.Second
	failover    = time.Second
	// stall is more than ten times the longest write that was measured, in a failover.
	stall = 10 * time.Second
)

// outcome is a write that has ended.
type outcome struct {
	begun time.Time
	took  time.Duration
	err   error
}

func byDuration(a, b outcome) int { return int(a.took - b.took) }

// TestManyControlPlanes runs PLANES of our API servers on one store, as docs/control-planes.md describes. The
// percentiles that it logs are a measurement, which needs an optimised binary and an idle machine.
func TestManyControlPlanes(t *testing.T) {
	count, err := strconv.Atoi(os.Getenv("PLANES"))
	if err != nil {
		t.Skip("skipped: PLANES is not set")
	}
	dir := t.TempDir()
	var users []string
	for _, command := range []string{"init", "member store 127.0.0.1", "user root"} {
		tool{t, nil}.expect(0, "cert "+command+" --dir "+dir+"/certs")
	}
	for index := range count {
		users = append(users, fmt.Sprint("p", index))
		tool{t, nil}.expect(0, "cert user "+users[index]+" --dir "+dir+"/certs")
	}
	members, stores := startStore(t, dir)
	root := tool{t, []string{"--endpoints", stores, "--cacert", dir + "/certs/ca.crt", "--cert", dir + "/certs/root.crt", "--key", dir + "/certs/root.key"}}
	root.addTenants(users...)
	root.expect(0, "quota set / --each --bytes 200Mi --write-rate 1MB/s")

	var planes []controlPlane
	for _, user := range users {
		planes = append(planes, startControlPlane(t, harness.MustTarget(t).Path, stores, dir, user))
		planes[len(planes)-1].populate()
		members = append(members, planes[len(planes)-1].process)
	}
	for _, plane := range planes {
		plane.watchAsNodes()
	}
	report := func(phase string, outcomes []outcome) {
		slices.SortFunc(outcomes, byDuration)
		median, p99, size := outcomes[len(outcomes)/2].took, outcomes[len(outcomes)*99/100].took, proportionalSize(t, members)
		t.Logf("%s: %d writes, median %s, p99 %s, longest %s; %d MiB", phase, len(outcomes), median, p99, outcomes[len(outcomes)-1].took, size>>20)
		if outcomes[len(outcomes)-1].took > stall || size > 3<<30 {
			t.Errorf("%s: a write took more than %s, or the processes more than 3 GiB", phase, stall)
		}
	}
	expectSuccess := func(outcomes []outcome, since time.Time) (excused int) {
		for _, one := range outcomes {
			if one.err != nil && one.begun.After(since) {
				t.Error(one.err)
			} else if one.err != nil {
				excused++
			}
		}
		return excused
	}

	calm := work(t, planes, func(context.Context) {})
	expectSuccess(calm, time.Time{})
	report("calm", calm)

	beside := work(t, planes[1:], planes[0].flood)
	expectSuccess(beside, time.Time{})
	report("beside a flood", beside)

	root.expect(0, "member lead m0")
	var killed time.Time
	during := work(t, planes[1:], func(context.Context) {
		time.Sleep(period / 3)
		members[0].Kill()
		killed = time.Now()
	})
	members = members[1:]
	t.Log("writes that failed, and had begun before the leader was dead:", expectSuccess(during, killed))
	// All API servers connect again at once. Their handshakes delay about 1 % of the writes, so the p99 would be chance.
	longest := slices.MaxFunc(during, byDuration).took
	t.Log("the longest write around the leader's kill:", longest)
	if longest > stall {
		t.Errorf("a write took more than %s", stall)
	}
	report("before and after the failover", slices.DeleteFunc(during, func(one outcome) bool {
		return one.begun.After(killed) && one.begun.Before(killed.Add(failover))
	}))
}

// startStore starts three members, and returns their URLs with commas.
func startStore(t *testing.T, dir string) (members []*starter.Process, stores string) {
	var all [3]starter.Member
	for index := range all {
		all[index] = starter.NewMember(t, fmt.Sprint("m", index), fmt.Sprint("data", index)).WithTLS(true)
	}
	for _, member := range all {
		flags := member.Flags(starter.InitialCluster(all[:]...), "--auto-compaction-retention=5m", "--bcrypt-cost=4")
		cmd := exec.Command(harness.MustTarget(t).Path, append([]string{"server"}, flags...)...)
		for _, prefix := range []string{"--", "--peer-"} {
			cmd.Args = append(cmd.Args, prefix+"cert-file=certs/store.crt", prefix+"key-file=certs/store.key", prefix+"trusted-ca-file=certs/ca.crt", prefix+"client-cert-auth")
		}
		cmd.Dir = dir
		members = append(members, starter.Run(t, cmd))
	}
	for _, member := range members {
		_, err := member.AwaitLog(t.Context(), time.Minute, "ready to serve client requests")
		must(t, err)
	}
	return members, all[0].URL() + "," + all[1].URL() + "," + all[2].URL()
}

func (p controlPlane) populate() {
	eventually(p.t, "the API server is ready", func() error { return p.call("GET", "/readyz", "") })
	must(p.t, p.call("POST", "/api/v1/namespaces/default/serviceaccounts", `{"metadata":{"name":"default"}}`))
	var group sync.WaitGroup
	for node := range nodes {
		group.Go(func() {
			errs := []error{
				p.call("POST", "/api/v1/nodes", fmt.Sprintf(`{"metadata":{"name":"n%d"},"status":{"capacity":{"cpu":"4","memory":"16Gi","pods":"110"}}}`, node)),
				p.call("POST", leases, fmt.Sprintf(`{"metadata":{"name":"n%d"},"spec":{"holderIdentity":"n%[1]d","leaseDurationSeconds":40}}`, node)),
			}
			for pod := node; pod < pods; pod += nodes {
				errs = append(errs, p.call("POST", podsPath, fmt.Sprintf(`{"metadata":{"name":"p%d","labels":{"app":"shop"}},"spec":{"nodeName":"n%d","containers":[
{"name":"app","image":"shop:1","ports":[{"containerPort":80}],"resources":{"requests":{"cpu":"100m","memory":"64Mi"}}},{"name":"proxy","image":"proxy:1"}]}}`, pod, node)))
			}
			if index := slices.IndexFunc(errs, func(err error) bool { return err != nil }); index >= 0 {
				p.t.Error(errs[index])
			}
		})
	}
	group.Wait()
}

// watchAsNodes watches the pods of each node until the test ends.
func (p controlPlane) watchAsNodes() {
	for node := range nodes {
		request, err := http.NewRequestWithContext(p.t.Context(), "GET", fmt.Sprint(p.url, "/api/v1/pods?watch=1&fieldSelector=spec.nodeName=n", node), nil)
		must(p.t, err)
		request.Header.Set("Authorization", "Bearer secret")
		response, err := p.client.Transport.RoundTrip(request)
		must(p.t, err)
		go func() { _, _ = io.Copy(io.Discard, response.Body); response.Body.Close() }()
	}
}

// work has each node renew its lease every ten seconds, and changes one pod a second in each control plane, for one period.
func work(t *testing.T, planes []controlPlane, meanwhile func(context.Context)) (outcomes []outcome) {
	ctx, cancel := context.WithTimeout(t.Context(), period)
	defer cancel()
	var group sync.WaitGroup
	var lock sync.Mutex
	repeat := func(interval time.Duration, write func() error) {
		for next := time.Now().Add(rand.N(interval)); ; next = next.Add(interval) {
			select {
			case <-ctx.Done():
				return
			case <-time.After(time.Until(next)):
			}
			begun := time.Now()
			err := write()
			took := time.Since(begun)
			lock.Lock()
			outcomes = append(outcomes, outcome{begun, took, err})
			lock.Unlock()
		}
	}
	for _, plane := range planes {
		for node := range nodes {
			renew := func() error {
				return plane.call("PATCH", fmt.Sprint(leases, "/n", node), `{"spec":{"renewTime":"`+time.Now().UTC().Format("2006-01-02T15:04:05.000000Z")+`"}}`)
			}
			group.Go(func() { repeat(10*time.Second, renew) })
		}
		change := func() error {
			return plane.call("PATCH", fmt.Sprint(podsPath, "/p", rand.IntN(pods), "/status"), fmt.Sprintf(`{"status":{"phase":"Running","message":"%d"}}`, rand.Int()))
		}
		group.Go(func() { repeat(time.Second, change) })
	}
	meanwhile(ctx)
	group.Wait()
	return outcomes
}

// flood rewrites large config maps from eight clients, as fast as they are answered.
func (p controlPlane) flood(ctx context.Context) {
	const maps = "/api/v1/namespaces/default/configmaps"
	var group sync.WaitGroup
	var stored, refused [8]int
	for client := range stored {
		name := fmt.Sprint("flood-", client)
		must(p.t, p.call("POST", maps, `{"metadata":{"name":"`+name+`"}}`))
		group.Go(func() {
			for version := 0; ctx.Err() == nil; version++ {
				if err := p.call("PUT", maps+"/"+name, configMap(name, version)); err == nil {
					stored[client]++
				} else if strings.Contains(err.Error(), "quota") {
					refused[client]++
				}
			}
		})
	}
	group.Wait()
	p.t.Log("the flood's writes that were stored:", stored, "and refused by a limit:", refused)
}

// proportionalSize is the memory of processes in bytes, with shared pages divided among those that share them.
func proportionalSize(t *testing.T, processes []*starter.Process) (bytes int) {
	for _, process := range processes {
		text, err := os.ReadFile(filepath.Join("/proc", strconv.Itoa(process.Pid()), "smaps_rollup"))
		must(t, err)
		kibibytes, err := strconv.Atoi(string(regexp.MustCompile(`\nPss: +(\d+)`).FindSubmatch(text)[1]))
		must(t, err)
		bytes += kibibytes << 10
	}
	return bytes
}
