package backup

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"mainstay.dev/tests/interop/suite/harness"
)

// These tests are about the deletions that an undo lists, and those that the user chooses.

// follows runs the undo that an output suggests after a text.
func (u *undoing) follows(code int, said, text string) string {
	u.t.Helper()
	command := regexp.MustCompile(regexp.QuoteMeta(text) + `.*?mainstay (\S+ )?(undo .*)`).FindStringSubmatch(said)
	if command == nil {
		u.t.Fatalf("no command follows %q:\n%s", text, said)
	}
	return u.run(code, append(strings.Fields(command[2]), "--yes")...)
}

// deletes removes a range, and returns the flag for that deletion.
func (u *undoing) deletes(from, end string) string {
	return fmt.Sprint("--deletion=", u.delete(from, end))
}

func TestUndoReturnsEachKeyAsItWasDeleted(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	u := startUndoing(t, harness.MustTarget(t), harness.Options{})
	u.put("app/tmp", "x", 0)
	u.put("app/password", "old", 0)
	first := u.deletes("app/tmp", "")
	u.put("app/password", "new", 0)
	u.put("app/feature", "on", 0)
	second := u.deletes("app/", "app0")
	u.follows(0, u.run(2, "undo", "--prefix=app/"), "For other deletions")
	u.has(map[string]string{"app/tmp": "x@0"})
	u.delete("app/tmp", "")
	u.says(0, "3 keys brought back", "undo", "--prefix=app/", first, second, "--yes")
	u.has(map[string]string{"app/tmp": "x@0", "app/password": "new@0", "app/feature": "on@0"})
	u.says(2, "no known deletion", "undo", "--prefix=app/", "--deletion=2", "--yes")
	u.says(2, "together", "undo", "--prefix=app/", first, "--before=3")

	u.put("app/feature", "WRONG", 0)
	u.put("other", "good", 0)
	u.put("other", "WRONG", 0)
	u.follows(0, u.run(2, "undo", "other"), "take back the last change")
	u.follows(0, u.run(0, "undo", "app/feature"), "take back the last change")
	equal(t, u.value("other")+u.value("app/feature"), "goodon")
}

func TestUndoListsTheLargestDeletion(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	u := startUndoing(t, harness.MustTarget(t), harness.Options{})
	u.fill(300, 100, "")
	expected := u.keys("app/", "app0")
	u.delete("app/", "app0")
	for n := range 20 {
		u.put(fmt.Sprint("app/job", n), "", 0)
		u.delete(fmt.Sprint("app/job", n), "")
	}
	said := u.saysAll(2, []string{"undo", "--prefix=app/"}, "300 keys deleted", "The list is cut: it lacks 8 ")
	u.follows(0, said, "For other deletions")
	u.has(expected)
}

func TestUndoOfDeletionsResumes(t *testing.T) {
	u := startUndoing(t, harness.MustTarget(t), harness.Options{})
	t.Setenv("TMPDIR", u.temp)
	u.fill(600, 100, strings.Repeat("a secret", 40))
	expected := u.keys("app/", "app0")
	undo := []string{"undo", "--prefix=app/", u.deletes("app/000300", "app0"), u.deletes("app/", "app0"), "--yes"}
	address, held, cut := relay(t, u.flags[1], 120_000)
	go func() { <-held; cut() }()
	if _, stderr, _ := try(t, append(undo, "--endpoints", address, "--timeout=2s")...); !strings.Contains(stderr, "unfinished") {
		t.Fatal(stderr)
	}
	for name, content := range files(t, u.temp) {
		if strings.Contains(string(content), "app/0") {
			t.Errorf("%s has the names of keys", name)
		}
	}
	u.run(0, "undo", "--prefix=app/", "--resume")
	u.has(expected)
}

