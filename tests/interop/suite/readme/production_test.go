package readme

import (
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"mainstay.dev/tests/interop/suite/harness"
)

// checks has what the script needs to expect refusals.
const checks = `
refused() { local text=$1; shift; if "$@" > refusal 2>&1; then exit 1; fi; grep -q -- "$text" refusal || { cat refusal; exit 1; }; }
# A member that rejects a certificate closes the connection, and the reset can overtake its alert.
rejected() { refused "$1\|or rejected ours" mainstay --certs-dir old "${@:2}" get a --timeout 1s; }
trap 'tail -n 15 */log' EXIT
`

// refusals is a script that runs after the page's commands. In the script, a fourth machine tries to
// join with certificates that must be rejected.
const refusals = `
test "$(mainstay get shop/open --endpoints 10.0.0.3)" = yes
until [ "$(mainstay member list | grep -c voter)" = 3 ]; do sleep 0.2; done
test -z "$(grep -rl shop/open 10.0.0.?/var "$backups")"
refused 'permission denied' mainstay --user shop put other no
refused 'permission denied' mainstay --user shop member remove db2 --yes

# A member's certificate is root's equal, and only it opens the port for members.
ssh root@10.0.0.2 mainstay --certs-dir etc/mainstay/certs put other yes
peers() { curl -sS --noproxy '*' --cacert certs/ca.crt --cert certs/$1.crt --key certs/$1.key https://10.0.0.1:2380/members; }
refused curl peers root
until grep -q 'not a member certificate' 10.0.0.1/log; do sleep 0.1; done
mainstay cert member here 10.0.0.254
peers here | grep -q db3

mkdir 10.0.0.4/certs
cp certs/ca.crt certs/shop.{crt,key} 10.0.0.4/certs
joins='mainstay server --certs-dir certs --join 10.0.0.1'
refused 'has no NAME.crt' ssh root@10.0.0.4 $joins
refused 'is not a member certificate (it lacks' ssh root@10.0.0.4 $joins --name shop
refused 'is empty' ssh root@10.0.0.4 mainstay server --certs-dir=
mainstay cert member db4 10.0.0.44
cp certs/db4.{crt,key} 10.0.0.4/certs
refused 'this machine has no such address' ssh root@10.0.0.4 $joins
refused 'without a certificate' ssh root@10.0.0.4 $joins --listen-client-urls http://0.0.0.0:2379
refused 'without a certificate' ssh root@10.0.0.4 $joins --listen-client-urls http://127.0.0.1:2379

ssh root@10.0.0.4 "exec $joins --initial-advertise-peer-urls https://10.0.0.4:2380 --advertise-client-urls https://10.0.0.4:2379 2> log" &
until grep -qs 'connects from 10.0.0.4, which is not listed in certs/db4.crt' 10.0.0.4/log; do sleep 0.1; done
test "$(mainstay member list -o name | wc -l)" = 3

# A start that fails leaves no learner.
mainstay cert member db5 10.0.0.4
cp certs/db5.{crt,key} 10.0.0.4/certs
refused 'annot assign requested address' ssh root@10.0.0.4 $joins --name db5 --listen-peer-urls https://10.0.0.45:2380
test "$(mainstay member list -o name | wc -l)" = 3
`

// retired checks that a removed member's certificate stops working before it is revoked, also on an open connection.
const retired = `
count=1000
while mainstay --user db3 get shop/open --endpoints 10.0.0.1 --timeout 1s; do sleep 0.2; done
mainstay del mainstay/removed/db3 --yes
until mainstay --user db3 get shop/open --endpoints 10.0.0.1 --timeout 1s; do sleep 0.2; done
mainstay --user db3 watch shop/open --endpoints 10.0.0.1 > watched 2>&1 &
watcher=$!
until grep -q again watched; do mainstay put shop/open again; done
mainstay put mainstay/removed/db3 ''
while mainstay put shop/open $((++count)); sleep 0.5; grep -qw $count watched; do :; done
kill $watcher || :
`

// withRefusals adds to the commands of the page on certificates those that must be refused between them.
func withRefusals(t *testing.T, commands string) string {
	for _, step := range [][2]string{
		{"mainstay cert revoke ann\n", `mainstay cert renew ann
cp -r certs old
mainstay cert revoke ann
rejected CertificateRevoked --user ann
until grep -q 'certificate: Revoked' 10.0.0.1/log; do sleep 0.1; done
cp old/earlier/ann/*.crt old/ann.crt
rejected CertificateRevoked --user ann
refused ann.crt mainstay cert renew ann
refused 'no rotation has begun' mainstay cert rotate-ca issue
`},
		{"mainstay cert rotate-ca trust\n", `mainstay cert rotate-ca trust
mainstay cert rotate-ca trust
scp certs/ca.crt root@10.0.0.1:etc/mainstay/certs
refused 'not trusted at db2, db3' mainstay cert rotate-ca issue
refused 'has not signed' mainstay cert rotate-ca finish
`},
		{"mainstay cert rotate-ca issue\ncopy\n", `mainstay cert rotate-ca issue
mainstay cert rotate-ca issue
refused 'still in use at db1, db2, db3' mainstay cert rotate-ca finish
copy
refused 'a client has used its old' mainstay cert rotate-ca finish
`},
		{"mainstay cert rotate-ca finish\ncopy\n", `mainstay cert rotate-ca finish
refused 'still trusted at db1, db2, db3' mainstay cert rotate-ca finish
copy
cp certs/ca.crt old
rejected 'does not trust'
`},
	} {
		commands = replace(t, commands, "\n"+step[0], "\n"+step[1])
	}
	return commands
}

// TestProduction runs the commands of the pages on production, certificates and machines, and commands that must be refused.
func TestProduction(t *testing.T) {
	t.Parallel()
	target := harness.MustTarget(t)
	if !harness.Inside(t) {
		return
	}
	proveIsolation(t)
	backups := t.TempDir()
	paths := strings.NewReplacer("/etc/", "etc/", "/var/lib/", "var/lib/", "/mnt/backups", backups)
	later := withRefusals(t, strings.Join(blocks(page(t, "certificates")), ""))
	commands := paths.Replace(strings.Join(blocks(page(t, "production")), "") + later)
	// The machine gets its new address as a directory of the simulated network.
	moved := "rm -r 10.0.0.4; mv 10.0.0.3 10.0.0.4\nexport MAINSTAY_ENDPOINTS="
	_, moving, _ := strings.Cut(page(t, "machines"), movingMachines)
	machines := paths.Replace(replace(t, strings.Join(blocks(moving), ""), "export MAINSTAY_ENDPOINTS=", moved))
	machines = replace(t, machines, "mainstay cert revoke db3\n", retired+"mainstay cert revoke db3\n")
	script := "set -eu\nbackups=" + backups + network + remote + checks + "set -x\n" + commands + refusals + machines + "kill -9 0\n"
	runToTheEnd(t, command(t, target, t.TempDir(), script))
}

// runToTheEnd fails unless the shell reaches its last command.
func runToTheEnd(t *testing.T, shell *exec.Cmd) {
	t.Helper()
	out, err := os.ReadFile(run(t, shell))
	if err != nil {
		t.Fatal(err)
	}
	// The last command kills the members, and the shell with them.
	if status, ok := shell.ProcessState.Sys().(syscall.WaitStatus); !ok || status.Signal() != syscall.SIGKILL {
		_ = syscall.Kill(-shell.Process.Pid, syscall.SIGKILL)
		t.Fatalf("%v\n%s", shell.ProcessState, out)
	}
}
