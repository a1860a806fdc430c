package main

import (
	"context"
	"crypto/tls"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	"mainstay.dev/tests/interop/starter"
	"mainstay.dev/tests/interop/suite/harness"
)

const (
	token          = "a-token"
	schedulerToken = "token-of-scheduler"
	developerToken = "token-of-developer"
	// timeout is the maximum duration of a start.
	timeout = 5 * time.Minute
)

var usualAccess = []string{"--authorization-mode=RBAC", "--disable-admission-plugins=ServiceAccount"}

// system is an API server with its store.
type system struct {
	name, api, store string
	// access has the flags of authorization and admission.
	access []string
	isReal bool
	// niceness lowers the priority of its processes.
	niceness int
}

// running is a system that has been started.
type running struct {
	dir, url  string
	processes []*starter.Process
	ports     starter.Cleanups
	// last is the command line of the newest process.
	last     []string
	niceness int
}

// start starts the system with empty directories.
func (s system) start(parent string) (*running, error) {
	dir, err := os.MkdirTemp(parent, "run")
	if err != nil {
		return nil, err
	}
	r := &running{dir: dir, niceness: s.niceness}
	port, err := starter.KeepPort(&r.ports)
	if err != nil {
		return nil, err
	}
	r.url = fmt.Sprint("https://127.0.0.1:", port)
	tokens := filepath.Join(dir, "tokens")
	users := token + ",admin,1,system:masters\n" + schedulerToken + ",system:kube-scheduler,2\n" + developerToken + ",developer,3\n"
	if err := os.WriteFile(tokens, []byte(users), 0o600); err != nil {
		return nil, err
	}
	if err := identity(dir); err != nil {
		return nil, err
	}
	common := append([]string{
		fmt.Sprint("--secure-port=", port), "--bind-address=127.0.0.1", "--token-auth-file=" + tokens,
		"--service-cluster-ip-range=10.0.0.0/24",
	}, s.access...)
	member := starter.NewMember(&r.ports, "default", filepath.Join(dir, "data"))
	store := member.URL()
	err = r.run(s.store, member.FlagsAlone("--quota-backend-bytes=8589934592")...)
	if err == nil {
		err = r.wait(store + "/health")
	}
	if err == nil {
		// These are the flags that envtest passes.
		err = r.run(s.api, append([]string{
			"--etcd-servers=" + store, "--cert-dir=" + dir, "--allow-privileged=true", "--service-account-issuer=" + r.url + "/",
			"--service-account-key-file=" + filepath.Join(dir, "apiserver.crt"),
			"--service-account-signing-key-file=" + filepath.Join(dir, "apiserver.key"),
		}, common...)...)
	}
	if err == nil {
		err = r.wait(r.url + "/healthz")
	}
	if err != nil {
		r.stop()
		return nil, err
	}
	return r, nil
}

func (r *running) run(path string, args ...string) error {
	r.last = append([]string{path}, args...)
	cmd := exec.Command(path, args...)
	if r.niceness > 0 {
		cmd = exec.Command("nice", append([]string{"-n", fmt.Sprint(r.niceness)}, r.last...)...)
	}
	log := filepath.Join(r.dir, fmt.Sprint("log-", len(r.processes)))
	process, err := starter.Start(cmd, starter.Options{Log: log, IsTimed: true})
	if err != nil {
		return err
	}
	r.processes = append(r.processes, process)
	return nil
}

// restart kills the API server, and waits until a new one is ready.
func (r *running) restart() error {
	last := len(r.processes) - 1
	r.processes[last].Kill()
	r.processes = r.processes[:last]
	if err := r.run(r.last[0], r.last[1:]...); err != nil {
		return err
	}
	return r.wait(r.url + "/readyz")
}

// wait polls a page of the newest process until the response is successful.
func (r *running) wait(url string) error {
	return r.processes[len(r.processes)-1].Await(context.Background(), timeout, starter.Serves(url, ""))
}

// stop gives the programs a few seconds to exit gracefully. An instrumented build writes its profile
// only on a graceful exit.
func (r *running) stop() {
	for _, process := range slices.Backward(r.processes) {
		_ = process.Stop(8 * time.Second)
	}
	r.ports.Run()
	os.RemoveAll(r.dir)
}

// processor returns the CPU time that the programs have used.
func (r *running) processor() (total time.Duration) {
	for _, process := range r.processes {
		used, _ := starter.CPUTime(process.Pid())
		total += used
	}
	return total
}

// memory returns the resident memory of the programs in MB.
func (r *running) memory() (total float64) {
	for _, process := range r.processes {
		bytes, _ := starter.Resident(process.Pid())
		total += float64(bytes) / 1e6
	}
	return total
}

func milliseconds(time time.Duration) float64 { return float64(time.Microseconds()) / 1000 }

// transport returns a new transport with its own connections. It is used only for servers that this
// program has started, so it need not verify their new certificates.
func transport() *http.Transport {
	return &http.Transport{
		TLSClientConfig:   &tls.Config{InsecureSkipVerify: true},
		ForceAttemptHTTP2: true,
		// Compression would hide the cost of the servers themselves.
		DisableCompression: true,
	}
}

// identity writes a new certificate and its key, under the names that envtest chooses for
// kube-apiserver.
func identity(dir string) error {
	certs, err := harness.NewTLS(dir, "kube-apiserver")
	if err != nil {
		return err
	}
	if err := os.Rename(certs.CertFile, filepath.Join(dir, "apiserver.crt")); err != nil {
		return err
	}
	return os.Rename(certs.KeyFile, filepath.Join(dir, "apiserver.key"))
}
