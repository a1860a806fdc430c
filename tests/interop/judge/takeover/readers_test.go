package takeover

import (
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"mainstay.dev/tests/interop/judge/tree"
	"mainstay.dev/tests/interop/starter"
)

// The callers that only read may ask as often as they like, so their rows have only the client's code, for each of `modes`.
// A silent kubelet is waited for as long as the client waits.
var (
	issuerRow  = []int{200, 200, 200, 401, 401, 401, 401, 401}
	kubeletRow = []int{200, 200, 503, 503, 500, 403, 0, 500}
)

func TestOutsideOfReaders(t *testing.T) {
	t.Parallel()
	key, encode := mockIdentity().PrivateKey.(*ecdsa.PrivateKey), base64.RawURLEncoding.EncodeToString
	point := must(key.PublicKey.Bytes())
	token := func(issuer string) string {
		claims := tree.Map{"iss": issuer, "aud": "a", "sub": "ann", "exp": time.Now().Unix() + 3600}
		signed := encode([]byte(`{"alg":"ES256"}`)) + "." + encode([]byte(tree.Text(claims)))
		hash := sha256.Sum256([]byte(signed))
		r, s, err := ecdsa.Sign(rand.Reader, key, hash[:])
		return signed + "." + encode(append(must(r, err).FillBytes(make([]byte, 32)), s.FillBytes(make([]byte, 32))...))
	}
	onBoth(t, func(t *testing.T, command []string) {
		o := &outside{t: t, calls: map[string]int{}}
		server, authority := mock(t, func(w http.ResponseWriter, r *http.Request) {
			if r.UserAgent() == "" {
				w.WriteHeader(400)
			} else if !o.misbehaves(w, r, r.URL.Path) {
				w.Header().Set("Content-Type", "application/json")
				fmt.Fprint(w, tree.Text(tree.Map{"issuer": "https://" + r.Host + "/" + strings.Split(r.URL.Path, "/")[1], "jwks_uri": "https://" + r.Host + "/keys",
					"keys": []tree.Map{{"kty": "EC", "crv": "P-256", "alg": "ES256", "x": encode(point[1:33]), "y": encode(point[33:])}}}))
			}
		})
		refusing := must(starter.KeepPort(t))
		port := func(mode string) int {
			if mode == "refuses" {
				return refusing
			}
			return server.Listener.Addr().(*net.TCPAddr).Port
		}
		issuer := func(mode string) string { return fmt.Sprint("https://127.0.0.1:", port(mode), "/case-issuer-", mode) }
		var issuers []tree.Map
		for _, mode := range modes {
			issuers = append(issuers, tree.Map{"issuer": tree.Map{"url": issuer(mode), "audiences": []string{"a"}, "certificateAuthority": string(authority)},
				"claimMappings": tree.Literal(`{"username": {"claim": "sub", "prefix": ""}}`)})
		}
		a := start(t, newStore(t).URL, append(command, "--authentication-config=issuers", isolated), map[string]string{
			"issuers": tree.Text(tree.Map{"apiVersion": "apiserver.config.k8s.io/v1", "kind": "AuthenticationConfiguration", "jwt": issuers})})
		for column, mode := range modes {
			if mode == "silent" && os.Getenv("KUBE_RELEASES") == "" {
				continue
			}
			user := api{a.Server, t, token(issuer(mode))}
			eventually(t, "the issuer that is "+mode, func() bool { return user.code("GET", "/api", "") == issuerRow[column] })
			if name := "case-kubelet-" + mode; kubeletRow[column] != 0 {
				a.want(201, "POST", "/api/v1/nodes", fmt.Sprintf(`{"metadata": {"name": %q}, "status": {"daemonEndpoints": {"kubeletEndpoint": {"Port": %d}},
					"addresses": [{"type": "InternalIP", "address": "127.0.0.1"}]}}`, name, port(mode)))
				a.want(201, "POST", namespaces+"/default/pods", fmt.Sprintf(`{"metadata": {"name": %q}, "spec": {"nodeName": %[1]q, "containers": [{"name": "a", "image": "b"}]}}`, name))
				a.want(kubeletRow[column], "GET", namespaces+"/default/pods/"+name+"/log", "")
			}
		}
	})
}
