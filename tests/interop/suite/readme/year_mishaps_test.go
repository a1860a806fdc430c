package readme

import (
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"mainstay.dev/tests/interop/suite/harness"
)

// mishap is something that happens to a cluster. The operator is not told of it.
type mishap struct {
	name string
	// script makes it happen to the member $n, which is 2 or 3.
	script string
	// act does what no script can.
	act func(*year)
	// isHarmless is set if it must raise no alert.
	isHarmless bool
	// afterwards checks the cure, and undoes what would confuse later mishaps.
	afterwards string
	// finding, if set, must be among the alerts within rareTimeout. Other alerts may come before it.
	finding string
}

// churn overwrites one key with $1 MB, or until the database is full.
const churn = `churn() {
  head -c 1000000 /dev/zero | tr '\0' x > large
  for i in $(seq $1); do mainstay put runaway < large > /dev/null || break; done
}
`

var mishaps = []mishap{
	{name: "crash", script: `kill -9 $(cat 10.0.0.$n/pid)`},
	{name: "leader-crash", script: `mainstay member lead db$n; kill -9 $(cat 10.0.0.$n/pid)`},
	{name: "hang", script: `kill -STOP $(cat 10.0.0.$n/pid)`},
	{name: "cable", script: `ip link set cable$n down`},
	{name: "two-crash", script: `kill -9 $(cat 10.0.0.[23]/pid)`},
	{name: "power-cut", script: `kill -9 $(cat 10.0.0.?/pid); restart $n`},
	{name: "lost-disk", script: `wipe $n`},
	{name: "full-disk", script: `disk=10.0.0.$n/var/lib/mainstay; mount -o remount,size=$(($(du -sm $disk | cut -f1) + 100))M $disk`},
	{name: "stalled-disk", script: `touch 10.0.0.$n/stalled`},
	{name: "corruption", act: func(y *year) {
		client := y.dial(2, "root")
		defer client.Close()
		ctx := harness.Context(y.T, limit)
		status, err := client.Maintenance.Status(ctx, &pb.StatusRequest{})
		y.check(err)
		_, err = client.Maintenance.Alarm(ctx, &pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, MemberID: status.Header.MemberId, Alarm: pb.AlarmType_CORRUPT})
		y.check(err)
	}},
	{name: "descriptors", script: `pid=$(cat 10.0.0.$n/pid)
fewest=$(for i in $(seq 20); do ls /proc/$pid/fd | wc -l; sleep 0.2; done | sort -n | head -n 1)
prlimit --pid $pid --nofile=$((fewest * 8 / 7))`},
	{name: "never-started", script: `until mainstay member add db5 https://10.0.0.5:2380 --voter; do sleep 1; done`},
	{name: "wrong-url", script: `mainstay member update db$n https://10.0.0.$n:2480`},
	{name: "forgotten-join", script: `[ -f certs/db4.crt ] || { mainstay cert member db4 10.0.0.4; mainstay encryption new-key db4.key; }
mkdir -p 10.0.0.4/etc/mainstay/certs
cp certs/ca.crt certs/db4.{crt,key} 10.0.0.4/etc/mainstay/certs
cp db4.key 10.0.0.4/etc/mainstay/data.key
mainstay del mainstay/removed/db4 --yes || :
start 4
await_member 4
echo 10.0.0.1,10.0.0.2,10.0.0.3,10.0.0.4 > endpoints
echo '[{"targets": ["10.0.0.4:2381"], "labels": {"cluster": "shop"}}]' > fourth.json`,
		afterwards: `until [ "$(mainstay member list | grep -c voter)" = 4 ]; do sleep 0.5; done
mainstay --user db4 get shop/open
echo '[]' > fourth.json; rm endpoints
export MAINSTAY_ENDPOINTS=10.0.0.1
until mainstay member remove db4 --yes; do sleep 1; done
wipe 4
while mainstay --user db4 get shop/open; do sleep 0.2; done
mainstay get shop/open`},
	{name: "filling", script: churn + `churn 27`, afterwards: `mainstay del runaway --yes`},
	{name: "runaway-writer", script: churn + `churn 40`, afterwards: `mainstay del runaway --yes`},
	{name: "limit", script: `mainstay quota set batch/ --keys 10; for i in $(seq 9); do mainstay put batch/$i x; done`},
	{name: "limit-garbled", script: `mainstay put mainstay/quota/prefix/other/ much`},
	{name: "mount-missing", script: `unmount_backups $n`},
	{name: "mount-gone", script: `for n in 1 2 3; do unmount_backups $n; done`},
	// As after root has copied the files back.
	{name: "backup-unreadable", script: `find backups -name 'full-*' -exec touch {} + -exec chmod 0 {} +`},
	{name: "backup-deleted", script: `for file in $(cd backups; find . -type f -name 'full-*.db.age'); do
  mkdir -p trash/$(dirname $file); mv backups/$file trash/$file
done`},
	{name: "backup-misspelled", script: `change $n 's|^ETCD_BACKUP_TO=.*|ETCD_BACKUP_TO=s3:/bucket/x|'`},
	{name: "backup-key-empty", script: `change $n 's|^ETCD_BACKUP_ENCRYPT_TO=.*|ETCD_BACKUP_ENCRYPT_TO=|'`},
	{name: "variable-misspelled", script: `change $n 's|^ETCD_BACKUP_ENCRYPT_TO=|ETCD_BACKUP_ENCRYPTTO=|'`},
	{name: "beside-config-file", script: `cp $(settings $n) settings.$n
cat > 10.0.0.$n/etc/mainstay/config.yaml <<END
certs-dir: etc/mainstay/certs
data-dir: var/lib/mainstay/data
encryption-key-file: etc/mainstay/data.key
listen-metrics-urls: http://0.0.0.0:2381
END
change $n '/^ETCD_BACKUP_ENCRYPT_TO/d; $aETCD_CONFIG_FILE=etc/mainstay/config.yaml'
echo "backup-encrypt-to: $backup_key" >> 10.0.0.$n/etc/mainstay/config.yaml`,
		afterwards: `for kept in settings.?; do n=${kept#*.}; mv $kept $(settings $n); restart $n; await_member $n; done`},
	{name: "key-deleted", script: `rm 10.0.0.$n/etc/mainstay/data.key`},
	{name: "key-overwritten", script: `cp db1.key 10.0.0.$n/etc/mainstay/data.key`},
	{name: "key-service-down", script: `change $n 's|^ETCD_ENCRYPTION_KEY_FILE=.*|ETCD_ENCRYPTION_KEY_COMMAND="cat etc/mainstay/data.key"|'
rm 10.0.0.$n/etc/mainstay/data.key; restart $n`,
		afterwards: `for n in $(grep -l KEY_COMMAND 10.0.0.?/etc/default/mainstay | cut -c8); do
  change $n 's|^ETCD_ENCRYPTION_KEY_COMMAND=.*|ETCD_ENCRYPTION_KEY_FILE=etc/mainstay/data.key|'
done`},
	{name: "key-forgotten", script: `wipe $n; add_flag $n --replace-lost-member; change $n '/^ETCD_ENCRYPTION_KEY_FILE/d'`},
	{name: "half-a-certificate", script: `truncate -s 300 10.0.0.$n/etc/mainstay/certs/db$n.crt`},
	{name: "old-authority", act: func(y *year) {
		// The calendar of openssl has not moved.
		y.sh(fmt.Sprintf(`openssl x509 -in certs/ca.crt -signkey certs/ca.key -days %d -out old.crt; mv old.crt certs/ca.crt; copy`, y.day()+2))
	}},
	{name: "open-peer-port", script: `certs=etc/mainstay/certs
flags="--name db$n --listen-client-urls https://0.0.0.0:2379 --advertise-client-urls https://10.0.0.$n:2379"
flags+=" --listen-peer-urls https://0.0.0.0:2380 --initial-advertise-peer-urls https://10.0.0.$n:2380"
for f in -- --peer-; do flags+=" ${f}cert-file $certs/db$n.crt ${f}key-file $certs/db$n.key ${f}trusted-ca-file $certs/ca.crt ${f}client-cert-auth"; done
change $n "s|--certs-dir $certs|$flags|"`},
	{name: "clock-ahead", act: func(y *year) { y.setClock("10.0.0.2", y.ahead.Load()+180) }},
	{name: "drill-as-root", isHarmless: true, script: `mainstay backup drill --from mnt/backups --key-file backup.key`},
	{name: "rolling-restart", isHarmless: true, script: `for n in 1 2 3; do mainstay member ok-to-stop db$n --wait; restart $n; await_member $n; done`},
}

// rareMishaps show the findings that the others do not. Some are announced only after minutes, so they are no part of a year.
var rareMishaps = []mishap{
	{name: "broken-link", finding: "leader-disputed", script: `mainstay member lead db1 --for 1h; on 3 ip route add blackhole 10.0.0.1/32`},
	{name: "cut-off-under-load", finding: "member-behind", script: `mainstay member lead db1 --for 1h; on 3 ip route add blackhole 10.0.0.1/32
mainstay bench put --requests 6000 --clients 20 --endpoints 10.0.0.1`},
	{name: "slow-disk", finding: "disk-slow", script: `touch 10.0.0.$n/slow`},
	{name: "far-leader", finding: "leader-far", script: `mainstay member lead db$n --for 1h; touch 10.0.0.$n/far`, afterwards: `rm 10.0.0.?/far`},
	// A debug build ends at a panic, and so does any build that has this variable. The other processes keep it.
	{name: "bug", finding: "panic", script: `unset MAINSTAY_TEST_PANIC_LOG; restart $n; await_member $n; touch 10.0.0.$n/no-calendar`},
	{name: "hung-directory", finding: "checks-stalled", script: `touch 10.0.0.$n/hung`},
}
