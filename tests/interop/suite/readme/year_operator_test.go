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
	// roundsMax is how often the operator takes advice before giving up. One cure may reveal the next problem.
	roundsMax = 4
)

// actions are what the operator does for a step of a cure, which concerns the member $n.
var actions = map[string]string{
	"restart": `restart $n`,
	"fix-certificates": `mainstay cert renew; copy; start_api
for n in 1 2 3; do for user in root shop kube; do mainstay --user $user health --endpoints 10.0.0.$n; done; done`,
}

// finding is a row of `mainstay doctor -o json`.
type finding struct {
	ID   string
	Cure []struct{ Action, Member string }
}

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
		// For Prometheus the elections of the whole year fall into a quarter of an hour.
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
		y.follow(y.doctor())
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

// follow takes each action once, because the one for certificates covers all machines.
func (y *year) follow(all []finding) {
	done := map[string]bool{}
	for _, found := range all {
		for _, step := range found.Cure {
			if !done[step.Action] {
				done[step.Action] = true
				y.Log(found.ID, step)
				y.sh(fmt.Sprintf("n=%s\n%s", strings.TrimPrefix(step.Member, "db"), actions[step.Action]))
			}
		}
	}
}

// pages does not verify certificates, because curl's calendar does not move.
const pages = `for n in 1 2 3; do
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
	if y.shown[id] || strings.HasPrefix(id, "etcd") {
		return
	}
	scripts := append([]string{"grep -h 'found a problem' */log"}, places...)
	if id == "apiserver-certificate" {
		scripts = []string{"until grep -m 1 '" + id + "' api.log; do sleep 1; done"}
	}
	for _, script := range scripts {
		out, _ := y.try(script)
		if hasFinding(out, id) {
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
