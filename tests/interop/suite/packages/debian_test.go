package packages

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"mainstay.dev/tests/interop/suite/harness"
)

// debianEnv is the environment variable with the path of a Debian system with systemd, created by
// debootstrap. The test does not change that system.
const debianEnv = "MAINSTAY_DEBIAN"

// enter runs a script with one argument, in a new cgroup namespace. The remaining arguments are
// cgroups, which the script sees as the root cgroups.
const enter = `set -e
script="$1" argument="$2"
shift 2
for group; do echo 0 >"$group/cgroup.procs"; done
exec unshare --cgroup sh -c "$script" sh "$argument"
`

// boot starts systemd in a root directory, in its own namespaces.
const boot = `set -e
cd "$1"
mount -t proc proc proc
mount -t sysfs -o ro sysfs sys
for dir in run tmp dev sys/fs/cgroup; do mount -t tmpfs tmpfs $dir; done
if [ -e /sys/fs/cgroup/cgroup.controllers ]; then
    mount -t cgroup2 cgroup2 sys/fs/cgroup
else
    mkdir sys/fs/cgroup/systemd sys/fs/cgroup/unified
    mount -t cgroup -o none,name=systemd cgroup sys/fs/cgroup/systemd
    mount -t cgroup2 cgroup2 sys/fs/cgroup/unified
fi
for device in null zero full random urandom tty; do touch dev/$device; mount --bind /dev/$device dev/$device; done
ln -s /proc/self/fd dev/fd
ip link set lo up
exec env -i container=test PATH=/usr/sbin:/usr/bin:/sbin:/bin chroot . /lib/systemd/systemd --log-target=console
`

// debian is a running Debian system.
type debian struct {
	t    *testing.T
	root string
	// init is the process id of systemd outside of its namespace.
	init string
}

// TestDebian installs the package in a minimal Debian system. It tests the start, an upgrade under
// load, removal and purge, and then the same for the package that replaces Debian's etcd packages.
func TestDebian(t *testing.T) {
	withDebs(t, func(system *debian) {
		system.run("apt-get install --yes ./mainstay.deb")
		if out := system.run("systemctl is-active mainstay || true"); out != "inactive\n" {
			t.Errorf("after the installation the service is %s", out)
		}
		expectDemo(t, system.run("mainstay demo"))
		system.run("systemctl enable --now mainstay")
		system.run("! systemctl show --property=After multi-user.target | grep mainstay")
		system.run("mainstay status && mainstay etcdctl put k v && mainstay etcdctl get k")

		system.run(`grep -x 'auto-compaction-retention: "1h"' /etc/mainstay/etcd.conf.yml && sed -i 's/"1h"/"0"/' /etc/mainstay/etcd.conf.yml`)

		// The next package has the same files and a newer version.
		system.run(`dpkg-deb -R mainstay.deb new && sed -i 's/^Version: .*/&+next/' new/DEBIAN/control && dpkg-deb -Znone -b new next.deb`)
		system.upgrade("dpkg -i next.deb")
		system.run(`grep -x 'auto-compaction-retention: "0"' /etc/mainstay/etcd.conf.yml`)

		system.run("dpkg -r mainstay && test -d /var/lib/mainstay/default && ! systemctl is-active mainstay")
		system.run("dpkg -i mainstay.deb && systemctl enable --now mainstay && mainstay etcdctl get k | grep v")
		system.run("mainstay backup new-key /etc/mainstay/backup.key && dpkg -P mainstay && ! test -e /etc/mainstay/etcd.conf.yml")
		system.run("test -s /etc/mainstay/backup.key && test -s /var/lib/mainstay/default/member/snap/db && getent passwd mainstay")

		system.run("dpkg -i mainstay.deb names.deb && systemctl is-active etcd && etcdctl put k v && etcdutl version && test -f /usr/share/man/man1/etcd.1.gz && test -d /var/lib/etcd/default/member")
		system.run("grep -x ETCD_AUTO_COMPACTION_RETENTION=1h /etc/default/etcd")
		system.run("dpkg -P mainstay-etcd mainstay && test -d /var/lib/etcd/default/member && getent passwd etcd")
	})
}

