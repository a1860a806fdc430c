package readme

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"mainstay.dev/tests/interop/suite/harness"
)

// failover is the longest time without an acknowledged write: an election may take two election timeouts.
const failover = 2500 * time.Millisecond

// packages stands in for dpkg. A package is a script that runs the release's binary, and installing it restarts the member.
const packages = `
dpkg() { install -D ${*: -1} usr/bin/mainstay; systemctl restart mainstay; }
export -f dpkg
PATH=usr/bin:$PATH
releases() { mainstay member list | awk '/voter/ { print $2 "=" $NF }' | sort | xargs; }
`

// firstCluster has only settings that every release knows, and those in $security. $old makes the certificates and keys.
const firstCluster = `
$old cert init
$old cert user root
$old cert user shop
backup_key=$($old backup new-key backup.key -o name)
for n in 1 2 3; do
  $old cert member db$n 10.0.0.$n
  mainstay encryption new-key 10.0.0.$n/data.key
  mkdir 10.0.0.$n/certs && cp certs/ca.crt certs/db$n.* 10.0.0.$n/certs
  echo "MAINSTAY_ARGS='--name db$n --data-dir var/lib/mainstay/data ${security//NAME/db$n} --backup-to /proc/self/cwd/mnt/backups
    --backup-encrypt-to $backup_key --listen-client-urls https://10.0.0.$n:2379 --advertise-client-urls https://10.0.0.$n:2379
    --listen-peer-urls https://10.0.0.$n:2380 --initial-advertise-peer-urls https://10.0.0.$n:2380
    --initial-cluster db1=https://10.0.0.1:2380,db2=https://10.0.0.2:2380,db3=https://10.0.0.3:2380'" > $(settings $n)
  on $n dpkg ../old.deb
done
until mainstay health; do sleep 0.2; done
for user in root db1 db2 db3; do
  mainstay etcdctl user add $user --no-password
  mainstay etcdctl user grant-role $user root
done
mainstay etcdctl user add shop --no-password
mainstay etcdctl role add shop
mainstay etcdctl role grant-permission shop readwrite --prefix=true shop/
mainstay etcdctl user grant-role shop shop
mainstay etcdctl auth enable
`

const (
	withEncryption = `security='--certs-dir certs --encryption-key-file data.key'`
	// withoutEncryption is for the builds that have neither of those flags.
	withoutEncryption = `security='--cert-file certs/NAME.crt --key-file certs/NAME.key --trusted-ca-file certs/ca.crt --client-cert-auth
  --peer-cert-file certs/NAME.crt --peer-key-file certs/NAME.key --peer-trusted-ca-file certs/ca.crt --peer-client-cert-auth
  --peer-cert-allowed-cn db1,db2,db3'`
)

// tooNew gives a member of 0.1 a flag that it lacks.
const tooNew = `
mainstay member ok-to-stop db3 --wait --hold
on 3 systemctl stop mainstay
files() { find 10.0.0.3/var -type f | sort | xargs sha256sum; }
before=$(files)
if on 3 '. etc/default/mainstay; mainstay server $MAINSTAY_ARGS --zone a' 2> refusal; then exit 1; fi
grep -q 'not defined: -zone' refusal
test "$(files)" = "$before"
restart 3
await_member 3
`

// TestReleases follows the page on releases with the binary in MAINSTAY_RELEASED: forth, back and forth again, while a
// user writes.
func TestReleases(t *testing.T) {
	target := harness.MustTarget(t)
	released := os.Getenv("MAINSTAY_RELEASED")
	if released == "" {
		t.Skip("skipped: MAINSTAY_RELEASED is not set")
	}
	if !harness.Inside(t) {
		return
	}
	proveIsolation(t)
	y := prepare(t, target)
	y.functions += packages
	y.check(os.WriteFile(y.path("old.deb"), y.wrapper(released), 0o755))
	y.check(os.WriteFile(y.path("new.deb"), y.wrapper(target.Path), 0o755))
	security := withoutEncryption
	if help, _ := exec.Command(released, "server", "--help").CombinedOutput(); strings.Contains(string(help), "encryption-key-file") {
		security = withEncryption
	}
	y.sh(network + hardware + security + "\nold=./old.deb" + firstCluster)

	forth := blockAfter(t, page(t, "upgrade-mainstay"), "## The store")
	roll, _, _ := strings.Cut(forth, "roll mainstay_")
	back := roll + blockAfter(t, page(t, "upgrade-mainstay"), "## Roll back")
	file := regexp.MustCompile(`mainstay_\S+_amd64\.deb`)
	forth, back = file.ReplaceAllString(forth, "new.deb"), file.ReplaceAllString(back, "old.deb")
	earlier, later := y.releaseOf(released), y.releaseOf(target.Path)
	stop := y.writeWithoutPause()
	y.expectMembersOf(released)
	y.sh(forth)
	y.expectMembersOf(target.Path)
	y.sh(back)
	y.expectMembersOf(released)
	if earlier == "0.1" {
		y.sh(tooNew)
	}
	y.sh(forth)
	y.expectMembersOf(target.Path)
	written, longest := stop()
	t.Logf("%d writes; the longest wait was %v", len(written), longest)
	if longest > failover {
		t.Errorf("no write was acknowledged for %v", longest)
	}
	written.check(t, y.readAll())
	y.checkBackup(written)
	// Until the version is raised, a build has that of the last release.
	if earlier != later {
		y.mixForADay(earlier, later)
	}
}

