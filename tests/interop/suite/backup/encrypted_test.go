package backup

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"filippo.io/age"

	"mainstay.dev/tests/interop/suite/harness"
)

// TestEncrypted keeps a backup that only a private key can decrypt. The writer has only the public key,
// and resumes with it after a kill. The format's reference implementation must read our files, and we
// must read its files.
func TestEncrypted(t *testing.T) {
	server := harness.Start(t, harness.MustTarget(t), harness.Options{})
	dir, target := t.TempDir(), t.TempDir()
	keyFile := filepath.Join(dir, "key")
	public := strings.Fields(mainstay(t, "backup", "new-key", keyFile))[0]
	put := func(value string) { mainstay(t, "put", "name", value, "--endpoints", server.Addr) }

	put("a plain word")
	run := start(t, server.Addr, target, "--encrypt-to", public, "--compress")
	reached(t, target, 1)
	put("another plain word")
	last := newest(t, server.Client(t))
	reached(t, target, last)
	run.end(syscall.SIGKILL)
	run = start(t, server.Addr, target, "--encrypt-to", public, "--compress")
	put("the last plain word")
	last = newest(t, server.Client(t))
	reached(t, target, last)
	run.end(syscall.SIGTERM)
	if found := spans(t, target); len(found) != 1 {
		t.Errorf("without the private key the backup does not go on: %v", found)
	}
	for name, content := range files(t, target) {
		if bytes.Contains(content, []byte("plain word")) {
			t.Errorf("%s has a value in clear", name)
		}
	}

	// With only the public key.
	mainstay(t, "backup", "verify", "--to", target)
	mainstay(t, "backup", "show", "--to", target, "1s ago")
	mainstay(t, "backup", "prune", "--to", target, "--yes")
	for _, command := range [][]string{
		{"backup", "drill", "--to", target},
		{"restore", "--from", target, "--data-dir", filepath.Join(dir, "none")},
		{"backup", "get", "--to", target, filepath.Join(dir, "none")},
	} {
		if _, stderr, err := try(t, command...); err == nil || !strings.Contains(stderr, "--key-file") {
			t.Errorf("%v without the private key: %v, %s", command, err, stderr)
		}
	}

	if _, stderr, err := try(t, "backup", "now", "--to", target, "--endpoints", server.Addr); err == nil || !strings.Contains(stderr, "--encrypt-to") {
		t.Errorf("a full in clear beside encrypted ones: %v, %s", err, stderr)
	}

	// With the private key.
	mainstay(t, "backup", "verify", "--to", target, "--key-file", keyFile)
	mainstay(t, "backup", "drill", "--to", target, "--key-file", keyFile)
	said := restore(t, "--from", target, "--key-file", keyFile, "--data-dir", filepath.Join(dir, "data"))
	// The writer's lock is stored as a key too, so the restored revision may be higher.
	if said.Revision < last {
		t.Errorf("revision %d was restored, and the last is %d at least", said.Revision, last)
	}
	testOthers(t, target, keyFile)
	testOriginal(t, target, keyFile)
}

// testOthers restores the first of two members, and the second one with the command that the first restore prints.
func testOthers(t *testing.T, target, keyFile string) {
	dir := t.TempDir()
	said := mainstay(t, "restore", "--from", target, "--key-file", keyFile, "--data-dir", filepath.Join(dir, "a"),
		"--name", "a", "--initial-cluster", "a=http://127.0.0.1:2380,b=http://127.0.0.1:2382")
	_, command, found := strings.Cut(said, "the others: mainstay ")
	if !found {
		t.Fatalf("there is no command for the other member in %q", said)
	}
	words := strings.Fields(command)
	for at, word := range words {
		switch word {
		case "NAME":
			words[at] = "b"
		case "DIRECTORY":
			words[at] = filepath.Join(dir, "b")
		}
	}
	mainstay(t, words...)
}

