package backup

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"mainstay.dev/tests/interop/suite/harness"
)

// These tests are about what an undo checks before its question, and after its writes.

func (u *undoing) revision() string {
	return fmt.Sprint("--revision=", newest(u.t, u.c))
}

// saysAll runs a command, whose output must have all texts, and returns the output.
func (u *undoing) saysAll(code int, args []string, texts ...string) string {
	u.t.Helper()
	said := u.run(code, args...)
	for _, text := range texts {
		if !strings.Contains(said, text) {
			u.t.Errorf("%v does not say %q:\n%.3000s", args, text, said)
		}
	}
	return said
}

func (u *undoing) value(key string) string {
	u.t.Helper()
	return strings.TrimSuffix(u.keys(key, "")[key], "@0")
}

// addUsers enables authentication, and gives each user one prefix. The flags are root's from then on, unless `as` is used.
func (u *undoing) addUsers(prefixes map[string]string) {
	commands := []string{"user add root:p", "user grant-role root root"}
	for name, prefix := range prefixes {
		commands = append(commands, "user add "+name+":p", "role add "+name, "user grant-role "+name+" "+name,
			"role grant-permission "+name+" readwrite --prefix=true "+prefix)
	}
	for _, command := range append(commands, "auth enable") {
		u.run(0, strings.Fields("etcdctl --command-timeout=60s "+command)...)
	}
	u.flags = append(u.flags, "--user=root:p")
}

func (u *undoing) as(user string) *undoing {
	other := *u
	other.flags = []string{u.flags[0], u.flags[1], "--user=" + user + ":p"}
	return &other
}

// object is a stored object of Kubernetes in JSON.
func object(kind, name, more string) string {
	return fmt.Sprintf(`{"apiVersion":"v1","kind":%q,"metadata":{"name":%q,"uid":%q}%s}`, kind, name, kind+name, more)
}

// raiseCommand finds the cure in a refusal.
var raiseCommand = regexp.MustCompile(`as root: mainstay --endpoints=\S+(?: --\S+)* (quota set .*)`)

// TestUndoNeedsRoomUnderLimits undoes a mistake that is larger than half of a tenant's limit.
func TestUndoNeedsRoomUnderLimits(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	u := startUndoing(t, harness.MustTarget(t), harness.Options{})
	u.fill(600, 100, strings.Repeat("x", 1000))
	undo := []string{"undo", "--prefix=app/", u.revision()}
	u.delete("app/", "app0")
	u.run(0, "quota", "set", "", "--each", "--bytes=1MB", "--keys=5000")
	u.addUsers(map[string]string{"app": "app/", "narrow": "app/0001"})
	tenant := u.as("app")
	var said string
	for _, flag := range []string{"--dry-run", "--yes"} {
		said = tenant.saysAll(1, append(undo, flag), `"app/" has 6`, "its limit is 1.0 MB", "--keys 5000 app/\n")
		if strings.Contains(said, "--each") || strings.Contains(said, " compact`") {
			t.Error(said)
		}
		tenant.says(0, "0\n", "get", "--prefix", "app/", "--count")
	}
	// The use of the limited prefix is hidden from this user, which refuses nothing.
	u.as("narrow").saysAll(0, []string{"undo", "--prefix=app/0001", undo[2], "--dry-run"}, "Not checked: limits", "100 to bring back")

	u.run(0, strings.Fields(raiseCommand.FindStringSubmatch(said)[1])...)
	tenant.says(0, "600 keys brought back", append(undo, "--yes")...)

	// A limit of keys, and the limit of a prefix above.
	undo[2] = "--revision=" + strings.TrimSpace(u.run(0, "put", "mark", "", "-o", "name"))
	u.run(0, "del", "--prefix", "app/0000", "--yes")
	u.run(0, "quota", "set", "a", "--keys=550")
	said = u.saysAll(1, append(undo, "--yes"), `"a" has 500 keys, and needs 100 more`)
	for _, cure := range raiseCommand.FindAllStringSubmatch(said, -1) {
		u.run(0, strings.Fields(cure[1])...)
	}
	u.says(0, "100 keys brought back", append(undo, "--yes")...)
}

