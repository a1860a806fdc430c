// Package apiserver runs clients of Kubernetes against Mainstay's API while servers are killed.
package apiserver

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"k8s.io/client-go/rest"

	"mainstay.dev/tests/interop/starter"
	"mainstay.dev/tests/interop/suite/harness"
)

// api is an API server whose store is a cluster of three members.
type api struct {
	t      *testing.T
	binary harness.Binary
	store  *harness.Cluster
	dir    string
	port   string
	server *starter.Process
}

const token = "a-token"

// start starts the store and the API server, and waits until the API is ready.
func start(t *testing.T) *api {
	t.Helper()
	target := mustMainstay(t)
	return startWith(t, target, harness.StartCluster(t, nil, target, target, target))
}

// startAlone starts an API server that keeps the objects itself.
func startAlone(t *testing.T) *api {
	t.Helper()
	return startWith(t, mustMainstay(t), nil)
}

func mustMainstay(t *testing.T) harness.Binary {
	t.Helper()
	target := harness.MustTarget(t)
	if !target.IsMainstay() {
		t.Skip("skipped: the target is no mainstay")
	}
	return target
}

// startWith starts an API server of this binary. Without a store, it keeps the objects itself.
func startWith(t *testing.T, binary harness.Binary, store *harness.Cluster) *api {
	t.Helper()
	a := &api{t: t, binary: binary, store: store, dir: t.TempDir()}
	_, a.port, _ = strings.Cut(starter.KeepAddress(t), ":")
	if err := os.WriteFile(filepath.Join(a.dir, "tokens"), []byte(token+",admin,1,system:masters\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	a.serve()
	return a
}

// serve starts the API server. After a restart it uses the same port as before.
func (a *api) serve() {
	a.t.Helper()
	cmd := exec.Command(a.binary.Path, "apiserver", a.storeFlag(), "--cert-dir="+a.dir, "--token-auth-file="+filepath.Join(a.dir, "tokens"),
		"--write-kubeconfig="+a.kubeconfig(), "--secure-port="+a.port)
	a.server = starter.Run(a.t, cmd)
	if _, err := a.server.AwaitAPI(a.t.Context(), waitTimeout, token); err != nil {
		a.t.Fatal(err)
	}
}

func (a *api) storeFlag() string {
	if a.store == nil {
		return "--data-dir=" + filepath.Join(a.dir, "data")
	}
	var members []string
	for _, member := range a.store.Members {
		members = append(members, "http://"+member.Addr)
	}
	return "--etcd-servers=" + strings.Join(members, ",")
}

// kill ends the API server with SIGKILL.
func (a *api) kill() { a.server.Kill() }

// replace kills the API server and restarts it.
func (a *api) replace() {
	a.t.Helper()
	a.kill()
	a.serve()
}

// replaceLeader kills the leader of the store, and restarts it after another member has been
// elected.
func (a *api) replaceLeader() {
	a.t.Helper()
	ctx := harness.Context(a.t, waitTimeout)
	leader, err := a.store.Leader(ctx)
	if err != nil {
		a.t.Fatal(err)
	}
	a.store.Members[leader].Kill()
	if _, err := a.store.Leader(ctx); err != nil {
		a.t.Fatal(err)
	}
	a.store.Revive(leader, a.binary)
}

// kubeconfig is the path of the administrator's kubeconfig file.
func (a *api) kubeconfig() string { return filepath.Join(a.dir, "kubeconfig") }

func (a *api) config() *rest.Config {
	return &rest.Config{
		Host:            "https://127.0.0.1:" + a.port,
		BearerToken:     token,
		TLSClientConfig: rest.TLSClientConfig{CAFile: filepath.Join(a.dir, "ca.crt")},
		QPS:             -1,
	}
}

// waitTimeout is the maximum time to wait for any condition.
const waitTimeout = 30 * time.Second

// eventually repeats a call until it succeeds.
func eventually(t *testing.T, what string, try func() error) {
	t.Helper()
	starter.Eventually(t, waitTimeout, what, try)
}
