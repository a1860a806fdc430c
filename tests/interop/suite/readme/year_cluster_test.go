package readme

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"mainstay.dev/tests/interop/starter"
	"mainstay.dev/tests/interop/suite/harness"
)

const (
	repository = "../../../.."
	// mount is each machine's own link to the shared directory of the backups.
	mount = "/proc/self/cwd/mnt/backups"
)

var manualPaths = strings.NewReplacer("/etc/", "etc/", "/var/lib/", "var/lib/", "/mnt/backups", mount)

// program stands in for the binary. It has the clock of its machine, and cannot read what its user may not.
const program = `#!/bin/sh
exec setpriv --bounding-set=-dac_override,-dac_read_search env LD_PRELOAD=%s MOVED_CLOCK_FILE=clock %s "$@"
`

// hardware gives each machine a disk, a clock and the mount.
const hardware = `
mkdir backups
for machine in . 10.0.0.?; do
  mkdir $machine/mnt && ln -s "$PWD/backups" $machine/mnt/backups
  head -c 16 /dev/zero > $machine/clock
  [ $machine = . ] || mount -t tmpfs -o size=1G none $machine/var/lib/mainstay
done
`

// controlPlane gives the API server a user with a prefix.
const controlPlane = `
mainstay etcdctl role add kube
mainstay etcdctl role grant-permission kube readwrite --prefix=true /registry/
mainstay cert user kube --role kube
echo token,admin,1,system:masters > tokens
echo "clusters: [{name: shop, endpoints: ['https://10.0.0.1:2379', 'https://10.0.0.2:2379', 'https://10.0.0.3:2379'],
  cacert: certs/ca.crt, cert: certs/root.crt, key: certs/root.key}]" > clusters.yaml
until [ "$(mainstay member list | grep -c voter)" = 3 ]; do sleep 0.2; done
start_api
`

// habits are what the operator does with machines.
const habits = `
export MAINSTAY_CERTS_DIR=certs MAINSTAY_ENDPOINTS=10.0.0.1,10.0.0.2,10.0.0.3
on() { local n=$1; shift; ssh root@10.0.0.$n "$@"; }
settings() { echo 10.0.0.$1/etc/default/mainstay; }
runs() { grep -qs '^State:[^ZT]*$' /proc/$(cat 10.0.0.$1/pid 2> /dev/null || echo none)/status; }
restart() { on $1 systemctl restart mainstay; }
await_member() { until mainstay health --timeout 2s --endpoints 10.0.0.$1 > /dev/null 2>&1; do runs $1 || return 1; sleep 0.5; done; }
wipe() { on $1 "systemctl stop mainstay; rm -rf var/lib/mainstay/data"; }
start_api() {
  if [ -f api.pid ]; then kill -9 $(cat api.pid); while grep -qs '^State:[^Z]*$' /proc/$(cat api.pid)/task/*/status; do sleep 0.05; done; fi
  mainstay apiserver --cert-dir api --token-auth-file tokens --etcd-compaction-interval 0 --etcd-cafile certs/ca.crt \
    --etcd-certfile certs/kube.crt --etcd-keyfile certs/kube.key \
    --etcd-servers https://10.0.0.1:2379,https://10.0.0.2:2379,https://10.0.0.3:2379 >> api.log 2>&1 < /dev/null &
  echo $! > api.pid
  until curl -fsk --noproxy '*' https://127.0.0.1:6443/readyz > /dev/null; do sleep 0.2; done
}
`

// scrapes are added to the manual's configuration of Prometheus.
const scrapes = `- job_name: apiserver
  scheme: https
  authorization: {credentials: token}
  tls_config: {insecure_skip_verify: true}
  static_configs: [{targets: ['127.0.0.1:6443'], labels: {cluster: shop}}]
global: {scrape_interval: 3s, evaluation_interval: 1s}
rule_files: [rules.yaml]
`

// year is the cluster of the manual, with an API server and Prometheus.
type year struct {
	*testing.T
	dir string
	// group is the process group of all scripts, and of the servers that they leave behind.
	group int
	// functions come before each script.
	functions string
	// ahead is how far the calendar has moved, in seconds.
	ahead atomic.Int64
	// shown has the findings that were seen in all places.
	shown map[string]bool
	// hasSuffered is set from the first mishap on.
	hasSuffered bool
}

// wrapper returns a script that stands in for a binary.
func (y *year) wrapper(binary string) []byte {
	return fmt.Appendf(nil, program, y.path("moved_clock.so"), binary)
}

// prepare makes the operator's machine.
func prepare(t *testing.T, target harness.Binary) *year {
	y := &year{T: t, dir: t.TempDir(), shown: map[string]bool{}, functions: remote + habits}
	rustc := exec.Command("rustc", "--edition=2024", "--crate-type=cdylib", "-O", "-o", y.path("moved_clock.so"), "tests/e2e/examples/moved_clock.rs")
	rustc.Dir = repository
	if out, err := rustc.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	y.check(os.Mkdir(y.path("bin"), 0o755))
	y.check(os.WriteFile(y.path("bin/mainstay"), y.wrapper(target.Path), 0o755))
	keeper := command(t, target, y.dir, "trap 'kill -9 0' TERM; sleep 1d & wait")
	y.check(keeper.Start())
	y.group = keeper.Process.Pid
	t.Cleanup(y.tearDown)
	return y
}