// TestUndoNeedsRoomInDatabase compares the estimate with real databases: what is not refused must fit.
func TestUndoNeedsRoomInDatabase(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	for _, bin := range []harness.Binary{harness.MustTarget(t), harness.MustEtcd(t, "3.6")} {
		opts := harness.Options{DataDir: filepath.Join(t.TempDir(), "data"), Args: []string{"--quota-backend-bytes=4800000"}}
		server := harness.Start(t, bin, opts)
		u := &undoing{t: t, ctx: harness.Context(t, 10*time.Minute), c: server.Client(t), flags: []string{"--endpoints", server.Addr}}
		u.fill(1000, 50, strings.Repeat("x", 2100))
		undo := []string{"undo", "--prefix=app/", u.revision(), "--yes"}
		u.delete("app/", "app0")
		// The size of a database is that of its last commit, which this forces.
		u.run(0, "etcdctl", "--command-timeout=60s", "defrag")
		said := u.saysAll(1, undo, "but its quota is 4.8 MB", "--quota-backend-bytes ")
		equal(t, len(u.keys("app/", "app0")), 0)
		equal(t, strings.Contains(said, " compact`"), false)
		equal(t, strings.Contains(said, "do not compact"), true)

		server.Kill()
		opts.Args = []string{"--quota-backend-bytes=" + regexp.MustCompile(`bytes (\d+)\s`).FindStringSubmatch(said)[1]}
		u.flags[1] = harness.Start(t, bin, opts).Addr
		u.says(0, "1000 keys brought back", undo...)
		u.run(0, "put", "more", "v")
	}
}

// TestUndoChecksItsGoal holds an undo back with a write rate, while the mistake is made again.
func TestUndoChecksItsGoal(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	u := startUndoing(t, harness.MustTarget(t), harness.Options{})
	u.put("/registry/namespaces/a", object("Namespace", "a", ""), 0)
	// The two do not fit into one transaction.
	for _, name := range []string{"first", "second"} {
		u.put("/registry/configmaps/a/"+name, object("ConfigMap", name, `,"data":{"a":"`+strings.Repeat("x", 600_000)+`"}`), 0)
	}
	u.fill(200, 100, strings.Repeat("x", 200))
	revision := u.revision()
	u.delete("\x00", "\x00")
	for _, c := range [][3]string{{"--prefix=app/", "app/000000", "1 key: app/000000"},
		{"--namespace=a", "/registry/configmaps/a/first", "1 object: ConfigMap first"}} {
		u.run(0, "quota", "set", "", "--write-rate=100/s")
		said := make(chan string, 1)
		go func() {
			stdout, stderr, err := try(t, append([]string{"undo", c[0], revision, "--yes"}, u.flags...)...)
			said <- fmt.Sprint(stdout, stderr, err)
		}()
		for u.value(c[1]) == "" && len(said) == 0 {
			time.Sleep(20 * time.Millisecond)
		}
		u.delete(c[1], "")
		u.run(0, "quota", "remove", "")
		if text := <-said; !strings.Contains(text, "not done: another client has repeated the mistake for "+c[2]) || !strings.HasSuffix(text, "status 4") {
			t.Fatal(text)
		}
	}
	equal(t, len(u.keys("app/", "app0")), 199)
	equal(t, len(u.keys("/registry/configmaps/", "/registry/configmaps0")), 1)
}

func TestUndoLeavesOwnKeys(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	u := startUndoing(t, harness.MustTarget(t), harness.Options{})
	u.put("mainstay/mine", "v", 0)
	u.put("mainstay/restart/hold", "old", 0)
	u.run(0, "quota", "set", "old/", "--keys=1")
	undo := []string{"undo", u.revision(), "--yes", "--include-leased"}
	u.delete("mainstay/", "mainstay0")
	u.put("mainstay/removed/db4", "", 0)
	u.run(0, "quota", "set", "new/", "--keys=1")
	expected := u.keys("\x00", "\x00")
	expected["mainstay/mine"] = "v@0"
	for _, prefix := range []string{"", "mainstay/"} {
		u.saysAll(0, append(undo, "--prefix="+prefix), "limits stay as they are; --prefix mainstay/quota/", "marks of removed members stay")
		equal(t, maps.Equal(u.keys("\x00", "\x00"), expected), true)
	}
	u.says(2, "never undone", append(undo, "--prefix=mainstay/restart/")...)
	u.says(0, "1 key brought back, 0 changed back, 1 deleted", append(undo, "--prefix=", "--prefix=mainstay/quota/")...)
	equal(t, len(u.keys("mainstay/removed/db4", "")), 1)
}