// TestDebianOverEtcd installs both packages while Debian's etcd packages are installed and their
// service is running.
func TestDebianOverEtcd(t *testing.T) {
	for name, install := range map[string]string{"dpkg": "dpkg -i", "apt": "apt-get install --yes"} {
		t.Run(name, func(t *testing.T) {
			withDebs(t, func(system *debian) {
				system.run("dpkg -i etcd-server_*.deb etcd-client_*.deb && systemctl is-active etcd && etcdctl put k v")
				system.run(install + " ./mainstay.deb ./names.deb")
				system.run("! grep ^ETCD_AUTO_COMPACTION /etc/default/etcd")
				system.run("systemctl is-enabled etcd && systemctl cat etcd | grep Mainstay && systemctl is-active etcd")
				system.run("dpkg -P etcd-server && systemctl is-enabled etcd && test -f /etc/default/etcd")
				system.run("systemctl restart etcd && etcdctl get k | grep -x v && etcdctl put k w && etcd --version | grep Mainstay")
				system.run("dpkg -P mainstay-etcd && test -f /var/lib/etcd/default/member/snap/db && ! test -e /usr/lib/systemd/system/etcd.service")
			})
		})
	}
}

// TestDebianStartsNoSecondEtcd installs the packages where no service of etcd is wanted.
func TestDebianStartsNoSecondEtcd(t *testing.T) {
	const server = "dpkg -i etcd-server_*.deb etcd-client_*.deb && "
	for name, before := range map[string]string{
		"kubeadm":  "dpkg -i etcd-client_*.deb && mkdir -p /var/lib/etcd/member",
		"client":   "dpkg -i etcd-client_*.deb",
		"disabled": server + "systemctl disable --now etcd",
		"masked":   server + "systemctl mask --now etcd",
		"leftover": server + "dpkg -r etcd-server && install -D /dev/null /etc/kubernetes/manifests/etcd.yaml",
	} {
		t.Run(name, func(t *testing.T) {
			withDebs(t, func(system *debian) {
				system.run(before)
				system.run("apt-get install --yes ./mainstay.deb ./names.deb && ! systemctl is-active etcd && ! systemctl is-enabled etcd")
				if owner := system.run("stat -c %U /var/lib/etcd"); name == "kubeadm" && owner != "root\n" {
					t.Error("the data of another etcd now belongs to", owner)
				}
				system.run("dpkg -P mainstay-etcd")
			})
		})
	}
}

// TestDebianOverFlags has a unit with a flag that ours would drop.
func TestDebianOverFlags(t *testing.T) {
	withDebs(t, func(system *debian) {
		system.run("dpkg -i etcd-server_*.deb etcd-client_*.deb mainstay.deb && etcdctl put k v")
		system.run("sed -i '/^ExecStart/s,$, --max-txn-ops=7,' /lib/systemd/system/etcd.service")
		system.run("! dpkg -i names.deb 2>refusal && grep -e --max-txn-ops refusal && systemctl is-active etcd && ! etcd --version | grep Mainstay")
		system.run("cp /lib/systemd/system/etcd.service /etc/systemd/system && dpkg -i names.deb && etcdctl get k | grep -x v")
		system.run("grep -a max-txn-ops /proc/$(systemctl show -P MainPID etcd)/cmdline && etcd --version | grep Mainstay")
	})
}