func files(t *testing.T, dir string) map[string][]byte {
	t.Helper()
	found := map[string][]byte{}
	err := filepath.WalkDir(dir, func(path string, entry os.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		found[path], err = os.ReadFile(path)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return found
}

// testOriginal decrypts a full backup with the format's reference library, encrypts it again, and has
// `backup get` read the result.
func testOriginal(t *testing.T, target, keyFile string) {
	names, err := filepath.Glob(filepath.Join(target, "*", "full-*.db.gz.age"))
	if err != nil || len(names) != 1 {
		t.Fatal(names, err)
	}
	text, err := os.ReadFile(keyFile)
	if err != nil {
		t.Fatal(err)
	}
	keys, err := age.ParseIdentities(bytes.NewReader(text))
	if err != nil {
		t.Fatal(err)
	}
	stored, err := os.ReadFile(names[0])
	if err != nil {
		t.Fatal(err)
	}
	opened, err := age.Decrypt(bytes.NewReader(stored), keys...)
	if err != nil {
		t.Fatal(err)
	}
	squeezed, err := io.ReadAll(opened)
	if err != nil {
		t.Fatal(err)
	}
	unzipped, err := gzip.NewReader(bytes.NewReader(squeezed))
	if err != nil {
		t.Fatal(err)
	}
	snapshot, err := io.ReadAll(unzipped)
	if err != nil {
		t.Fatal(err)
	}

	var again bytes.Buffer
	writer, err := age.Encrypt(&again, keys[0].(*age.X25519Identity).Recipient())
	if err != nil {
		t.Fatal(err)
	}
	if _, err := writer.Write(squeezed); err != nil {
		t.Fatal(err)
	}
	if err := writer.Close(); err != nil {
		t.Fatal(err)
	}
	sealName := strings.TrimSuffix(names[0], ".db.gz.age") + ".json"
	var seal map[string]any
	sealText, err := os.ReadFile(sealName)
	if err != nil || json.Unmarshal(withoutChecksum(sealText), &seal) != nil {
		t.Fatal(err, string(sealText))
	}
	seal["bytes"], seal["sha256"] = again.Len(), fmt.Sprintf("%x", sha256.Sum256(again.Bytes()))
	sealText, err = json.Marshal(seal)
	if err != nil {
		t.Fatal(err)
	}
	for name, content := range map[string][]byte{names[0]: again.Bytes(), sealName: sealText} {
		if err := os.WriteFile(name, content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	got := filepath.Join(t.TempDir(), "snapshot.db")
	mainstay(t, "backup", "get", "--to", target, "--key-file", keyFile, got)
	content, err := os.ReadFile(got)
	if err != nil || !bytes.Equal(content, snapshot) {
		t.Errorf("`backup get` gives another file than the format's library: %v", err)
	}
	etcdutl := harness.MustCtl(t, "etcdutl", "3.7")
	if out, err := exec.Command(etcdutl, "snapshot", "restore", got, "--data-dir", filepath.Join(t.TempDir(), "d")).CombinedOutput(); err != nil {
		t.Errorf("etcdutl cannot restore it: %v\n%s", err, out)
	}
}

// TestKeyChange restores the newest state with only the key of the last writer.
func TestKeyChange(t *testing.T) {
	t.Parallel()
	server := harness.Start(t, harness.MustTarget(t), harness.Options{})
	dir, target := t.TempDir(), t.TempDir()
	first, second := filepath.Join(dir, "first"), filepath.Join(dir, "second")
	mainstay(t, "backup", "new-key", first)
	mainstay(t, "backup", "new-key", second)
	for n, key := range []string{first, first, second} {
		run := start(t, server.Addr, target, "--encrypt-to", key)
		putAndWait(t, server.Client(t), target, "name")
		eventually(t, "only a new key has caused a full backup", func() bool { return fulls(t, target) == max(n, 1) })
		run.end(syscall.SIGTERM)
	}
	mainstay(t, "get", "name", "--from", target, "--key-file", second)
	if _, stderr, err := try(t, "backup", "drill", "--from", target, "--key-file", second); err == nil || !strings.Contains(stderr, "add the earlier private keys") {
		t.Errorf("a drill without the first key: %v, %s", err, stderr)
	}
}