// TestUndoWritesOnlyReadableObjects has the stored forms of all providers.
func TestUndoWritesOnlyReadableObjects(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	u := startUndoing(t, harness.MustTarget(t), harness.Options{})
	const secret, other = "/blue/registry/secrets/pay/login", "/blue/registry/secrets/other/login"
	u.put("/blue/registry/namespaces/pay", object("Namespace", "pay", ""), 0)
	kms := func(id string) string { return "k8s:enc:kms:v2:vault:\x0a\x01x\x12\x01" + id }
	forms := [][]string{{"--namespace=pay", "--etcd-prefix=/blue/registry"}, {"--prefix=/blue/registry/secrets/pay/"}, {"--prefix=", "--only=deleted"}}
	for _, c := range []struct{ old, new, word string }{
		{"k8s:enc:aescbc:v1:a:\xf0", "k8s:enc:aescbc:v1:b:\xf0", "aescbc:a"},
		{"k8s:enc:secretbox:v1:a:\xf0", "k8s:enc:aesgcm:v1:a:\xf0", "secretbox:a"},
		{"k8s:enc:kms:v1:a:\x00\x01", kms("1"), "kms:a"},
		{kms("1"), kms("2"), "kms:vault:1"},
		{object("Secret", "login", ""), kms("2"), "identity"},
	} {
		u.put(secret, c.old, 0)
		u.put(other, c.new, 0)
		revision := u.revision()
		for _, form := range forms {
			undo := append([]string{"undo", revision, "--yes"}, form...)
			u.delete(secret, "")
			u.saysAll(4, undo, "the API server may be unable to read it", "--assume-readable "+c.word)
			equal(t, u.value(secret), "")
			u.run(0, append(undo, "--assume-readable="+c.word)...)
			equal(t, u.value(secret), c.old)
		}
		// It returns while another object has the old key. What cannot be decoded is never changed back.
		u.put(secret, c.old, 0)
		undo := append([]string{"undo", u.revision(), "--yes"}, forms[1]...)
		u.put(secret, c.new, 0)
		u.says(4, `"outcome":"unreadable"`, append(undo, "-o", "jsonl")...)
		u.put(other+"2", c.old, 0)
		u.says(4, "it cannot be checked", undo...)
		u.delete(secret, "")
		u.says(0, "1 key brought back", undo...)
		u.delete(other+"2", "")
	}

	// No Secret is left as evidence.
	key, plain := []byte("sixteen letters!"), []byte(object("Secret", "login", ""))
	plain = append(plain, bytes.Repeat([]byte{byte(16 - len(plain)%16)}, 16-len(plain)%16)...)
	block, err := aes.NewCipher(key)
	u.must(nil, err)
	sealed := make([]byte, 16+len(plain))
	cipher.NewCBCEncrypter(block, sealed[:16]).CryptBlocks(sealed[16:], plain)
	u.put(secret, "k8s:enc:aescbc:v1:a:"+string(sealed), 0)
	undo := append([]string{"undo", u.revision(), "--yes"}, forms[1]...)
	u.delete("/blue/registry/secrets/", "/blue/registry/secrets0")
	u.says(4, "no object of its resource is left", undo...)
	file := func(name string) []string {
		path := filepath.Join(t.TempDir(), "encryption.yaml")
		u.must(nil, os.WriteFile(path, []byte("apiVersion: v1\nkind: EncryptionConfig\nresources:\n- resources: [secrets]\n  providers:\n"+
			"  - aescbc: {keys: [{name: "+name+", secret: "+base64.StdEncoding.EncodeToString(key)+"}]}\n"), 0o600))
		return append(undo, "--encryption-provider-config", path)
	}
	u.says(4, "does not allow", file("b")...)
	equal(t, strings.Contains(u.saysAll(2, file("[a"), "not valid YAML"), base64.StdEncoding.EncodeToString(key)), false)
	u.says(2, "names of a provider", append(undo, "--assume-readable=a")...)
	u.says(0, "1 key brought back", file("a")...)

	// A custom object in a version that its CRD has lost.
	const definition = "/blue/registry/apiextensions.k8s.io/customresourcedefinitions/tabs.x.io"
	u.put(definition, object("CustomResourceDefinition", "tabs.x.io", `,"spec":{"versions":[{"name":"v1"}]}`), 0)
	u.put("/blue/registry/x.io/tabs/pay/t", `{"apiVersion":"x.io/v1","kind":"Tab","metadata":{}}`, 0)
	revision := u.revision()
	u.delete("/blue/registry/x.io/tabs/pay/t", "")
	u.put(definition, object("CustomResourceDefinition", "tabs.x.io", `,"spec":{"versions":[{"name":"v2"}]}`), 0)
	u.says(4, "no longer has the version v1", "undo", revision, "--yes", "--prefix=/blue/registry/x.io/")
	u.says(4, "not known to be safe to change back spec.versions", "undo", revision, "--yes", "--prefix=/blue/")

	// What a user may not read is no evidence.
	u.delete(secret, "")
	u.put(other, kms("2"), 0)
	u.addUsers(map[string]string{"blue": "/blue/", "pay": "/blue/registry/secrets/pay/"})
	u.as("blue").says(4, "live objects of its resource have kms:vault:2", undo...)
	u.as("pay").says(4, "does not allow", file("b")...)
	u.as("pay").says(4, "this user may not read the live objects", undo...)
}