// TestAptOverEditedUnit has units that apt removes before any check. What the old process had must not be lost in silence.
func TestAptOverEditedUnit(t *testing.T) {
	const unit, settings = " /lib/systemd/system/etcd.service", " >>/etc/default/etcd"
	for name, c := range map[string]struct{ edit, named string }{
		"flag":     {"sed -i '/^ExecStart/s,$, --max-txn-ops=7,'" + unit, "--max-txn-ops=7"},
		"variable": {"sed -i 's,/var/lib/etcd/default,/var/lib/etcd,'" + unit + " && rm -r /var/lib/etcd/default", "ETCD_DATA_DIR=/var/lib/etcd\n"},
		"user":     {"sed -i '/^User=/d'" + unit, "another user"},
		"silent":   {"echo Storage=none >>/etc/systemd/journald.conf && systemctl restart systemd-journald && rm -rf /var/log/journal /run/log/journal", "unknown"},
		"settings": {`printf '%s\n' 'DAEMON_ARGS="--max-txn-ops 7"' 'ETCD_QUOTA_BACKEND_BYTES="4000000000"' ETCD_LOGGER=zap` + settings, ""},
	} {
		t.Run(name, func(t *testing.T) {
			withDebs(t, func(system *debian) {
				system.run("dpkg -i etcd-server_*.deb etcd-client_*.deb && systemctl stop etcd")
				system.run(c.edit + " && systemctl daemon-reload && systemctl start etcd && etcdctl put k v")
				out := system.run("apt-get install --yes --option Dpkg::Options::=--force-confold ./mainstay.deb ./names.deb")
				if c.named == "" {
					system.run("systemctl is-enabled etcd && etcdctl get k | grep -x v")
					return
				}
				if !strings.Contains(out, c.named) {
					t.Errorf("%s is not named: %s", c.named, out)
				}
				system.run("! systemctl is-active etcd && ! systemctl is-enabled etcd")
				if strings.HasPrefix(c.named, "ETCD_") {
					system.run("echo " + strings.TrimSpace(c.named) + settings + " && systemctl enable --now etcd && etcdctl get k | grep -x v")
				}
			})
		})
	}
}

// TestDebianPolicy has a policy-rc.d that forbids packages to start or stop any service.
func TestDebianPolicy(t *testing.T) {
	withDebs(t, func(system *debian) {
		system.run(`printf '#!/bin/sh\nexit 101\n' >/usr/sbin/policy-rc.d && chmod +x /usr/sbin/policy-rc.d`)
		system.run("dpkg -i mainstay.deb names.deb && ! systemctl is-active etcd && systemctl start etcd")
		system.keepsRunning("etcd", "dpkg -i mainstay.deb names.deb && dpkg -P mainstay-etcd")
		system.run("systemctl stop etcd && systemctl start mainstay")
		system.keepsRunning("mainstay", "dpkg -i mainstay.deb && dpkg -P mainstay && test -d /var/lib/mainstay/default/member")
	})
}

// withDebs runs a test in a system that has both packages as files.
func withDebs(t *testing.T, test func(system *debian)) {
	t.Helper()
	withSystem(t, map[string]string{"mainstay.deb": "mainstay_*_amd64.deb", "names.deb": "mainstay-etcd_*.deb"}, test)
}

// withSystem runs a test in a running system. `files` has the release's files that it gets, by their names there.
func withSystem(t *testing.T, files map[string]string, test func(system *debian)) {
	t.Helper()
	base := os.Getenv(debianEnv)
	if base == "" {
		harness.Missing(t, debianEnv+" is not set (tests/interop/README.md)")
	}
	needsRoot(t)
	if !harness.Inside(t) {
		return
	}
	system := startDebian(t, base)
	for name, pattern := range files {
		system.add(release(t, pattern), name)
	}
	test(system)
}

