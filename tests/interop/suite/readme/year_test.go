package readme

import (
	"slices"
	"strings"
	"testing"
	"time"

	"mainstay.dev/tests/interop/suite/harness"
)

// TestYear lives with the cluster of the page on production for 400 days. Its operator sees only the alerts of Prometheus.
// It tests the wiring from a problem to its cure; the package health has the other mishaps.
func TestYear(t *testing.T) {
	t.Parallel()
	target := harness.MustTarget(t)
	if !target.IsMainstay() {
		t.Skip("skipped: the manual is about mainstay")
	}
	if !harness.Inside(t) {
		return
	}
	proveIsolation(t)
	y := setUp(t, target)
	writers := y.startWriters()
	// On the first of these days the certificates are due, and on the second they would have expired.
	for _, day := range []int{340, 400} {
		y.live(day)
		writers.awaitProgress()
	}
	y.hasSuffered = true
	y.sh(`kill -9 $(cat 10.0.0.2/pid)`)
	y.operate(y.awaitAlerts(alertTimeout))
	writers.awaitProgress()
	if !y.shown["member-certificate"] || !y.shown["member-down"] {
		y.Errorf("only these findings were shown in all places: %v", y.shown)
	}
	record := writers.stop()
	stored := y.readAll()
	record.check(y.T, stored)
	y.restore()
	if restored := y.readAll(); !slices.Equal(restored, stored) {
		y.Errorf("the restore has %d keys, and the cluster had %d", len(restored), len(stored))
	}
}

// live passes a day without a mishap.
func (y *year) live(day int) {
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
}