// TestUndoReachesAcrossARestore has deletions in the old cluster, and in one that was restored from its backup.
func TestUndoReachesAcrossARestore(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	old := startUndoing(t, harness.MustTarget(t), harness.Options{})
	old.fill(5, 5, "")
	expected := old.keys("app/", "app0")
	writer := start(t, old.flags[1], old.target)
	reached(t, old.target, newest(t, old.c))
	earlier := old.deletes("app/000002", "app0")
	putAndWait(t, old.c, old.target, "outside")
	writer.end(syscall.SIGTERM)
	dir := filepath.Join(t.TempDir(), "data")
	restore(t, "--from", old.target, "--data-dir", dir, "--name", "m0", "--initial-cluster", "m0=http://127.0.0.1:2380")
	server := harness.Start(t, harness.MustTarget(t), harness.Options{DataDir: dir, Metrics: true})
	u := &undoing{t: t, ctx: old.ctx, c: server.Client(t), target: old.target, flags: []string{"--endpoints", server.Addr}}
	u.delete("app/", "app0")
	undo := []string{"undo", "--prefix=app/", "--from", u.target, "--yes"}
	u.saysAll(0, undo, "2 keys brought back", "3 keys deleted")
	// A stall of the writer leaves the deletion without a time.
	if versions, _ := u.history("app/000002", "--from", u.target); versions[1].Time != "" {
		u.says(0, "3 to bring back", append(undo, "--before", versions[1].Time, "--dry-run")...)
	}
	u.says(0, "3 keys brought back", append(undo, earlier)...)
	u.has(expected)
}

// TestUndoNeverWritesADeletion has the revisions in which Kubernetes deletes a CRD and at last its APIService. The CRD is
// then installed again.
func TestUndoNeverWritesADeletion(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	u := startUndoing(t, harness.MustTarget(t), harness.Options{})
	const definition, till = "/registry/apiextensions.k8s.io/customresourcedefinitions/tills.shop.example", "/registry/shop.example/tills/one"
	crd := func(metadata string) string {
		return `{"apiVersion":"apiextensions.k8s.io/v1","kind":"CustomResourceDefinition","metadata":{` + metadata + `},"spec":{"versions":[{"name":"v1"}]}}`
	}
	remove := func() (removal string) {
		const service = "/registry/apiregistration.k8s.io/apiservices/v1.shop.example"
		u.put(service, `{"apiVersion":"apiregistration.k8s.io/v1","kind":"APIService","metadata":{"uid":"s","labels":{"kube-aggregator.kubernetes.io/automanaged":"true"}}}`, 0)
		defer u.delete(service, "")
		u.put(definition, crd(`"uid":"old","deletionTimestamp":"2026-01-01T00:00:00Z"`), 0)
		u.delete(till, "")
		u.delete(definition, "")
		return fmt.Sprint("--before=", newest(t, u.c))
	}
	u.put(definition, crd(`"uid":"old"`), 0)
	u.put(till, `{"apiVersion":"shop.example/v1","kind":"Till","metadata":{"uid":"one","finalizers":["shop.example/drawer"]}}`, 0)
	expected := fmt.Sprint(u.keys("/registry/", "/registry0"))
	remove()
	u.saysAll(0, []string{"undo", "--prefix=/registry/", "--yes"}, "2 keys brought back", "the finalizer shop.example/drawer for 1 object")
	equal(t, fmt.Sprint(u.keys("/registry/", "/registry0")), expected)

	// A key is written alone, and the command for the rest is printed.
	removal := remove()
	u.says(4, "it was already being deleted", "undo", definition, removal, "--yes")
	u.saysAll(4, []string{"undo", till, "--yes"}, "its CRD tills.shop.example is gone", "undo --prefix /registry/ --deletion")
	said := u.saysAll(4, []string{"undo", definition, "--yes"}, "leaves out 1 dependent: "+till)
	equal(t, u.value(till), "")
	u.follows(0, said, "For all that the deletion took")
	equal(t, fmt.Sprint(u.keys("/registry/", "/registry0")), expected)

	removal = remove()
	u.put(definition, crd(`"uid":"new"`), 0)
	u.run(0, "undo", "--prefix=/registry/", removal, "--only=deleted,changed", "--yes")
	u.saysAll(4, []string{"undo", "--prefix=/registry/", "--yes"}, "another object has its name now", "1 key brought back")
	equal(t, u.value(definition), crd(`"uid":"new"`))
}

