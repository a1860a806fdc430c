package readme

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"
)

const (
	// checkInterval is the time in which a member checks itself, and Prometheus learns of it.
	checkInterval = 15 * time.Second
	// alertTimeout is ten times what an alert takes: a check, a scrape, and the 20 seconds of its rule.
	alertTimeout = 6 * time.Minute
	// rareTimeout is longer than the five minutes after its start in which a member does not judge its disk.
	rareTimeout = 8 * time.Minute
	// roundsMax is how often the operator takes advice before giving up. One cure may reveal the next problem.
	roundsMax = 4
)

// remedy is what a person does on reading a part of an advice. Its script has the numbers of the members that the finding
// names in $members, and the groups of the pattern in $1 and $2. Commands of `mainstay` come from these groups.
type remedy struct{ pattern, script string }

const code = "`(mainstay [^`]*)`"

var remedies = []remedy{
	{"check its machine and its network|start the members that are down", `for n in 1 2 3; do
  ip link set cable$n up
  [ -d 10.0.0.$n/var/lib/mainstay/data ] || add_flag $n --replace-lost-member
  runs $n || restart $n
done`},
	{"start it with the command .* or run: (mainstay member remove .*)", `$1 --yes`},
	{"^if the list is wrong, run " + code, `eval "$1"`},
	{"move its data directory away, and start it with `(--replace-lost-member)`", `for n in $members; do wipe $n; add_flag $n $1; restart $n; done`},
	{"Stop each other member, move its data directory away, and start it with `--join", `wipe 4; start 4 --join 10.0.0.1; await_member 4`},
	{"^run " + code + "(; it removes old revisions|, or raise)", `$1 --yes`},
	{"see what it holds with " + code + ", or run " + code, `$1; ${2/ N / 1000 }`},
	{"^run " + code + ", and set the limit again", `eval "$1 --yes"`},
	{"free space on the disk .* or grow it", `for n in $members; do mount -o remount,size=1G 10.0.0.$n/var/lib/mainstay; done`},
	{"check the disk of the data directory", `rm 10.0.0.?/stalled`},
	{"^use a local SSD", `for n in $members; do rm 10.0.0.$n/slow; restart $n; done`},
	{"check the connections between the peer URLs|^check its disk .* and its network", `for n in 1 2 3; do on $n ip route flush type blackhole; done`},
	{"^" + code + " moves the leadership", `$1`},
	{"for a bug report, and restart it", `for n in $members; do restart $n; done`},
	{"^check that its .* can be read, and restart it", `for n in $members; do rm 10.0.0.$n/hung; restart $n; done`},
	{"^set `(--certs-dir)`", `for n in $members; do change $n "s|--name .*--peer-client-cert-auth|$1 etc/mainstay/certs|"; done`},
	{"raise the limit .* and restart the member", `for n in $members; do restart $n; done`},
	{"set the machine's clock", `for n in $members; do dd if=clock of=10.0.0.$n/clock conv=notrunc; done`},
	{"put those files back, or prune with (--accept-loss)", `if [ -d trash ]; then cp -rn trash/. backups; rm -r trash
else mainstay backup prune --to mnt/backups $1 --yes; fi`},
	{"a mount may be missing|check that the location is mounted|read its log, or start a writer", `for n in 1 2 3; do mount_backups $n; done
[ ! -d trash ] || { cp -rn trash/. backups; rm -r trash; }`},
	{"as with chown -R", `chmod -R u+rwX backups`},
	{"correct --backup-to", `for n in 1 2 3; do
  grep -q "^ETCD_BACKUP_TO=` + mount + `" $(settings $n) || change $n "s|^ETCD_BACKUP_TO=.*|ETCD_BACKUP_TO=` + mount + `|"
done`},
	{"set `--backup-encrypt-to` to the public key of the other members", `for n in $members; do
  change $n "s|^ETCD_BACKUP_ENCRYPT_TO=.*|ETCD_BACKUP_ENCRYPT_TO=$backup_key|"
done`},
	{"stop it, run " + code + ", and start it with that flag", `for n in $members; do
  enable=${1/DIRECTORY/var/lib/mainstay/data}
  on $n "systemctl stop mainstay; ${enable/FILE/etc/mainstay/data.key}"
  change $n '$aETCD_ENCRYPTION_KEY_FILE=etc/mainstay/data.key'
done`},
	{"put the key back|make the source of the key work", `for n in $members; do scp db$n.key root@10.0.0.$n:etc/mainstay/data.key; done`},
	{`^rename (\w+) to (\w+), and restart`, `for n in $members; do change $n "s/^$1=/$2=/"; done`},
	{"move the setting into the file of `--config-file`", `for n in $members; do
  echo "backup-to: ` + mount + `" >> 10.0.0.$n/etc/mainstay/config.yaml; restart $n
done`},
	{"^run " + code + " and " + code + " where ca.key is", `$1; $2; copy`},
	{"put valid files back", `copy`},
	{"^run " + code + " where ca.key is, and copy the new certificate", `$1; copy`},
	{"for example with " + code + ", and let it connect to these members", `$1; copy; start_api
for n in $members; do for user in root shop kube; do mainstay --user $user health --endpoints 10.0.0.$n; done; done`},
	{"^renew .*, for example with " + code + "$", `$1; copy`},
}

