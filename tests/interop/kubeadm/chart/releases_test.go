package chart

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// failover is the longest time without an acknowledged write: an election may take two election timeouts.
const failover = 2500 * time.Millisecond

// securedEarlier has the values of a cluster for production that the chart of the last release knows.
const securedEarlier = `
tls: {generate: true, users: [shop]}
auth: {enabled: true}
encryption: {keySecret: volume-key}
backup: {to: "s3://backups/store", secret: bucket}
`

// changeReleases upgrades the chart of the last release, goes back and upgrades again, as docs/upgrade-mainstay.md says.
func changeReleases(r *release) {
	binary, source := os.Getenv("MAINSTAY_RELEASED"), os.Getenv("MAINSTAY_RELEASED_SOURCE")
	if binary == "" || source == "" {
		r.t.Skip("skipped: MAINSTAY_RELEASED and MAINSTAY_RELEASED_SOURCE are not set")
	}
	r.ImportBuild("docker.io/library/mainstay:released", binary)
	current, earlier := r.chart, filepath.Join(source, "packaging/chart")
	r.startBucket()
	r.newKey("encryption", "volume-key")
	encrypted := "--set=backup.encryptTo=" + r.newKey("backup", "backup-key")
	r.chart = earlier
	r.install(securedEarlier, encrypted, "--set=image.tag=released")
	r.tls = r.identity("store-mainstay-user-root")
	w := r.startWrites()
	w.check(3)
	r.checkAccess()

	members := r.settle(3)
	w.takeLongestWait()
	check := func(isEarlier bool) {
		r.t.Helper()
		w.check(3)
		wait := w.takeLongestWait()
		r.t.Log("the longest wait for a write was", wait)
		if wait > failover {
			r.t.Error("that is longer than a failover")
		}
		r.checkAccess()
		r.checkRelease(isEarlier)
		if now := r.settle(3); !slices.Equal(now, members) {
			r.t.Fatalf("the members were %x, and are %x", members, now)
		}
	}
	r.chart = current
	r.upgrade(`image: {tag: ""}`)
	check(false)
	r.chart = earlier
	must(r.t, r.try("upgrade", securedEarlier, encrypted, "--set=image.tag=released"))
	check(true)
	r.chart = current
	r.upgrade(`image: {tag: ""}`)
	check(false)

	r.awaitBackup(w)
	r.uninstall()
	r.kubectl("delete", "pvc", "--selector=app.kubernetes.io/name=mainstay,app.kubernetes.io/instance=store")
	w.resume()
	r.install(securedEarlier, encrypted, "--set=secureDefaults=false,restore.from=s3://backups/store,restore.keySecret=backup-key")
	w.check(3)
}

// checkRelease checks that each member runs the last release, or that none does.
func (r *release) checkRelease(isEarlier bool) {
	r.t.Helper()
	for i := range 3 {
		// Between two releases, both builds have the same version.
		image := r.kubectl("get", "pod", pod(i), "--output=jsonpath={.status.containerStatuses[0].image}")
		if strings.Contains(image, ":released") != isEarlier {
			r.t.Errorf("%s runs the wrong release", pod(i))
		}
	}
}