// startDebian starts the system. Its changes are kept in memory.
func startDebian(t *testing.T, base string) *debian {
	t.Helper()
	room := t.TempDir()
	// In a container, the temporary directory is on an overlay, which Linux refuses as the upper directory of another.
	check(t, syscall.Mount("tmpfs", room, "tmpfs", 0, ""))
	t.Cleanup(func() { _ = syscall.Unmount(room, syscall.MNT_DETACH) })
	for _, dir := range []string{"changes", "work", "root"} {
		if err := os.Mkdir(filepath.Join(room, dir), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	d := &debian{t: t, root: filepath.Join(room, "root")}
	options := fmt.Sprintf("lowerdir=%s,upperdir=%s/changes,workdir=%s/work", base, room, room)
	if err := syscall.Mount("overlay", d.root, "overlay", 0, options); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = syscall.Unmount(d.root, syscall.MNT_DETACH) })
	// debootstrap makes no hosts file, and copies the name servers of the machine.
	write(t, filepath.Join(d.root, "etc/hosts"), "127.0.0.1 localhost\n")
	write(t, filepath.Join(d.root, "etc/resolv.conf"), "")
	init := exec.Command("sh", append([]string{"-c", enter, "sh", boot, d.root}, ownCgroups(t)...)...)
	// The system shares the network namespace of the test.
	const own = syscall.CLONE_NEWPID | syscall.CLONE_NEWNS | syscall.CLONE_NEWUTS | syscall.CLONE_NEWIPC
	init.SysProcAttr = &syscall.SysProcAttr{Cloneflags: own}
	start(t, init)
	d.init = fmt.Sprint(init.Process.Pid)
	insist(harness.Context(t, limit), t, func() error {
		return d.command("systemctl list-units multi-user.target | grep -w active").Run()
	})
	return d
}

// add copies a file into the directory in which commands run.
func (d *debian) add(from, name string) {
	d.t.Helper()
	must(d.t, exec.Command("cp", from, filepath.Join(d.root, "root", name)))
}

// run runs a shell script in the system, which must succeed.
func (d *debian) run(script string) string {
	d.t.Helper()
	out, err := d.command(script).CombinedOutput()
	if err != nil {
		journal, _ := d.command("journalctl --no-pager -o cat -n 40").CombinedOutput()
		d.t.Fatalf("%s: %v\n%s\n%s", script, err, out, journal)
	}
	return string(out)
}

func (d *debian) command(script string) *exec.Cmd {
	cmd := exec.Command("nsenter", "--target="+d.init, "--all", "--root", "--wd", "--", "sh", "-ec", "cd /root; "+script)
	cmd.Env = []string{"PATH=/usr/sbin:/usr/bin:/sbin:/bin", "HOME=/root", "DEBIAN_FRONTEND=noninteractive"}
	return cmd
}

// upgrade runs a script under load. It must restart the service mainstay, which must lose no write.
func (d *debian) upgrade(script string) {
	d.t.Helper()
	before := d.run("systemctl show -P MainPID mainstay")
	written := d.underLoad(harness.Context(d.t, 10*limit), func() { d.run(script) })
	if after := d.run("systemctl show -P MainPID mainstay"); after == before || after == "0\n" {
		d.t.Errorf("process %s was not replaced: %s", before, after)
	}
	if found := d.run("mainstay etcdctl get --prefix load/ --count-only --write-out fields | grep Count"); !strings.HasSuffix(found, fmt.Sprintf(" %d\n", written)) {
		d.t.Errorf("%d writes were acknowledged, but there are %s", written, found)
	}
	d.t.Logf("%d writes during the upgrade", written)
}

// keepsRunning runs a script that must neither stop nor restart a service.
func (d *debian) keepsRunning(service, script string) {
	d.t.Helper()
	before := d.run("systemctl show -P MainPID " + service)
	d.run(script)
	if after := d.run("systemctl show -P MainPID " + service); after != before || before == "0\n" {
		d.t.Errorf("%s: the process of %s was %q, and is %q", script, service, before, after)
	}
}

// underLoad puts the keys load/1, load/2, ... one after the other until the action has finished, and
// returns the number of acknowledged puts. A put without a reply is retried.
func (d *debian) underLoad(ctx context.Context, action func()) int {
	d.t.Helper()
	client, over, written := dial(d.t, "127.0.0.1"), make(chan struct{}), make(chan int)
	go func() {
		defer close(written)
		for number := 1; ctx.Err() == nil; {
			if _, err := client.KV.Put(ctx, &pb.PutRequest{Key: fmt.Appendf(nil, "load/%d", number)}); err != nil {
				time.Sleep(10 * time.Millisecond)
				continue
			}
			select {
			case <-over:
				written <- number
				return
			default:
				number++
			}
		}
	}()
	action()
	close(over)
	return <-written
}
