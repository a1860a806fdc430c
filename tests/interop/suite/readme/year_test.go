package readme

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"mainstay.dev/tests/interop/suite/harness"
)

const (
	// stepDays is less than the notice for a certificate, so that each is announced before its end.
	stepDays = 20
	lastDay  = 400
)

// plan has the days at which the calendar stops, and the mishaps, which are spread over these days.
type plan struct {
	days    []int
	mishaps []mishap
}

// plans returns a short year by default. YEAR_SEED asks for five whole years and a calm one, each with YEAR_MISHAPS mishaps
// or all. YEAR_ONLY names the mishaps of one day. YEAR_RARE asks for a day with each rare mishap.
func plans(t *testing.T) map[string]plan {
	if os.Getenv("YEAR_RARE") != "" {
		all := map[string]plan{}
		for _, rare := range rareMishaps {
			all[rare.name] = plan{[]int{stepDays}, []mishap{rare}}
		}
		return all
	}
	if only := os.Getenv("YEAR_ONLY"); only != "" {
		isOther := func(m mishap) bool { return !slices.Contains(strings.Split(only, ","), m.name) }
		return map[string]plan{"only": {[]int{stepDays}, slices.DeleteFunc(slices.Clone(mishaps), isOther)}}
	}
	seed, err := strconv.ParseUint(os.Getenv("YEAR_SEED"), 10, 64)
	if err != nil {
		return map[string]plan{"short": {[]int{340, lastDay}, draw(1, 0, 1)}}
	}
	count, err := strconv.Atoi(os.Getenv("YEAR_MISHAPS"))
	if err != nil {
		count = len(mishaps)
	}
	var days []int
	for day := stepDays; day <= lastDay; day += stepDays {
		days = append(days, day)
	}
	all := map[string]plan{"calm": {days, nil}}
	for number := range 5 {
		all[fmt.Sprint("seed", number+1)] = plan{days, draw(seed, number, count)}
	}
	t.Log("seed", seed)
	return all
}

// draw deals mishaps like cards, so that no mishap comes twice before each has come once.
func draw(seed uint64, hand, count int) []mishap {
	var dealt []mishap
	random := rand.New(rand.NewPCG(seed, 0))
	for len(dealt) < (hand+1)*count {
		for _, index := range random.Perm(len(mishaps)) {
			dealt = append(dealt, mishaps[index])
		}
	}
	return dealt[hand*count:][:count]
}

// TestYear lives with the cluster of the page on production for 400 days. Its operator sees only the alerts of Prometheus.
func TestYear(t *testing.T) {
	t.Parallel()
	target := harness.MustTarget(t)
	if !target.IsMainstay() {
		t.Skip("skipped: the manual is about mainstay")
	}
	for name, plan := range plans(t) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if harness.Inside(t) {
				proveIsolation(t)
				live(setUp(t, target), plan)
			}
		})
	}
}

func live(y *year, plan plan) {
	writers := y.startWriters()
	done := 0
	for index, day := range plan.days {
		y.setDay(day)
		firing := y.awaitAlerts(checkInterval)
		if len(firing) > 0 {
			// All certificates end together, and each program notices that at its own check.
			time.Sleep(checkInterval)
			firing = y.alerts("firing")
		}
		for _, id := range y.operate(firing) {
			if !strings.HasSuffix(id, "-certificate") {
				y.Errorf("day %d has the alert %s without a mishap", day, id)
			}
		}
		writers.awaitProgress()
		for ; done < (index+1)*len(plan.mishaps)/len(plan.days); done++ {
			y.suffer(plan.mishaps[done])
			writers.awaitProgress()
		}
	}
	if y.day() >= 365 && !y.shown["member-certificate"] {
		y.Error("the end of the certificates was not announced")
	}
	record := writers.stop()
	stored := y.readAll()
	record.check(y.T, stored)
	y.restore()
	if restored := y.readAll(); !slices.Equal(restored, stored) {
		y.Errorf("the restore has %d keys, and the cluster had %d", len(restored), len(stored))
	}
	y.Logf("%d acknowledged writes; findings in all places: %v", len(record), y.shown)
}

// suffer lets a mishap happen, and the operator cure it.
func (y *year) suffer(m mishap) {
	y.hasSuffered = true
	// The first member is never chosen, so that scripts can rely on it.
	y.sh(fmt.Sprintf("n=%d\n%s", 2+(y.day()/stepDays+len(m.name))%2, m.script))
	if m.act != nil {
		m.act(y)
	}
	begun := time.Now()
	timeout := alertTimeout
	if m.isHarmless {
		timeout = 2 * checkInterval
	}
	alerts := y.awaitAlerts(timeout)
	took := time.Since(begun).Round(time.Second)
	y.Logf("day %d, %s: %v after %s", y.day(), m.name, alerts, took)
	switch {
	case m.finding != "":
		for !slices.Contains(alerts, m.finding) && time.Since(begun) < rareTimeout {
			time.Sleep(time.Second)
			alerts = y.alerts("firing")
		}
		y.Logf("  %v after %s", alerts, time.Since(begun).Round(time.Second))
	case m.isHarmless && len(alerts) > 0:
		y.Errorf("%s is harmless, and raises %v", m.name, alerts)
	case !m.isHarmless && (len(alerts) == 0 || took > alertTimeout):
		y.Errorf("%s raises no alert within %s", m.name, alertTimeout)
	}
	y.operate(alerts)
	if m.finding != "" && !y.shown[m.finding] {
		y.Errorf("%s is not shown in all places", m.finding)
	}
	y.sh(m.afterwards)
	if y.Failed() {
		y.FailNow()
	}
}
