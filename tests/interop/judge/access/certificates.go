package access

// Authentication by client certificate, by front proxy headers, and by bootstrap token.

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"math/big"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"
)

var certificateFlags = []string{
	"--client-ca-file=users.crt", "--requestheader-client-ca-file=proxies.crt", "--requestheader-allowed-names=proxy",
	"--requestheader-username-headers=X-Remote-User,X-Other-User", "--requestheader-group-headers=X-Remote-Group",
	"--requestheader-uid-headers=X-Remote-Uid", "--requestheader-extra-headers-prefix=X-Remote-Extra-",
	"--proxy-client-cert-file=proxy.crt", "--proxy-client-key-file=proxy.key",
	"--kubelet-client-certificate=user.crt", "--kubelet-client-key=user.key",
}

var certificates = sync.OnceValue(func() map[string]tls.Certificate {
	all := map[string]tls.Certificate{}
	for _, own := range [][3]string{
		{"users", "users", ""}, {"proxies", "proxies", ""}, {"strangers", "strangers", ""},
		{"user", "user", "users"}, {"proxy", "proxy", "proxies"}, {"expired-proxy", "proxy", "proxies"},
		{"other-proxy", "other", "proxies"}, {"user-named-proxy", "proxy", "users"}, {"stranger", "proxy", "strangers"},
		{"server", "server", "users"},
	} {
		key := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
		leaf := &x509.Certificate{
			SerialNumber: big.NewInt(int64(len(all) + 1)), Subject: pkix.Name{CommonName: own[1], Organization: []string{"certified"}},
			NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour), BasicConstraintsValid: true, IsCA: own[2] == "",
		}
		if own[0] == "server" {
			leaf.DNSNames, leaf.IPAddresses = []string{"s.n.svc", "hooks.test"}, []net.IP{net.IPv4(127, 0, 0, 1)}
		}
		if own[0] == "expired-proxy" {
			leaf.NotAfter = time.Now().Add(-time.Minute)
		}
		parent := tls.Certificate{Leaf: leaf, PrivateKey: key}
		if !leaf.IsCA {
			parent = all[own[2]]
		}
		der := must(x509.CreateCertificate(rand.Reader, leaf, parent.Leaf, key.Public(), parent.PrivateKey))
		all[own[0]] = tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key, Leaf: must(x509.ParseCertificate(der))}
	}
	return all
})

func encoded(kind string, der []byte) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
}

// authorityFiles returns the files that certificateFlags refers to.
func authorityFiles() map[string]string {
	files := map[string]string{}
	for _, name := range []string{"users", "proxies", "user", "proxy", "server"} {
		own := certificates()[name]
		files[name+".crt"] = encoded("CERTIFICATE", own.Certificate[0])
		files[name+".key"] = encoded("PRIVATE KEY", must(x509.MarshalPKCS8PrivateKey(own.PrivateKey)))
	}
	return files
}

// clientFor returns a client that presents the step's certificate, no matter which CAs the server asks for. Upgrade
// requests also get a dedicated connection, because the real server silently closes it after a failed upgrade.
func (s *server) clientFor(next step) *http.Client {
	if next.Certificate == "" && !slices.Contains(next.Header, [2]string{"Connection", "Upgrade"}) {
		return s.Client()
	}
	client, transport, shown := *s.Client(), s.Client().Transport.(*http.Transport).Clone(), certificates()[next.Certificate]
	transport.TLSClientConfig.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &shown, nil }
	client.Transport, transport.DisableKeepAlives = transport, true
	return &client
}

// whoAmI returns a request, without a token yet, that asks which user it is authenticated as.
func whoAmI() step {
	review := post("/apis/authentication.k8s.io/v1/selfsubjectreviews", object{}).by(anonymous)
	return review.keep("status.userInfo.username", "status.userInfo.uid", "status.userInfo.groups", "status.userInfo.extra")
}

func proxyFamily(seed uint64, size int) family {
	return family{name: "proxy", scenarios: scenarios(seed, "proxy", size, func(d dice, name string) [][]step {
		return [][]step{steps(12, func(int) step {
			next := whoAmI()
			next.Certificate = d.word("proxy", "proxy", "proxy", "", "user", "expired-proxy", "other-proxy", "user-named-proxy", "stranger")
			if next.Certificate == "user" || next.Certificate == "user-named-proxy" {
				// The hash of the certificate is among the user's extra fields.
				next.Keep = next.Keep[:3]
			}
			for _, header := range [][]string{
				{"X-Remote-User", "jane", "", "system:anonymous"}, {"X-Remote-User", "john"}, {"X-Other-User", "joe"}, {"X-Remote-Uid", "7"},
				{"X-Remote-Group", "a,b", "", "system:unauthenticated"}, {"X-Remote-Group", "system:masters"},
				{"X-Remote-Extra-Example.com%2fScopes", "view"}, {"X-Remote-Extra-Example.com%2fScopes", "edit", ""},
			} {
				if d.oneIn(2) {
					next = next.with(header[0], d.word(header[1:]...))
				}
			}
			return next.by(d.word(anonymous, anonymous, anonymous, name+"-a", "unknown"))
		})}
	})}
}

func bootstrapFamily(seed uint64, size int) family {
	count := 0
	return family{name: "bootstrap", scenarios: scenarios(seed, "bootstrap", size, func(d dice, _ string) [][]step {
		var writes, logins []step
		for range 8 {
			count++
			id, password := fmt.Sprintf("t%05d", count), "0123456789abcdef"
			data := object{"token-id": id, "token-secret": password, "usage-bootstrap-authentication": "true"}
			secret := named("bootstrap-token-"+id, object{"type": "bootstrap.kubernetes.io/token", "stringData": data})
			d.maybe(12, secret, "type", "Opaque")
			d.maybe(12, data, "token-id", "other1", "")
			d.maybe(12, data, "token-secret", "0123456789abcdee", "")
			d.maybe(12, data, "usage-bootstrap-authentication", "True", "false", "")
			d.maybe(3, data, "expiration", "2001-01-01T00:00:00Z", "2201-01-01T00:00:00Z", "2201-01-01T00:00:00+02:00", "soon", "")
			d.maybe(2, data, "auth-extra-groups", "system:bootstrappers:b,system:bootstrappers:a:x-1", "system:bootstrappers:a,system:bootstrappers:a",
				"system:masters", "system:bootstrappers:A", "system:bootstrappers:", "system:bootstrappers:a,", "system:bootstrappers", "")
			writes = append(writes, post(core(d.word("kube-system", "kube-system", "kube-system", "kube-system", "default"), "secrets"), secret))
			logins = append(logins, whoAmI().with("Authorization", "Bearer "+id+"."+password), whoAmI().with("Authorization", "Bearer "+id+"."+d.word("", "x", password+"0")))
		}
		return [][]step{writes, logins}
	})}
}
