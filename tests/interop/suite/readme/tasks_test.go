package readme

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"mainstay.dev/tests/interop/suite/harness"
)

// cluster has the three members that the pages assume, and the functions with which a test does what a page says in prose.
// `given` keeps the output of such a step apart from that of the page's command.
const cluster = `
exec 3>&1
given() { eval "$1" >&3 2>&3; }
for n in 1 2 3; do ip address add 10.0.0.$n/32 dev lo; done
start() {
  local n=$1; shift
  mainstay server --name m$n --data-dir $PWD/m$n.data \
    --initial-cluster m1=http://10.0.0.1:2380,m2=http://10.0.0.2:2380,m3=http://10.0.0.3:2380 \
    --listen-peer-urls http://10.0.0.$n:2380 --initial-advertise-peer-urls http://10.0.0.$n:2380 \
    --listen-client-urls http://10.0.0.$n:2379 --advertise-client-urls http://10.0.0.$n:2379 "$@" >> m$n.log 2>&1 &
  echo $! > m$n.pid
}
stop() { for n; do kill -9 $(cat m$n.pid); wait $(cat m$n.pid) || :; done; }
lose() { stop "$@"; for n; do rm -r m$n.data; done; }
await() { until "$@" > /dev/null 2>&1; do sleep 0.2; done; }
# Repeats a command until it succeeds with a line that begins with $1, and prints only that attempt.
retry() { until "${@:2}" > attempt 2>&1 && grep -q "^$1" attempt; do sleep 0.2; done; cat attempt; }
says() { local text=$1; shift; "$@" 2>&1 | grep -q -- "$text"; }
voters() { [ "$(mainstay member list | grep -c voter)" = $1 ]; }
all() { for n in 1 2 3; do start $n "$@"; done; retry healthy mainstay status; mainstay put shop/open yes; }
kept() { await mainstay health --endpoints $1; test "$(mainstay get shop/open --endpoints $1)" = yes; }
stored() { await says "$2" mainstay history $1 --from $PWD/backups; }
fill() {
  head -c 500000 /dev/zero | tr '\0' x > value
  for n in 1 2 3; do etcdctl put shop/$n < value; done
  until says 'space exceeded' etcdctl put jobs/state < value; do :; done
}
# Sets $moment to a time at which the backup has everything that was written so far.
mark() {
  mainstay put shop/mark now; stored shop/mark created
  moment=$(date -u -d '1 second' '+%F %T')
  until [[ $(date -u -d '1 second ago' '+%F %T') > $moment ]]; do sleep 0.2; done
}
export MAINSTAY_ENDPOINTS=10.0.0.1,10.0.0.2,10.0.0.3 ETCDCTL_ENDPOINTS=10.0.0.1:2379
trap 'tail -n 5 *.log output.* >&3' EXIT
`

// task is a page, with the situation that it starts from.
type task struct {
	page, before, after string
	// until is the heading from which on another test runs the page.
	until string
	// edits are pairs of a command of the page and what runs in its place, where @ stands for the command.
	edits [][2]string
}

const (
	withBackup = "--backup-to $PWD/backups"
	joinOthers = "mainstay server FLAGS --join 10.0.0.1:2379"
	joinFourth = "mainstay server --name m4 --data-dir /var/lib/etcd --join 10.0.0.1:2379"
	fourth     = "mainstay server --name m4 --data-dir m4.data --join 10.0.0.1:2379 2> m4.log &\n"
	moment     = `"2027-01-04 22:14:22"`
)

// movingMachines begins the part of the page on machines that TestProduction runs.
const movingMachines = "## Change a member's IP address"