// TestUndoFindsTheLastDeletion deletes a namespace again after the end of its backup.
func TestUndoFindsTheLastDeletion(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	u := startUndoing(t, harness.MustTarget(t), harness.Options{})
	const namespace, settings = "/registry/namespaces/shop", "/registry/configmaps/shop/settings"
	create := func(life string) {
		u.put(namespace, object("Namespace", "shop", ""), 0)
		u.put(settings, object("ConfigMap", "settings", `,"data":{"life":"`+life+`"}`), 0)
	}
	remove := func(year string) {
		u.put(namespace, `{"apiVersion":"v1","kind":"Namespace","metadata":{"deletionTimestamp":"`+year+`-01-01T00:00:00Z"}}`, 0)
		u.delete("/registry/", "/registry0")
	}
	undo := []string{"undo", "--from", u.target, "--namespace=shop", "--yes"}
	returns := func(life string, texts ...string) {
		t.Helper()
		u.saysAll(0, undo, texts...)
		equal(t, strings.Contains(u.value(settings), life), true)
	}
	create("first")
	remove("2001")
	u.backUp()

	// The backup ends with a deletion, which is not the last.
	create("second")
	remove("2002")
	returns("second", "just before the namespace shop was deleted at 2002-01-01T00:00:00Z")

	// The backup ends while the namespace exists.
	u.backUp()
	create("third")
	remove("2003")
	returns("third", "deleted at 2003-")

	u.delete(settings, "")
	u.saysAll(0, append(undo, "--resource=cm/settings"), "just before cm/settings was deleted")
	equal(t, strings.Contains(u.value(settings), "third"), true)

	// Neither has the last deletion.
	remove("2004")
	u.put("mark", "", 0)
	u.compact()
	u.saysAll(1, undo, "the last deletion may be missing", "2002-01-01T00:00:00Z")
	equal(t, u.value(namespace), "")

	// The backup has it, and the cluster does not.
	start(t, u.flags[1], u.target)
	reached(t, u.target, newest(t, u.c))
	create("fifth")
	remove("2005")
	u.put("mark", "", 0)
	reached(t, u.target, newest(t, u.c))
	u.compact()
	returns("fifth", "just before the namespace shop was deleted at 20")
}

// TestUndoToATimeWaitsForTheBackup asks for a time after the end of a backup whose writer is held up.
func TestUndoToATimeWaitsForTheBackup(t *testing.T) {
	t.Parallel()
	u := startUndoing(t, harness.MustTarget(t), harness.Options{})
	writer := start(t, u.flags[1], u.target)
	reached(t, u.target, 1)
	u.put("app/a", "old", 0)
	reached(t, u.target, newest(t, u.c))
	// The writer records its progress after the changes.
	for states := []string{}; len(states) == 0 && u.ctx.Err() == nil; time.Sleep(50 * time.Millisecond) {
		states, _ = filepath.Glob(filepath.Join(u.target, "*", "state*"))
	}
	writer.end(syscall.SIGKILL)
	u.put("app/a", "good", 0)
	at := time.Now().Add(3 * time.Second).UTC().Format(time.RFC3339)
	u.refuses(1, "try again when it has caught up", "--at", at, "--yes")
	equal(t, u.value("app/a"), "good")
}

