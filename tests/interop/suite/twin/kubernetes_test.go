package twin

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"mainstay.dev/tests/interop/starter"
	"mainstay.dev/tests/interop/suite/harness"
)

const (
	kubeToken = "a-token"
	// kubeStart is the timeout for the start of a program of Kubernetes.
	kubeStart = 3 * time.Minute
	// renewDeadline is the default time after which the controller manager gives up its leadership, and exits.
	renewDeadline = 10 * time.Second
	// kubeRepeats is the number of times that a schedule must end the leadership on the candidate alone.
	kubeRepeats = 2
)

// controlPlane is the real kube-apiserver and kube-controller-manager on a store.
type controlPlane struct {
	t     *testing.T
	store *cluster
	// pinned is the only member that the API server knows, as with kubeadm. If it is nil, it knows all.
	pinned  *member
	url     string
	manager *starter.Process
}

// The controller manager must keep its leadership in each schedule of the gate in which it does on etcd.
func TestControllerManager(t *testing.T) {
	if os.Getenv("KUBE_APISERVER") == "" {
		t.Skip("KUBE_APISERVER names no kube-apiserver with a kube-controller-manager beside it")
	}
	var all sync.WaitGroup
	for name, isPinned := range map[string]bool{"all endpoints": false, "pinned": true} {
		all.Go(func() { t.Run(name, func(t *testing.T) { compareControlPlanes(t, isPinned) }) })
	}
	all.Wait()
}

func compareControlPlanes(t *testing.T, isPinned bool) {
	// Starting Kubernetes takes long, so all schedules of three members are played on one cluster.
	var schedules []Schedule
	for _, s := range Gate() {
		if s.hasTLS = false; s.size == 3 && !(isPinned && s.hits(1, "replace")) {
			schedules = append(schedules, s)
		}
	}
	// This one must end the leadership on both, or the test could not notice a loss.
	control := mustParse(t, "3 pause:L,F1,F2@0+16")
	var planes [2]*controlPlane
	for side, bin := range []harness.Binary{harness.MustEtcd(t, "3.7"), harness.MustTarget(t)} {
		planes[side] = startControlPlane(t, bin, isPinned, schedules)
	}
	playOnBoth := func(s Schedule) (kept [2]bool) {
		var both sync.WaitGroup
		for side, p := range planes {
			both.Go(func() { kept[side] = p.keepsLeadership(s) })
		}
		if both.Wait(); t.Failed() {
			t.FailNow()
		}
		t.Logf("%-32s kept on etcd: %-5t on the candidate: %t", s, kept[reference], kept[candidate])
		return kept
	}
	var lost []string
	for _, s := range schedules {
		losses := 0
		for losses < kubeRepeats && playOnBoth(s) == [2]bool{true, false} {
			losses++
		}
		if losses == kubeRepeats {
			lost = append(lost, s.String())
		}
	}
	if playOnBoth(control) != [2]bool{} {
		t.Error("the leadership has outlasted a long pause of the whole store")
	}
	if lost != nil {
		t.Errorf("the leadership was lost only on the candidate in %q", lost)
	}
}