// finding is a row of `mainstay doctor -o json`.
type finding struct{ ID, What, Do string }

// query returns the labels of the series that an expression gives.
func query(ctx context.Context, expression string) ([]map[string]string, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://127.0.0.1:9090/api/v1/query?query="+url.QueryEscape(expression), nil)
	if err != nil {
		return nil, err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	var answer struct {
		Data struct {
			Result []struct{ Metric map[string]string }
		}
	}
	err = json.NewDecoder(response.Body).Decode(&answer)
	var all []map[string]string
	for _, series := range answer.Data.Result {
		all = append(all, series.Metric)
	}
	return all, err
}

func (y *year) scrapesAll(ctx context.Context) error {
	if up, err := query(ctx, "up == 1"); len(up) != 4 {
		return fmt.Errorf("Prometheus scrapes only %v: %v", up, err)
	}
	return nil
}

// alerts returns the ids of findings and the names of other rules, in the state "firing", or in any state for ".*".
func (y *year) alerts(state string) []string {
	all, err := query(y.Context(), `ALERTS{alertstate=~"`+state+`"}`)
	y.check(err)
	var names []string
	for _, labels := range all {
		if labels["id"] == "" {
			labels["id"] = labels["alertname"]
		}
		// For Prometheus the elections of all mishaps fall into a quarter of an hour.
		if !y.hasSuffered || labels["id"] != "etcdFrequentElections" {
			names = append(names, labels["id"])
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// awaitAlerts returns the first alerts that fire. It gives up after the timeout, but not while an alert is pending: the
// calendar must not move during the seconds that an alert takes.
func (y *year) awaitAlerts(timeout time.Duration) []string {
	for begun := time.Now(); time.Since(begun) < limit+timeout; time.Sleep(500 * time.Millisecond) {
		if firing := y.alerts("firing"); len(firing) > 0 || time.Since(begun) > timeout && len(y.alerts(".*")) == 0 {
			return firing
		}
	}
	y.Fatalf("%v stay pending", y.alerts(".*"))
	return nil
}

// operate takes advice until nothing alerts, and returns all alerts that have fired.
func (y *year) operate(firing []string) []string {
	var all []string
	for round := 0; len(firing) > 0; round++ {
		if round == roundsMax {
			y.Fatalf("the advice does not cure %v", firing)
		}
		all = append(all, firing...)
		for _, id := range firing {
			y.expectEverywhere(id)
		}
		for _, found := range y.doctor() {
			y.follow(found)
		}
		y.awaitEnd(func(firing []string) bool { return len(firing) > 0 })
		firing = y.awaitAlerts(0)
	}
	if len(all) > 0 {
		y.expectNowhere(all)
	}
	return all
}

// awaitEnd waits for some checks until a condition on the firing alerts no longer holds, and returns whether it has ended.
func (y *year) awaitEnd(holds func(firing []string) bool) bool {
	for begun := time.Now(); time.Since(begun) < 3*checkInterval; time.Sleep(500 * time.Millisecond) {
		if !holds(y.alerts("firing")) {
			return true
		}
	}
	return false
}

// doctor returns the findings that `mainstay doctor` calls a warning or a failure.
func (y *year) doctor() []finding {
	out, _ := y.try("mainstay doctor --timeout 3s -o json 2> /dev/null")
	var all []struct {
		finding
		Weight string
	}
	if err := json.Unmarshal([]byte(out), &all); err != nil {
		y.Fatalf("doctor: %v: %s", err, out)
	}
	var found []finding
	for _, one := range all {
		if one.Weight != "note" {
			found = append(found, one.finding)
		}
	}
	return found
}

func (y *year) follow(found finding) {
	var members []string
	for _, match := range regexp.MustCompile(`\bdb(\d)\b`).FindAllStringSubmatch(found.What, -1) {
		members = append(members, match[1])
	}
	for _, remedy := range remedies {
		if groups := regexp.MustCompile(remedy.pattern).FindStringSubmatch(found.Do); groups != nil {
			y.Logf("  %s: %s", found.ID, found.What)
			y.sh(fmt.Sprintf("members='%s'\nset -- '%s'\n%s", strings.Join(members, " "), strings.Join(groups[1:], "' '"), remedy.script))
			return
		}
	}
	y.Logf("  %s: %s: nothing is done about %q", found.ID, found.What, found.Do)
}

// pages does not verify certificates, because curl's calendar does not move.
const pages = `for n in 1 2 3 4; do
  curl -skm 3 --noproxy '*' --cert certs/root.crt --key certs/root.key -H 'X-Mainstay-Page: 1' \
    https://10.0.0.$n:2379/ui/{,data/checks}
done`

// places show findings, as the metric does. The log is the fifth.
var places = []string{"mainstay status --timeout 2s -o json", "mainstay doctor --timeout 2s -o json", "mainstay fleet clusters.yaml -o json", pages}

func hasFinding(text, id string) bool {
	return regexp.MustCompile(`"(id|finding)": ?"` + id + `"|data-\w+="` + id + `"|Error: ` + id + `:`).MatchString(text)
}

// expectEverywhere checks that an alert is no news to any other place.
func (y *year) expectEverywhere(id string) {
	if y.shown[id] || strings.HasPrefix(id, "etcd") || y.isFourthsOnly(id) {
		return
	}
	scripts := append([]string{"grep -h 'found a problem' */log"}, places...)
	if id == "apiserver-certificate" {
		scripts = []string{"until grep -m 1 '" + id + "' api.log; do sleep 1; done"}
	}
	for _, script := range scripts {
		out, _ := y.try(script)
		// Without a quorum, the members that are down are a part of that finding.
		isCovered := (id == "no-quorum" || id == "member-down") && (hasFinding(out, "no-quorum") || hasFinding(out, "not-serving"))
		isCovered = isCovered || id == "database-filling" && hasFinding(out, "database-full")
		if hasFinding(out, id) || isCovered {
			continue
		}
		// A backup that is late after an outage catches up by itself.
		if y.awaitEnd(func(firing []string) bool { return slices.Contains(firing, id) }) {
			return
		}
		y.Errorf("%s does not show %s: %.2000s", script, id, out)
	}
	y.shown[id] = true
}

// isFourthsOnly tells whether the alert comes from the fourth machine alone, which may be a cluster of its own.
func (y *year) isFourthsOnly(id string) bool {
	others, err := query(y.Context(), `mainstay_finding{job!="fourth",id="`+id+`"}`)
	y.check(err)
	return len(others) == 0
}

func (y *year) expectNowhere(ids []string) {
	for _, script := range places {
		ctx, cancel := context.WithTimeout(y.Context(), 2*checkInterval)
		insist(ctx, y.T, func() error {
			out, _ := y.try(script)
			if at := slices.IndexFunc(ids, func(id string) bool { return hasFinding(out, id) }); at >= 0 {
				return fmt.Errorf("%s still shows %s: %.2000s", script, ids[at], out)
			}
			return nil
		})
		cancel()
	}
}