func setUp(t *testing.T, target harness.Binary) *year {
	y := prepare(t, target)
	production := manualPaths.Replace(strings.Join(blocks(page(t, "production")), ""))
	y.sh(network + hardware + production + controlPlane + `{ declare -p backup_key; declare -f start; } > kept`)
	_, copying, _ := strings.Cut(blocks(page(t, "certificates"))[0], "\n")
	y.functions += ". ./kept\n" + manualPaths.Replace(copying)
	y.startPrometheus()
	return y
}

func (y *year) startPrometheus() {
	path, err := filepath.Abs(repository + "/tests/interop/prometheus/packages/debian/usr/bin/prometheus")
	y.check(err)
	if _, err := os.Stat(path); err != nil {
		harness.Missing(y.T, "Prometheus is missing: run tests/interop/prometheus/install")
	}
	_, text, _ := strings.Cut(page(y.T, "monitoring"), "## Prometheus")
	parts := strings.Split(text, "```")
	y.check(os.WriteFile(y.path("prometheus.yaml"), []byte(strings.TrimPrefix(parts[1], "yaml")+scrapes), 0o600))
	y.check(os.WriteFile(y.path("rules.yaml"), []byte(strings.TrimPrefix(parts[3], "yaml")), 0o600))
	cmd := exec.Command(path, "--config.file=prometheus.yaml", "--storage.tsdb.path=series", "--web.listen-address=127.0.0.1:9090")
	cmd.Dir = y.dir
	y.check(starter.Run(y.T, cmd).Await(y.Context(), limit, y.scrapesAll))
}

func (y *year) tearDown() {
	if y.Failed() {
		out, _ := y.try(`mainstay doctor; for log in */log api.log; do echo $log; grep -v '"level":"info"' $log | tail -n 12 | cut -c1-500; done`)
		y.Log(out)
	}
	_ = syscall.Kill(-y.group, syscall.SIGKILL)
	for n := 1; n <= 4; n++ {
		_ = syscall.Unmount(y.path(fmt.Sprintf("10.0.0.%d/var/lib/mainstay", n)), syscall.MNT_DETACH)
	}
}

func (y *year) path(name string) string { return filepath.Join(y.dir, name) }

func (y *year) check(err error) {
	y.Helper()
	if err != nil {
		y.Fatal(err)
	}
}

// try runs a script on the operator's machine, and returns its output.
func (y *year) try(script string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	shell := exec.CommandContext(ctx, "bash", "-c", y.functions+script)
	shell.Dir, shell.WaitDelay = y.dir, time.Second
	shell.Env = append(os.Environ(), "PATH="+y.path("bin")+":"+os.Getenv("PATH"))
	shell.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pgid: y.group}
	out, err := shell.CombinedOutput()
	return string(out), err
}

// sh is like try, but each command must succeed.
func (y *year) sh(script string) {
	y.Helper()
	if out, err := y.try("set -eu\n" + script); err != nil {
		y.Fatalf("%v: %s\nin %.1000s", err, out[max(0, len(out)-3000):], script)
	}
}

func (y *year) day() int { return int(y.ahead.Load() / (24 * 3600)) }

func (y *year) setDay(day int) {
	y.ahead.Store(int64(day) * 24 * 3600)
	for _, machine := range []string{".", "10.0.0.1", "10.0.0.2", "10.0.0.3", "10.0.0.4"} {
		y.setClock(machine, y.ahead.Load())
	}
}

// The positions of the two numbers in a machine's file of clocks.
const (
	allClocks    = 0
	calendarOnly = 8
)

func (y *year) setClock(machine string, ahead int64) { y.writeClock(machine, calendarOnly, ahead) }

func (y *year) writeClock(machine string, position, ahead int64) {
	file, err := os.OpenFile(y.path(machine+"/clock"), os.O_WRONLY, 0)
	y.check(err)
	defer file.Close()
	_, err = file.WriteAt(binary.NativeEndian.AppendUint64(nil, uint64(ahead)), position)
	y.check(err)
}

// tlsConfig reads the files as they are now, and verifies by the moved calendar. An empty user shows no certificate.
func (y *year) tlsConfig(authority, user string) *tls.Config {
	config := &tls.Config{RootCAs: x509.NewCertPool()}
	config.Time = func() time.Time { return time.Now().Add(time.Duration(y.ahead.Load()) * time.Second) }
	// A file that cannot be read makes the connection fail.
	text, _ := os.ReadFile(y.path(authority))
	config.RootCAs.AppendCertsFromPEM(text)
	if pair, err := tls.LoadX509KeyPair(y.path("certs/"+user+".crt"), y.path("certs/"+user+".key")); err == nil {
		config.Certificates = []tls.Certificate{pair}
	}
	return config
}

// restore loses all members, and follows the manual.
func (y *year) restore() {
	y.sh(`kill -9 $(cat api.pid)
revision=$(mainstay status -o json | grep -o '"revision": *[0-9]*' | grep -o '[0-9]*$' | sort -n | tail -n 1)
until mainstay get shop/open --from mnt/backups --key-file backup.key --rev $revision > /dev/null 2>&1; do sleep 0.5; done
for n in 1 2 3; do wipe $n; done
cp backup.key 10.0.0.1
on 1 '` + manualPaths.Replace(blockAfter(y.T, page(y.T, "restore"), "## Restore a cluster with certificates")) + `'
restart 1
await_member 1`)
}