// TestUndoWaitsForTheCascade has a dependent that the garbage collector reaches only after the first attempt.
func TestUndoWaitsForTheCascade(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	u := startUndoing(t, harness.MustTarget(t), harness.Options{})
	const owner, dependent = "/registry/roles/a/owner", "/registry/configmaps/a/late"
	u.put("/registry/namespaces/a", object("Namespace", "a", ""), 0)
	u.put(owner, object("Role", "owner", ""), 0)
	u.put(dependent, `{"apiVersion":"v1","kind":"ConfigMap","metadata":{"uid":"late","ownerReferences":[{"uid":"Roleowner"}]}}`, 0)
	expected := fmt.Sprint(u.keys("/registry/", "/registry0"))
	const refusal = "Kubernetes is still deleting, and has not reached 1 dependent: " + dependent
	u.delete(owner, "")
	for _, selection := range [][]string{{owner}, {"--prefix=/registry/"}, {"--namespace=a", "--resource=roles/owner"}} {
		u.says(1, refusal, append([]string{"undo", "--yes"}, selection...)...)
	}
	equal(t, u.value(owner), "")
	u.delete(dependent, "")
	u.says(0, "2 keys brought back", "undo", "--prefix=/registry/", "--yes")

	// A deletion that the user names is written, but not called done.
	u.delete(owner, "")
	said := u.follows(4, u.run(1, "undo", owner, "--yes"), "if kube-controller-manager is stopped")
	equal(t, strings.Contains(said, refusal), true)
	equal(t, fmt.Sprint(u.keys("/registry/", "/registry0")), expected)

	// With a moment, the same command brings back what the garbage collector has taken meanwhile.
	moment := []string{"undo", "--namespace=a", fmt.Sprint("--revision=", newest(t, u.c)), "--yes"}
	u.delete(owner, "")
	u.says(0, "1 object brought back", moment...)
	u.delete(dependent, "")
	u.says(0, "1 object brought back", moment...)
	equal(t, fmt.Sprint(u.keys("/registry/", "/registry0")), expected)
}

// TestUndoRepeatsNoFinishedWork goes back to when two Jobs were running. One has finished since.
func TestUndoRepeatsNoFinishedWork(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	u := startUndoing(t, harness.MustTarget(t), harness.Options{})
	const charge, export, attachment = "/registry/jobs/a/charge", "/registry/jobs/a/export", "/registry/volumeattachments/disk"
	u.put("/registry/namespaces/a", object("Namespace", "a", ""), 0)
	u.put(charge, object("Job", "charge", ""), 0)
	u.put(export, object("Job", "export", ""), 0)
	u.put(attachment, object("VolumeAttachment", "disk", `,"status":{"attached":true}`), 0)
	revision, snapshot := u.revision(), filepath.Join(t.TempDir(), "running.db")
	u.run(0, "etcdctl", "--command-timeout=60s", "snapshot", "save", snapshot)
	u.put(charge, object("Job", "charge", `,"status":{"conditions":[{"type":"Complete","status":"True"}]}`), 0)
	for _, key := range []string{export, charge, attachment} {
		u.delete(key, "")
	}
	u.saysAll(1, []string{"undo", "--prefix=/registry/", "--yes"}, "five to ten minutes", export, "may be a controller's clean-up")
	u.saysAll(4, []string{"undo", "--namespace=a", "--from", snapshot, "--other-cluster", "--yes"}, "it might run twice", "nothing written")
	for _, selection := range []string{"--namespace=a", "--prefix=/registry/"} {
		u.saysAll(0, []string{"undo", selection, revision, "--yes"}, "charge  (its work is finished)")
		equal(t, u.value(charge)+u.value(attachment)+u.value(export), object("Job", "export", ""))
		u.delete(export, "")
	}
}

