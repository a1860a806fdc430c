package main

import (
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
	"time"

	"mainstay.dev/tests/interop/suite/harness"
)

const (
	token          = "a-token"
	schedulerToken = "token-of-scheduler"
	// patience is the maximum duration of a start.
	patience = 5 * time.Minute
	// pause is the shortest interval at which the readiness of a server is polled.
	pause = 2 * time.Millisecond
)

// system is either one program with a built-in store, or an API server with a separate store.
type system struct {
	name, alone, api, store string
	// access has the flags of authorization and admission.
	access []string
	isReal bool
	// niceness lowers the priority of its processes.
	niceness int
}

// running is a system that has been started.
type running struct {
	dir, url  string
	processes []*exec.Cmd
	// last is the command line of the newest process.
	last     []string
	niceness int
	// ready is the duration of the start.
	ready time.Duration
}

// start starts the system with empty directories. If quick is set, the store does not sync its
// files.
func (s system) start(parent string, quick bool) (*running, error) {
	dir, err := os.MkdirTemp(parent, "run")
	if err != nil {
		return nil, err
	}
	port, err := freePorts(3)
	if err != nil {
		return nil, err
	}
	r := &running{dir: dir, niceness: s.niceness, url: "https://127.0.0.1:" + port[0]}
	tokens := filepath.Join(dir, "tokens")
	if err := os.WriteFile(tokens, []byte(token+",admin,1,system:masters\n"+schedulerToken+",system:kube-scheduler,2\n"), 0o600); err != nil {
		return nil, err
	}
	if err := identity(dir); err != nil {
		return nil, err
	}
	common := append([]string{
		"--secure-port=" + port[0], "--bind-address=127.0.0.1", "--token-auth-file=" + tokens,
		"--service-cluster-ip-range=10.0.0.0/24",
	}, s.access...)
	begun := time.Now()
	if s.alone != "" {
		err = r.run(s.alone, append([]string{"apiserver", "--data-dir=" + filepath.Join(dir, "data")}, common...)...)
	} else {
		store, peer := "http://127.0.0.1:"+port[1], "http://127.0.0.1:"+port[2]
		err = r.run(s.store, "--data-dir="+filepath.Join(dir, "data"), "--listen-client-urls="+store, "--advertise-client-urls="+store,
			"--listen-peer-urls="+peer, "--quota-backend-bytes=8589934592", fmt.Sprintf("--unsafe-no-fsync=%v", quick))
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
	}
	if err == nil {
		err = r.wait(r.url + "/healthz")
	}
	r.ready = time.Since(begun)
	if err != nil {
		r.stop()
		return nil, err
	}
	return r, nil
}

func (r *running) run(path string, args ...string) error {
	log, err := os.Create(r.log(len(r.processes)))
	if err != nil {
		return err
	}
	defer log.Close()
	process := exec.Command(path, args...)
	if r.niceness > 0 {
		process = exec.Command("nice", append([]string{"-n", fmt.Sprint(r.niceness), path}, args...)...)
	}
	r.last = append([]string{path}, args...)
	process.Stdout, process.Stderr = log, log
	// Ends the servers if this program is killed.
	process.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := process.Start(); err != nil {
		return err
	}
	r.processes = append(r.processes, process)
	return nil
}

// restart kills the API server, and waits until a new one is ready.
func (r *running) restart() error {
	last := len(r.processes) - 1
	old := r.processes[last]
	_ = old.Process.Kill()
	_ = old.Wait()
	r.processes = r.processes[:last]
	if err := r.run(r.last[0], r.last[1:]...); err != nil {
		return err
	}
	return r.wait(r.url + "/readyz")
}

func (r *running) log(process int) string {
	return filepath.Join(r.dir, fmt.Sprintf("log-%d", process))
}

// wait polls the URL until the response is successful.
func (r *running) wait(url string) error {
	client := &http.Client{Transport: transport(), Timeout: 10 * time.Second}
	defer client.CloseIdleConnections()
	var last error
	for begun := time.Now(); time.Since(begun) < patience; time.Sleep(max(pause, time.Since(begun)/100)) {
		answer, err := client.Get(url)
		if err != nil {
			last = err
			continue
		}
		text, _ := io.ReadAll(answer.Body)
		answer.Body.Close()
		if answer.StatusCode == http.StatusOK {
			return nil
		}
		last = fmt.Errorf("%s: %s", answer.Status, text)
	}
	said, _ := os.ReadFile(r.log(len(r.processes) - 1))
	return fmt.Errorf("%s is not ready: %w\n%s", url, last, said[max(0, len(said)-2000):])
}

// stop gives the programs a few seconds to exit gracefully. An instrumented build writes its profile
// only on a graceful exit.
func (r *running) stop() {
	for _, process := range slices.Backward(r.processes) {
		_ = process.Process.Signal(syscall.SIGTERM)
		kill := time.AfterFunc(8*time.Second, func() { _ = process.Process.Kill() })
		_ = process.Wait()
		kill.Stop()
	}
	os.RemoveAll(r.dir)
}

// processor returns the CPU time that the programs have used.
func (r *running) processor() (total time.Duration) {
	for _, process := range r.processes {
		used, _ := harness.CPUTime(process.Process.Pid)
		total += used
	}
	return total
}

// memory returns the resident memory of the programs in MB.
func (r *running) memory() (total float64) {
	for _, process := range r.processes {
		bytes, _ := harness.Resident(process.Process.Pid)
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
		// kube-apiserver would compress its responses, and Mainstay would not.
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

// freePorts returns ports that are free now. Another process could take one before the servers
// start, but that is rare.
func freePorts(count int) (ports []string, err error) {
	for range count {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return nil, err
		}
		defer listener.Close()
		ports = append(ports, strconv.Itoa(listener.Addr().(*net.TCPAddr).Port))
	}
	return ports, nil
}
