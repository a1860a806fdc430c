package access

// The providers aesgcm, secretbox and kms: each server reads what the other one has stored.

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// What the real server has stored, by key.
const sealedFile = "testdata/sealed.json"

// The resources of the core API, each with its provider and that provider's key name.
var sealedBy = map[string][2]string{
	"secrets": {"kms", "plugin"}, "configmaps": {"aesgcm", "short"}, "serviceaccounts": {"aesgcm", "middle"},
	"limitranges": {"aesgcm", "long"}, "resourcequotas": {"secretbox", "long"},
}

func providersFile(socket string) map[string]object {
	var rules list
	for resource, by := range sealedBy {
		settings := object{"apiVersion": "v2", "name": by[1], "endpoint": "unix://" + socket}
		if by[0] != "kms" {
			settings = object{"keys": list{object{"name": by[1], "secret": keyOf(by[1])}}}
		}
		rules = append(rules, object{"resources": list{resource}, "providers": list{object{by[0]: settings}}})
	}
	return map[string]object{encryptionFlag: {"apiVersion": "apiserver.config.k8s.io/v1", "kind": "EncryptionConfiguration", "resources": rules}}
}

// writeSealed creates an object of each resource, and returns the stored values.
func (s *server) writeSealed(name string) map[string][]byte {
	stored := map[string][]byte{}
	for resource, by := range sealedBy {
		created := s.send("create", post(core("default", resource), named(name, object{"metadata": object{"annotations": object{"a": confidential}}})))
		key := "/" + resource + "/default/" + name
		stored[key] = s.readKey(key)
		if !strings.HasPrefix(string(stored[key]), "k8s:enc:"+by[0]) || exposes(stored[key]) {
			s.t.Errorf("%s is stored as %q: %s", key, stored[key], created.verdict)
		}
	}
	return stored
}

func (s *server) readSealed(name string) {
	for resource := range sealedBy {
		s.send("list", get(core("default", resource)).keep("items.metadata.name").until(name))
		if found := s.send("get", get(core("default", resource+"/"+name))); at(found.response, "metadata.annotations.a") != confidential {
			s.t.Errorf("%s of %s: %s", resource, name, found.verdict)
		}
	}
}

func TestProviders(t *testing.T) {
	b, socket := newBench(t), filepath.Join(t.TempDir(), "kms")
	plugin := servePlugin(t, socket, answerAsPlugin)
	start := func(isReal bool) *server {
		// These ciphers bind a value to its etcd key, so all servers need the same prefix.
		s, err := b.start(t, isReal, tokenFile(), providersFile(socket), "--etcd-prefix=/shared")
		if err != nil {
			t.Fatal(err)
		}
		s.prefix = "/shared"
		return s
	}
	ours := start(false)
	own := ours.writeSealed("ours")
	if os.Getenv("KUBE_APISERVER") != "" {
		real := start(true)
		real.readSealed("ours")
		if err := os.WriteFile(sealedFile, must(json.MarshalIndent(real.writeSealed("theirs"), "", "\t")), 0o644); err != nil {
			t.Fatal(err)
		}
		real.Stop()
	}
	var theirs map[string][]byte
	if err := json.Unmarshal(must(os.ReadFile(sealedFile)), &theirs); err != nil {
		t.Fatal(err)
	}
	for key, value := range theirs {
		ours.writeKey(key, value)
	}
	ours.readSealed("theirs")

	// A server that starts later gets the key seeds of both earlier servers from the plugin.
	later := start(false)
	later.readSealed("ours")
	later.readSealed("theirs")
	later.Stop()

	for key := range own {
		resource := strings.Split(key, "/")[1]
		ours.writeKey(key+"-moved", own[key])
		if code := ours.send("moved", get(core("default", resource+"/ours-moved"))).verdict.Code; (code == 500) == (sealedBy[resource][0] == "secretbox") {
			t.Errorf("a moved object of %s gets %d", resource, code)
		}
	}

	// With the plugin down, a server still reads values whose seed is cached. A value with another
	// seed is unreadable, and the server reports not ready.
	plugin.Close()
	unknown := strings.Replace(string(own["/secrets/default/ours"]), "first", "other", 1)
	ours.writeKey("/secrets/default/unknown", []byte(unknown))
	ours.send("down", get("/readyz/kms-providers").until(`"code":500`))
	for path, code := range map[string]int{"/livez": 200, core("default", "secrets/theirs"): 200, core("default", "secrets/unknown"): 500} {
		if found := ours.send("down", get(path)).verdict; found.Code != code {
			t.Errorf("without the plugin, %s gets %s", path, found)
		}
	}
	servePlugin(t, socket, answerAsPlugin)
	ours.send("up", get("/readyz/kms-providers").until(`"code":200`))
	ours.send("up", get(core("default", "secrets/unknown")).until(`"code":500`))
}
