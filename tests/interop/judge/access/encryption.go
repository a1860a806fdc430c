package access

// Encryption at rest: which key encrypts each resource in the store, and which stored formats can be read.

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/sha256"
	"encoding/json"
	"net/http"
	"slices"
	"strings"
)

const vault = "vault"

// A stored resource: its name in the encryption configuration, its path in the API and in the store, and the
// content of a valid object.
type storedResource struct {
	name, version, key string
	content            object
}

var storedResources = []storedResource{
	{"secrets", "v1", "secrets", nil}, {"configmaps", "v1", "configmaps", nil}, {"serviceaccounts", "v1", "serviceaccounts", nil},
	{"endpoints", "v1", "services/endpoints", nil}, {"limitranges", "v1", "limitranges", nil}, {"pods", "v1", "pods", object{"spec": podSpec()}},
	{"events", "v1", "events", object{"involvedObject": object{"namespace": vault}}},
	{"services", "v1", "services/specs", object{"spec": object{"clusterIP": "None"}}},
	{"deployments.apps", "apps/v1", "deployments", object{"spec": deploymentSpec(object{"spec": podSpec()})}},
	{"replicasets.apps", "apps/v1", "replicasets", object{"spec": deploymentSpec(object{"spec": podSpec()})}},
	{"horizontalpodautoscalers.autoscaling", "autoscaling/v1", "horizontalpodautoscalers", scaler("v1")},
	{"leases.coordination.k8s.io", "coordination.k8s.io/v1", "leases", nil},
	{"roles." + rbacGroup, rbacGroup + "/v1", "roles", nil},
	{"networkpolicies.networking.k8s.io", "networking.k8s.io/v1", "networkpolicies", nil},
	{"safes.example.com", "example.com/v1", "example.com/safes", object{"apiVersion": "example.com/v1", "kind": "Safe"}},
}

// The keys of the provider `aescbc`. The last one is not in any configuration file.
var keyNames = []string{"short", "middle", "long", "lost"}

func keyOf(name string) []byte {
	hash := sha256.Sum256([]byte(name))
	return hash[:min(16+8*slices.Index(keyNames, name), 32)]
}

func (d dice) providers() list {
	names := d.some(3, append(slices.Clone(keyNames[:3]), "identity")...)
	return repeat(len(names), func(index int) any {
		if names[index] == "identity" {
			return object{"identity": object{}}
		}
		return object{"aescbc": object{"keys": list{object{"name": names[index], "secret": keyOf(names[index])}}}}
	})
}

// encryptionFile returns a valid configuration: names come before the wildcards that cover them.
func encryptionFile(seed uint64) object {
	d := diceFor(seed, "encryption file")
	var names []string
	for _, resource := range storedResources {
		names = append(names, resource.name)
	}
	rules := repeat(5, func(int) any { return object{"resources": d.some(3, names...), "providers": d.providers()} })
	for _, wildcard := range []string{"*.apps", "*.example.com", "*.", "*.*"} {
		if d.oneIn(2) {
			rules = append(rules, object{"resources": list{wildcard}, "providers": d.providers()})
		}
	}
	return object{"apiVersion": "apiserver.config.k8s.io/v1", "kind": "EncryptionConfiguration", "resources": rules}
}

func encryptionFamily() family {
	setup := append(namespace(vault, nil), definition("example.com", "safes", "Safe", object{"type": "object"}))
	all := []scenario{{"encryption-setup", [][]step{setup}}}
	for _, resource := range storedResources {
		plural, _, _ := strings.Cut(resource.name, ".")
		path, key := grouped(resource.version, vault, plural), "/"+resource.key+"/"+vault+"/one"
		if resource.version == "v1" {
			path = core(vault, plural)
		}
		create := post(path, named("one", resource.content, object{"metadata": object{"annotations": object{"a": confidential}}}))
		var clear []byte
		create.inspect = func(s *server, _ *exchange) verdict {
			stored := s.readKey(key)
			found := verdict{Code: http.StatusOK, Exposed: exposes(stored)}
			found.Result, clear = unseal(stored)
			return found
		}
		// The value is stored under each encryption key and as plaintext, and then read through the API. The
		// original value is restored immediately.
		reads := steps(len(keyNames)+1, func(index int) step {
			read := get(path + "/one")
			read.inspect = func(s *server, done *exchange) verdict {
				defer s.writeKey(key, s.readKey(key))
				s.writeKey(key, seal(append(slices.Clone(keyNames), "identity")[index], clear))
				return verdict{Code: s.send(done.id, get(path+"/one")).verdict.Code}
			}
			return read
		})
		// Skip the reads for resources that admission uses: the real server's caches restart after each
		// unreadable value.
		if !slices.Contains([]string{"secrets", "deployments", "leases", "safes"}, plural) {
			reads = nil
		}
		all = append(all, scenario{"encryption-" + plural, [][]step{nil, append([]step{create}, reads...)}})
	}
	barrier := func(int) []step { return []step{get("/apis/example.com/v1/safes").until(`"code":200`)} }
	return family{name: "encryption", scenarios: all, barrier: barrier}
}

func prefixOf(name string) []byte { return []byte("k8s:enc:aescbc:v1:" + name + ":") }

// seal encrypts with Go's library. The initialization vector is zero.
func seal(name string, clear []byte) []byte {
	if name == "identity" {
		return clear
	}
	missing, vector := aes.BlockSize-len(clear)%aes.BlockSize, make([]byte, aes.BlockSize)
	padded := slices.Concat(clear, bytes.Repeat([]byte{byte(missing)}, missing))
	cipher.NewCBCEncrypter(must(aes.NewCipher(keyOf(name))), vector).CryptBlocks(padded, padded)
	return slices.Concat(prefixOf(name), vector, padded)
}

// unseal returns the name of the key that decrypts a stored value, and the plaintext.
func unseal(stored []byte) (string, []byte) {
	name, clear := "identity", stored
	for _, known := range keyNames {
		if sealed, has := bytes.CutPrefix(stored, prefixOf(known)); has && len(sealed) > aes.BlockSize && len(sealed)%aes.BlockSize == 0 {
			name, clear = known, slices.Clone(sealed[aes.BlockSize:])
			cipher.NewCBCDecrypter(must(aes.NewCipher(keyOf(known))), sealed[:aes.BlockSize]).CryptBlocks(clear, clear)
			clear = clear[:max(0, len(clear)-int(clear[len(clear)-1]))]
		}
	}
	if !exposes(clear) {
		return name + " does not open it", nil
	}
	return name, clear
}

// callStore uses the JSON gateway of the store.
func (s *server) callStore(method string, request object, response any) {
	answer, err := http.Post(s.store.URL+"/v3/kv/"+method, "application/json", strings.NewReader(text(request)))
	if err != nil {
		s.t.Fatal(err)
	}
	defer answer.Body.Close()
	if err := json.NewDecoder(answer.Body).Decode(response); err != nil || answer.StatusCode != http.StatusOK {
		s.t.Fatalf("%s of the store: %s, %v", method, answer.Status, err)
	}
}

func (s *server) readKey(key string) []byte {
	var found struct{ Kvs []struct{ Value []byte } }
	s.callStore("range", object{"key": []byte(s.prefix + key)}, &found)
	if len(found.Kvs) == 0 {
		return nil
	}
	return found.Kvs[0].Value
}

func (s *server) writeKey(key string, value []byte) {
	s.callStore("put", object{"key": []byte(s.prefix + key), "value": value}, &object{})
}