func startControlPlane(t *testing.T, bin harness.Binary, isPinned bool, schedules []Schedule) *controlPlane {
	must := func(err error) {
		if t.Helper(); err != nil {
			t.Fatal(err)
		}
	}
	store, err := startCluster(bin, t.ArtifactDir()+"/"+bin.Label, schedules...)
	must(err)
	t.Cleanup(store.close)
	must(store.awaitService())
	p := &controlPlane{t: t, store: store}
	var endpoints []string
	for _, m := range store.members {
		endpoints = append(endpoints, m.URL())
	}
	if isPinned {
		p.pinned, endpoints = store.members[0], endpoints[:1]
	}
	certs, err := harness.NewTLS(store.dir, "kube-apiserver")
	must(err)
	port, err := starter.KeepPort(t)
	must(err)
	p.url = fmt.Sprint("https://127.0.0.1:", port)
	must(os.WriteFile(filepath.Join(store.dir, "tokens"), []byte(kubeToken+",admin,1,system:masters\n"), 0o600))
	must(os.WriteFile(filepath.Join(store.dir, "kubeconfig"), fmt.Appendf(nil, `{"kind": "Config", "apiVersion": "v1", "current-context": "c",
		"clusters": [{"name": "c", "cluster": {"server": %q, "certificate-authority": %q}}], "users": [{"name": "c", "user": {"token": %q}}],
		"contexts": [{"name": "c", "context": {"cluster": "c", "user": "c"}}]}`, p.url, certs.CAFile, kubeToken), 0o600))
	api, err := p.start("kube-apiserver",
		"--etcd-servers="+strings.Join(endpoints, ","), fmt.Sprint("--secure-port=", port), "--bind-address=127.0.0.1",
		"--advertise-address=127.0.0.1", "--endpoint-reconciler-type=none", "--service-cluster-ip-range=10.0.0.0/24",
		"--tls-cert-file="+certs.CertFile, "--tls-private-key-file="+certs.KeyFile, "--token-auth-file="+filepath.Join(store.dir, "tokens"),
		"--authorization-mode=RBAC", "--service-account-issuer="+p.url,
		"--service-account-key-file="+certs.CertFile, "--service-account-signing-key-file="+certs.KeyFile)
	must(err)
	must(api.Await(t.Context(), kubeStart, starter.Serves(p.url+"/readyz", kubeToken)))
	return p
}

func (p *controlPlane) start(program string, args ...string) (*starter.Process, error) {
	cmd := inOwnSession(exec.Command(filepath.Join(filepath.Dir(os.Getenv("KUBE_APISERVER")), program), args...))
	cmd.Env = []string{"HOME=" + p.store.dir}
	process, err := starter.Start(cmd, starter.Options{Log: filepath.Join(p.store.logDir, program+".log")})
	if err == nil {
		p.t.Cleanup(process.Kill)
	}
	return process, err
}

// keepsLeadership plays a schedule, and reports whether the controller manager has survived it.
func (p *controlPlane) keepsLeadership(s Schedule) bool {
	byRole, err := p.prepare(s)
	if err == nil {
		_, err = p.store.inject(s, byRole, clock{time.Now()})
	}
	if err == nil {
		err = p.store.awaitService()
	}
	if err != nil {
		p.t.Errorf("%s on %s: %v", s, p.store.bin.Label, err)
		return false
	}
	// A renewal that began during the faults has ended by then.
	if p.manager.WaitExit(renewDeadline+2*time.Second) != nil {
		return true
	}
	if !strings.Contains(strings.ToLower(p.manager.Log()), "leaderelection lost") {
		p.t.Errorf("the controller manager has exited for another reason; %s", p.manager.Report())
	}
	return false
}

// prepare returns the members by role, once a controller manager leads. The pinned member is F1, which
// most schedules hit.
func (p *controlPlane) prepare(s Schedule) (byRole []*member, err error) {
	if p.manager == nil || !p.manager.Running() {
		if p.manager, err = p.start("kube-controller-manager", "--kubeconfig="+filepath.Join(p.store.dir, "kubeconfig"), "--secure-port=0"); err != nil {
			return nil, err
		}
		if _, err := p.manager.AwaitLog(p.t.Context(), kubeStart, `(?i)successfully acquired lease`); err != nil {
			return nil, err
		}
	}
	if byRole, _, err = p.store.settle(s); err != nil || p.pinned == nil {
		return byRole, err
	}
	if byRole[leader] == p.pinned {
		err := within(callTimeout, func(ctx context.Context) error {
			successor, err := byRole[1].status(ctx)
			if err == nil {
				_, err = p.pinned.probe.MoveLeader(ctx, successor.Header.MemberId)
			}
			return err
		})
		if err != nil {
			return nil, err
		}
		byRole[leader], byRole[1] = byRole[1], byRole[leader]
	}
	if byRole[2] == p.pinned {
		byRole[1], byRole[2] = byRole[2], byRole[1]
	}
	return byRole, nil
}