// TestUndoAndHistoryNameTheSameChanges has an overwritten ConfigMap, a Secret, and a volume that was saved from deletion.
func TestUndoAndHistoryNameTheSameChanges(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	u := startUndoing(t, harness.MustTarget(t), harness.Options{})
	const settings, volume = "/registry/configmaps/a/settings", "/registry/persistentvolumes/disk"
	write := func(color, password, policy string) string {
		u.put("/registry/leases/a/leader", object("Lease", "leader", `,"spec":{"holderIdentity":"`+color+`"}`), 0)
		u.put(settings, object("ConfigMap", "settings", `,"data":{"color":"`+color+`"}`), 0)
		u.put("/registry/secrets/a/login", object("Secret", "login", `,"type":"Opaque","data":{"password":"`+password+`"}`), 0)
		u.put(volume, object("PersistentVolume", "disk", `,"spec":{"persistentVolumeReclaimPolicy":"`+policy+`"}`), 0)
		return fmt.Sprint(newest(t, u.c))
	}
	u.put("/registry/namespaces/a", object("Namespace", "a", ""), 0)
	before := write("red", "b25l", "Delete")
	since := fmt.Sprint("--since=", newest(t, u.c)+1)
	until := "--until=" + write("blue", "dHdv", "Retain")
	u.put("/registry/roles/a/later", object("Role", "later", ""), 0)
	for _, command := range [][]string{{"history", since, until}, {"undo", "--prefix=/registry/", "--revision=" + before, "--only=changed", "--dry-run"}} {
		said := u.saysAll(0, command, "data.color: red -> blue", "data.password", "spec.persistentVolumeReclaimPolicy")
		if regexp.MustCompile("b25l|dHdv|leader|later").MatchString(said) {
			t.Error(said)
		}
	}
	u.says(0, "b25l -> dHdv", "history", since, "--resource=secrets", "--show-secrets")
	equal(t, strings.Count(u.run(0, "history", since, "--namespace=a", "-o", "jsonl"), `"event"`), 3)
	equal(t, strings.Contains(u.run(0, "history", settings, "--until="+before), "blue"), false)
	u.says(2, "--until is before --since", "history", since, "--until=2")
	u.says(2, "together", "history", settings, "--namespace=a")

	u.says(4, "not known to be safe", "undo", "--resource=pv/disk", "--revision="+before, "--yes")
	equal(t, strings.Contains(u.value(volume), "Retain"), true)
	u.says(2, "needs --namespace", "undo", "--resource=cm/settings")
	u.follows(0, u.run(1, "undo", "--namespace=a", "--resource=cm/settings"), "take back the last change")
	equal(t, strings.Contains(u.value(settings), "red"), true)
}

// TestBatchesFitTheLimits has a member that accepts few operations in a transaction, and few bytes in a second.
func TestBatchesFitTheLimits(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	u := startUndoing(t, harness.MustTarget(t), harness.Options{Args: []string{"--max-txn-ops=32"}})
	u.fill(200, 20, strings.Repeat("x", 500))
	u.put("/registry/namespaces/a", object("Namespace", "a", ""), 0)
	u.put("/registry/roles/a/owner", object("Role", "owner", ""), 0)
	for n := range 50 {
		u.put(fmt.Sprint("/registry/configmaps/a/", n), fmt.Sprintf(`{"apiVersion":"v1","kind":"ConfigMap","metadata":{"uid":"%d","ownerReferences":[{"uid":"Roleowner"}]}}`, n), 0)
	}
	expected, file := u.keys("app/", "app0"), filepath.Join(t.TempDir(), "app.jsonl")
	u.must(nil, os.WriteFile(file, []byte(mainstay(t, append([]string{"kv", "export", "app/"}, u.flags...)...)), 0o600))
	u.delete("\x00", "\x00")
	u.says(0, "52 objects brought back", "undo", "--namespace=a", "--yes")
	u.run(0, "quota", "set", "app/", "--write-rate=50kB/s")
	u.says(0, "200 keys written", "kv", "import", file)
	u.has(expected)
}