var tasks = []task{{
	page:   "operate",
	before: "all --quota-backend-bytes 8MiB",
	edits: [][2]string{
		{"mainstay status", "retry healthy @"},
		{joinFourth, fourth + "await voters 4"},
		{"mainstay member remove", "retry removed @"},
		{"mainstay compact --yes", "given 'stop 1; start 1 --quota-backend-bytes 8MiB; retry healthy mainstay status; fill'; @; given 'mainstay put shop/open yes'"},
	},
	after: "kept 10.0.0.1",
}, {
	page:   "machines",
	until:  movingMachines,
	before: "all; lose 3",
	edits: [][2]string{
		{"mainstay server FLAGS --replace-lost-member", "start 3 --replace-lost-member; kept 10.0.0.3; await voters 3; lose 3"},
		{"mainstay member remove", "retry removed @"},
		{joinFourth, fourth + "await voters 3; export MAINSTAY_ENDPOINTS=10.0.0.1,10.0.0.2"},
		{"mainstay status", "retry healthy @"},
	},
}, {
	page:   "quota",
	before: "all --quota-backend-bytes 8MiB; mainstay del shop/open --yes; mainstay compact --yes; fill",
	edits:  [][2]string{{"mainstay quota set /registry/ --each", "given 'mainstay compact --yes'; @"}},
}, {
	page: "backup",
	edits: [][2]string{
		{"mainstay server FLAGS --backup-to /mnt/backups", "all " + withBackup + "; stored shop/open created; await says 'up to now' mainstay backup show"},
		{"etcdctl --endpoints", "env -u ETCDCTL_ENDPOINTS @"},
	},
}, {
	page:   "point-in-time-reads",
	before: "all " + withBackup + "; stored shop/open created; mainstay put shop/price 12; mainstay put shop/price 15; mark; mainstay del shop/price --yes; stored shop/price deleted",
	edits:  [][2]string{{moment, `"$moment"`}},
}, {
	page: "restore",
	before: "all " + withBackup + `; lease=$(etcdctl lease grant 600 | cut -d ' ' -f 2); etcdctl put jobs/lock m1 --lease $lease
mark; etcdctl lease revoke $lease; stored jobs/lock deleted; etcdctl snapshot save backup.db; lose 1 2 3`,
	edits: [][2]string{
		{joinOthers, "start 1; kept 10.0.0.1; for n in 2 3; do start $n --join 10.0.0.1:2379; done; await voters 3"},
		{"mainstay status", "retry healthy @"},
		// TestYear runs this one, on a cluster with certificates.
		{"mainstay restore --from /mnt/backups --key-file", ": @"},
		{moment, `"$moment"`},
	},
	after: "kept 10.0.0.3; lose 1 2 3; mv restored.data m1.data; start 1; kept 10.0.0.1",
}, {
	page:   "recover",
	before: "all " + withBackup + "; stored shop/open created; await says backup/memory/ etcdctl get mainstay/backup/ --prefix --keys-only; lose 3; kept 10.0.0.1; lose 2; stop 1",
	edits: [][2]string{
		{"mainstay recover plan", "env -u MAINSTAY_ENDPOINTS -u ETCDCTL_ENDPOINTS @"},
		{"3-167-fb9dccf9", "$(grep -o -- '--state .*' output.0 | cut -d ' ' -f 2)"},
		{joinOthers, "start 1; kept 10.0.0.1; for n in 2 3; do start $n --join 10.0.0.1:2379; done; await voters 3"},
		{"mainstay status", "retry healthy @"},
	},
	after: "kept 10.0.0.3",
}}

// TestTasks runs the pages on operations and recovery. Their commands must succeed, and print what the page shows.
func TestTasks(t *testing.T) {
	target := harness.MustTarget(t)
	if !target.IsMainstay() {
		t.Skip("skipped: the manual is about mainstay")
	}
	for _, task := range tasks {
		t.Run(task.page, func(t *testing.T) {
			t.Parallel()
			if !harness.Inside(t) {
				return
			}
			proveIsolation(t)
			dir := t.TempDir()
			text := page(t, task.page)
			if task.until != "" {
				text, _, _ = strings.Cut(text, task.until)
			}
			// The blocks of numbered steps are indented.
			script, examples := transcript(strings.ReplaceAll(text, "\n   ", "\n"))
			if len(examples) == 0 {
				t.Fatal("there are no examples")
			}
			for _, edit := range task.edits {
				script = replace(t, script, edit[0], strings.ReplaceAll(edit[1], "@", edit[0]))
			}
			paths := strings.NewReplacer("/var/lib/etcd", dir+"/m1.data", "/mnt/backups", dir+"/backups")
			script = "set -eu" + cluster + task.before + "\n" + paths.Replace(script) + task.after + "\nkill -9 0\n"
			runToTheEnd(t, command(t, target, dir, script))
			for n, shown := range examples {
				printed, err := os.ReadFile(filepath.Join(dir, fmt.Sprint("output.", n)))
				if err != nil {
					t.Fatal(err)
				}
				if !(example{output: withoutFigures(paths.Replace(shown.output))}).matches(withoutFigures(string(printed))) {
					t.Errorf("%s prints\n%s\nbut the page shows\n%s", shown.command, printed, shown.output)
				}
			}
		})
	}
}

// figure is a word with a digit, such as a time or an id, and its unit.
var figure = regexp.MustCompile(`[^ ]*\d[^ ]*( ([kMG]?B|ms|s|S|MIN|seconds?|keys?)\b)?`)

// withoutFigures removes what differs between runs: the figures, and the widths of columns.
func withoutFigures(output string) string {
	return figure.ReplaceAllString(strings.Join(strings.Fields(output), " "), "N")
}

func TestOutputWithOtherWords(t *testing.T) {
	shown := example{output: withoutFigures("healthy · m3 leads · db 25 kB\n…")}
	for printed, expected := range map[string]bool{"healthy · m1 leads · db 1.2 MB\nNAME": true, "degraded · m3 leads · db 25 kB\nNAME": false} {
		if shown.matches(withoutFigures(printed)) != expected {
			t.Errorf("%q: expected %v", printed, expected)
		}
	}
}