// TestUndoToAnUnknownTime asks for a time at which no writer ran. The last state before it lacks a good write.
func TestUndoToAnUnknownTime(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"stopped writer", "full backup"} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			u := startUndoing(t, harness.MustTarget(t), harness.Options{})
			u.put("app/a", "old", 0)
			if kind == "full backup" {
				u.backUp()
			} else {
				writer := start(t, u.flags[1], u.target)
				reached(t, u.target, newest(t, u.c))
				writer.end(syscall.SIGTERM)
			}
			u.put("app/a", "good", 0)
			moment := time.Now().Add(4 * time.Second)
			at := "--at=" + moment.UTC().Format(time.RFC3339Nano)
			// The gap itself is under test.
			time.Sleep(time.Until(moment))
			u.put("app/a", "bad", 0)
			advice := regexp.MustCompile(`--revision \d+`).FindString(u.undo(1, at, "--yes").stderr.String())

			// The backup goes on, but has no times for the gap.
			if kind == "full backup" {
				u.backUp()
			} else {
				start(t, u.flags[1], u.target)
				reached(t, u.target, newest(t, u.c))
			}
			u.refuses(1, "has no times between", at, "--yes")
			equal(t, u.value("app/a"), "bad")
			u.says(0, "does not know which writes followed", "get", "app/a", "--from", u.target, at)
			u.undo(0, append(strings.Fields(advice), "--yes")...)
			equal(t, u.value("app/a"), "old")
		})
	}
}

// TestUndoToAQuietTime asks for a time without changes, whose writer has since been replaced.
func TestUndoToAQuietTime(t *testing.T) {
	t.Parallel()
	u := startUndoing(t, harness.MustTarget(t), harness.Options{})
	writer := start(t, u.flags[1], u.target)
	reached(t, u.target, 1)
	u.put("app/a", "good", 0)
	reached(t, u.target, newest(t, u.c))
	quiet := time.Now().Add(4 * time.Second)
	at := "--at=" + quiet.UTC().Format(time.RFC3339Nano)
	// The writer records its progress every few seconds.
	for known := (struct{ Time int64 }{}); known.Time <= quiet.UnixMilli() && u.ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
		states, _ := filepath.Glob(filepath.Join(u.target, "*", "state*"))
		for _, state := range states {
			text, _ := os.ReadFile(state)
			_ = json.Unmarshal(text, &known)
		}
	}
	writer.end(syscall.SIGTERM)
	start(t, u.flags[1], u.target)
	u.put("app/a", "bad", 0)
	reached(t, u.target, newest(t, u.c))
	u.undo(0, at, "--yes")
	equal(t, u.value("app/a"), "good")
}

// TestUndoAfterRestore uses a backup that does not know the restored cluster yet.
func TestUndoAfterRestore(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	old := startUndoing(t, harness.MustTarget(t), harness.Options{})
	old.put("/registry/namespaces/shop", object("Namespace", "shop", ""), 0)
	old.fill(3, 3, "")
	old.addUsers(map[string]string{"app": "app/"})
	writer := start(t, old.flags[1], old.target, "--user=root:p")
	reached(t, old.target, 1)
	old.run(0, "del", "/registry/namespaces/shop", "--yes")
	last := strings.TrimSpace(old.run(0, "put", "mark", "", "-o", "name"))
	revision := "--revision=" + last
	parsed, err := strconv.ParseInt(last, 10, 64)
	old.must(nil, err)
	reached(t, old.target, parsed)
	writer.end(syscall.SIGTERM)
	dir := filepath.Join(t.TempDir(), "data")
	restore(t, "--from", old.target, "--data-dir", dir, "--name", "m0", "--initial-cluster", "m0=http://127.0.0.1:2380")
	u := &undoing{t: t, flags: []string{"--endpoints", harness.Start(t, harness.MustTarget(t), harness.Options{DataDir: dir, Metrics: true}).Addr}}
	undo := []string{"undo", "--from", old.target, "--yes"}
	for _, user := range []string{"root", "app"} {
		u.as(user).run(0, "del", "app/000001", "--yes")
		u.as(user).says(0, "1 key brought back", append(undo, "--prefix=app/", revision)...)
	}
	u.as("root").says(0, "1 object brought back", append(undo, "--namespace=shop")...)

	// A cluster with a copy of the backup's keys was not restored from it.
	other := startUndoing(t, harness.MustTarget(t), harness.Options{Args: []string{"--initial-cluster-token=other"}})
	other.fill(20, 1, "")
	for line := range strings.Lines(old.run(0, "get", "--prefix", "mainstay/backup/", "-o", "name")) {
		key := strings.TrimSpace(line)
		other.put(key, strings.TrimSuffix(old.run(0, "get", key), "\n"), 0)
	}
	other.says(2, "another cluster", append(undo, "--prefix=app/", revision)...)
}
