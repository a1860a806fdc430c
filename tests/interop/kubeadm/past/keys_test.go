package past

import (
	"encoding/base64"
	"fmt"
	"strings"
	"syscall"
	"testing"

	"mainstay.dev/tests/interop/starter"
)

// providers is an encryption file for Secrets. Each word is "identity", or the name of a key.
func providers(words ...string) string {
	file := "apiVersion: apiserver.config.k8s.io/v1\nkind: EncryptionConfiguration\nresources:\n- resources: [secrets]\n  providers:\n"
	for _, word := range words {
		if word == "identity" {
			file += "  - identity: {}\n"
			continue
		}
		secret := base64.StdEncoding.EncodeToString(fmt.Appendf(nil, "%32s", word))
		file += fmt.Sprintf("  - aescbc: {keys: [{name: %q, secret: %s}]}\n", word, secret)
	}
	return file
}

// TestUndoAfterKeyChange retires the providers of deleted and changed Secrets. No undo may leave a list that fails.
func TestUndoAfterKeyChange(t *testing.T) {
	// k3s names its keys like this.
	const old, current = "key-2026-01-01T10:00:00Z", "key-2026-01-01T10:30:00Z"
	c := startStore(t)
	server := c.startAPIWith("kube-apiserver", providers("identity"))
	restart := func(words ...string) {
		server.End(syscall.SIGKILL)
		server = c.startAPIWith("kube-apiserver", providers(words...))
	}
	mark := func() string {
		return "--revision=" + strings.TrimSpace(c.must("mainstay", "put", "mark", "", "-o", "name"))
	}
	create := func(namespace string) {
		c.mustCall("POST", "/api/v1/namespaces", `{"metadata": {"name": "`+namespace+`"}}`)
		c.mustCall("POST", "/api/v1/namespaces/"+namespace+"/secrets", `{"metadata": {"name": "login"}, "data": {"password": "b25l"}}`)
		c.mustCall("POST", "/api/v1/namespaces/"+namespace+"/configmaps", `{"metadata": {"name": "settings"}}`)
	}
	// There is no controller manager, so the test empties the namespace.
	remove := func(namespace string) {
		path := "/api/v1/namespaces/" + namespace
		for _, object := range []string{"", "/secrets/login", "/configmaps/settings"} {
			c.mustCall("DELETE", path+object, "")
		}
		c.mustCall("PUT", path+"/finalize", `{"metadata": {"name": "`+namespace+`"}, "spec": {"finalizers": []}}`)
	}
	// undo checks the exit code, and then that all Secrets can be listed from the store.
	undo := func(code, secrets int, text string, flags ...string) {
		t.Helper()
		done := c.run("mainstay", append([]string{"undo", "--yes"}, flags...)...)
		if done.state.ExitCode() != code || !strings.Contains(done.stderr+done.stdout, text) {
			t.Errorf("%v: %v, not %d with %q\n%s%s", flags, done.state, code, text, done.stderr, done.stdout)
		}
		if listed := c.mustCall("GET", "/api/v1/secrets", "")["items"].([]any); len(listed) != secrets {
			t.Fatalf("%v: %d Secrets, not %d", flags, len(listed), secrets)
		}
	}

	// The only Secret was plain, and the server no longer has the provider identity.
	create("plain")
	remove("plain")
	restart(old)
	undo(4, 0, "cannot return  Secret login", "--namespace=plain")
	c.mustCall("GET", "/api/v1/namespaces/plain/configmaps/settings", "")

	create("pay")
	create("other")
	before := mark()
	remove("pay")
	restart(current, old)
	c.mustCall("PATCH", "/api/v1/namespaces/other/secrets/login", `{"data": {"password": "dHdv"}}`)
	c.write("stale.yaml", providers(old))
	restart(current)
	for _, flags := range [][]string{
		{"--namespace=pay"},
		{"--namespace=pay", before, "--resource=secrets/login"},
		{"--namespace=pay", "--encryption-provider-config=encryption.yaml"},
		{"--namespace=pay", "--encryption-provider-config=stale.yaml"},
		{"--prefix=/registry/secrets/", before},
		{"--prefix=", "--only=deleted", before},
	} {
		undo(4, 1, "--assume-readable aescbc:"+old, flags...)
	}
	undo(4, 1, "it cannot be checked", "--namespace=other", before)
	undo(4, 1, "it is not encrypted", "--namespace=plain")

	// The cure that the command names.
	restart(current, old, "identity")
	undo(0, 2, "1 object brought back", "--namespace=pay", "--encryption-provider-config=encryption.yaml")
	undo(0, 3, "1 object brought back", "--namespace=plain", "--encryption-provider-config=encryption.yaml")
	undo(0, 3, "1 changed back", "--namespace=other", before, "--encryption-provider-config=encryption.yaml")
	for _, namespace := range []string{"plain", "pay", "other"} {
		if secret := c.mustCall("GET", "/api/v1/namespaces/"+namespace+"/secrets/login", ""); at(secret, "data.password") != "b25l" {
			t.Error(secret)
		}
	}
}

// TestUndoFromAnotherCluster has two clusters whose keys have the same name, in files that both API servers must accept: with
// the type that Talos writes, a colon in the name, and a line break in the secret.
func TestUndoFromAnotherCluster(t *testing.T) {
	file := func(secret string) string {
		encoded := base64.StdEncoding.EncodeToString(fmt.Appendf(nil, "%32s", secret))
		return "apiVersion: v1\nkind: EncryptionConfig\nresources:\n- resources: [secrets]\n  providers:\n" +
			fmt.Sprintf("  - aescbc: {keys: [{name: 'key:one', secret: %q}]}\n", encoded[:20]+"\n"+encoded[20:])
	}
	start := func(program, secret, namespace string) (*cluster, *starter.Process) {
		c := startStore(t)
		server := c.startAPIWith(program, file(secret))
		c.mustCall("POST", "/api/v1/namespaces", `{"metadata": {"name": "`+namespace+`"}}`)
		c.mustCall("POST", "/api/v1/namespaces/"+namespace+"/secrets", `{"metadata": {"name": "login"}, "data": {"password": "b25l"}}`)
		return c, server
	}
	old, server := start("kube-apiserver", "old", "shop")
	old.must("mainstay", "etcdctl", "snapshot", "save", "old.db")
	server.End(syscall.SIGKILL)
	c, server := start("mainstay", "new", "other")
	undo := []string{"undo", "--namespace=shop", "--from=" + old.dir + "/old.db", "--other-cluster", "--yes"}
	const own = "--encryption-provider-config=encryption.yaml"
	c.fails("may have another secret", "mainstay", undo...)
	c.fails("does not decrypt it", "mainstay", append(undo, own)...)
	c.fails("not the file in use", "mainstay", append(undo, "--encryption-provider-config="+old.dir+"/encryption.yaml")...)
	if listed := c.mustCall("GET", "/api/v1/secrets", "")["items"].([]any); len(listed) != 1 {
		t.Fatal(listed)
	}

	// The live Secret would be unreadable under the old key.
	c.mustCall("DELETE", "/api/v1/namespaces/other/secrets/login", "")
	server.End(syscall.SIGKILL)
	c.startAPIWith("mainstay", file("old"))
	c.must("mainstay", append(undo, own)...)
	if secret := c.mustCall("GET", "/api/v1/namespaces/shop/secrets/login", ""); at(secret, "data.password") != "b25l" {
		t.Error(secret)
	}
}