// releaseOf returns the release that commands show for members of a binary.
func (y *year) releaseOf(binary string) string {
	out, err := exec.Command(binary, "server", "--version").Output()
	y.check(err)
	_, rest, _ := strings.Cut(string(out), "Mainstay Version: ")
	release, _, _ := strings.Cut(rest, "\n")
	if release == "0.1.0" {
		return "0.1"
	}
	return release
}

func (y *year) expectMembersOf(binary string) {
	y.Helper()
	y.sh(`for n in 1 2 3; do test /proc/$(cat 10.0.0.$n/pid)/exe -ef '` + binary + `'; done`)
	y.sh(strings.ReplaceAll(`test "$(releases)" = "db1=R db2=R db3=R"
mainstay status | grep -Fx 'release: R (db1, db2, db3)'`, "R", y.releaseOf(binary)))
}

// writeWithoutPause writes as the user shop, and moves to the next member after a failure. The function that it returns
// stops it, and gives the acknowledged writes and the longest time between two.
func (y *year) writeWithoutPause() func() (record, time.Duration) {
	ctx, cancel := context.WithCancel(y.Context())
	done := make(chan struct{})
	var written record
	var longest time.Duration
	go func() {
		defer close(done)
		member, last := 0, time.Now()
		client := y.dial(member, "shop")
		for number := 0; ctx.Err() == nil; number++ {
			name := fmt.Sprint("order-", number)
			once, cancel := context.WithTimeout(context.Background(), time.Second)
			_, err := client.KV.Put(once, &pb.PutRequest{Key: []byte("shop/" + name), Value: []byte(name)})
			cancel()
			longest = max(longest, time.Since(last))
			if err == nil {
				written, last = append(written, "shop/"+name), time.Now()
			} else {
				client.Close()
				member++
				client = y.dial(member, "shop")
			}
			// This limits the load, so that the test can run beside others.
			time.Sleep(10 * time.Millisecond)
		}
		client.Close()
	}()
	return func() (record, time.Duration) {
		cancel()
		<-done
		return written, longest
	}
}

// checkBackup restores the backup that both releases have written. It must be one unbroken history.
func (y *year) checkBackup(written record) {
	y.sh(`mainstay put last yes
until mainstay get last --from mnt/backups --key-file backup.key > /dev/null 2>&1; do sleep 0.5; done
mainstay backup verify --from mnt/backups --key-file backup.key
mainstay restore --from mnt/backups --key-file backup.key --data-dir restored --plaintext
mainstay server --data-dir restored --client-cert-auth --trusted-ca-file certs/ca.crt --cert-file certs/db1.crt --key-file certs/db1.key \
  --listen-client-urls https://127.0.0.1:2379 --advertise-client-urls https://127.0.0.1:2379 > restored.log 2>&1 < /dev/null &
until mainstay etcdctl get --prefix shop/ --endpoints https://127.0.0.1:2379 --insecure-skip-tls-verify > restored.txt; do sleep 0.2; done
kill $!`)
	if lineages, _ := filepath.Glob(y.path("backups/0*")); len(lineages) != 1 {
		y.Errorf("the backup has the lineages %v", lineages)
	}
	text, err := os.ReadFile(y.path("restored.txt"))
	y.check(err)
	var rows []row
	for words := strings.Fields(string(text)); len(words) >= 2; words = words[2:] {
		rows = append(rows, row{words[0], words[1]})
	}
	written.check(y.T, rows)
}

// mixForADay leaves one member on the earlier release.
func (y *year) mixForADay(earlier, later string) {
	y.sh(`mainstay member ok-to-stop db3 --wait --hold
on 3 dpkg ../old.deb
await_member 3
mainstay status > status
grep -Fx 'release: ` + earlier + ` (db3), ` + later + ` (db1, db2)' status
if grep mixed-releases status; then exit 1; fi`)
	for _, machine := range []string{".", "10.0.0.1", "10.0.0.2", "10.0.0.3"} {
		y.writeClock(machine, allClocks, 25*3600)
	}
	y.sh(`until mainstay status | tr -s ' \n' ' ' | grep 'mixed-releases: .* ` + earlier + ` on db3 but ` + later + ` on db'; do sleep 0.5; done
on 3 dpkg ../new.deb
await_member 3
while mainstay status | grep mixed-releases; do sleep 0.5; done`)
}
