package access

// OpenID Connect issuers, and webhooks for token and access reviews. This process serves all of them on loopback.

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/hmac"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"
)

var (
	rsaKey   = sync.OnceValue(func() *rsa.PrivateKey { return must(rsa.GenerateKey(rand.Reader, 2048)) })
	curveKey = must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	// No issuer has published these two keys.
	foreignRSAKey = sync.OnceValue(func() *rsa.PrivateKey { return must(rsa.GenerateKey(rand.Reader, 2048)) })
	foreignKey    = must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	inURL         = base64.RawURLEncoding.EncodeToString
)

func serveIssuers(routes *http.ServeMux) {
	routes.HandleFunc("/issuers/{name}/.well-known/openid-configuration", func(w http.ResponseWriter, r *http.Request) {
		answer(w, object{"issuer": "https://" + r.Host + "/issuers/" + r.PathValue("name"), "jwks_uri": "https://" + r.Host + "/issuers/keys"})
	})
	routes.HandleFunc("/issuers/keys", func(w http.ResponseWriter, _ *http.Request) {
		point := must(curveKey.PublicKey.Bytes())
		answer(w, object{"keys": list{
			object{"kty": "RSA", "kid": "r", "n": inURL(rsaKey().N.Bytes()), "e": "AQAB"},
			object{"kty": "EC", "kid": "e", "crv": "P-256", "x": inURL(point[1:33]), "y": inURL(point[33:])},
		}})
	})
}

func answer(w http.ResponseWriter, body object) {
	w.Header().Set("Content-Type", "application/json")
	fmt.Fprint(w, text(body))
}

// A signedToken describes a token whose timestamps are in seconds from now.
type signedToken struct {
	Algorithm, Key string
	IsForeign      bool
	Claims         object
}

func (t signedToken) text(hooks hookServer) string {
	claims := merged(t.Claims)
	for _, name := range []string{"exp", "nbf"} {
		if seconds, isTime := claims[name].(int); isTime {
			claims[name] = time.Now().Unix() + int64(seconds)
		}
	}
	signed := inURL([]byte(text(object{"alg": t.Algorithm, "kid": t.Key}))) + "." + inURL([]byte(hooks.fillIn(text(claims))))
	hash := sha256.Sum256([]byte(signed))
	var signature []byte
	key, ownRSAKey := curveKey, rsaKey
	if t.IsForeign {
		key, ownRSAKey = foreignKey, foreignRSAKey
	}
	switch t.Algorithm {
	case "RS256":
		signature = must(rsa.SignPKCS1v15(nil, ownRSAKey(), crypto.SHA256, hash[:]))
	case "PS256":
		signature = must(rsa.SignPSS(rand.Reader, ownRSAKey(), crypto.SHA256, hash[:], &rsa.PSSOptions{SaltLength: rsa.PSSSaltLengthEqualsHash}))
	case "ES256":
		r, s, _ := ecdsa.Sign(rand.Reader, key, hash[:])
		signature = append(r.FillBytes(make([]byte, 32)), s.FillBytes(make([]byte, 32))...)
	case "HS256":
		mac := hmac.New(sha256.New, must(curveKey.PublicKey.Bytes()))
		mac.Write([]byte(signed))
		signature = mac.Sum(nil)
	}
	return signed + "." + inURL(signature)
}

func issuerConfig(seed uint64, size int) object {
	anonymous := object{"enabled": true, "conditions": list{object{"path": "/livez"}, object{"path": "/apis/authentication.k8s.io/v1/selfsubjectreviews"}}}
	return object{"apiVersion": "apiserver.config.k8s.io/v1", "kind": "AuthenticationConfiguration", "anonymous": anonymous, "jwt": repeat(size, func(index int) any {
		name := fmt.Sprint("issuers-", index)
		d := diceFor(seed, "config of "+name)
		mappings := object{"username": pick(d, object{"claim": "sub", "prefix": "p:"}, object{"claim": "email", "prefix": ""}, object{"expression": `claims.sub + "!"`}, object{"expression": "claims.team"})}
		d.maybe(2, mappings, "groups", object{"claim": "groups", "prefix": "g:"}, object{"claim": "groups", "prefix": ""}, object{"expression": "claims.groups"}, object{"expression": `claims.team.split(",").map(name, name)`})
		d.maybe(2, mappings, "uid", object{"claim": "team"}, object{"expression": "claims.sub"})
		d.maybe(2, mappings, "extra", list{object{"key": "example.com/a", "valueExpression": d.word("claims.groups", `claims.?team.orValue("")`, `["", "x"]`)}})
		config := object{"claimMappings": mappings, "issuer": object{"url": "$HOOKS/issuers/" + name, "audiences": list{"one", "two"}, "audienceMatchPolicy": "MatchAny", "certificateAuthority": "$PEM"}}
		d.maybe(2, config, "claimValidationRules", list{object{"claim": "team", "requiredValue": "a,b"}}, list{object{"expression": `claims.team != "c"`}})
		d.maybe(2, config, "userValidationRules", list{object{"expression": `!user.username.startsWith("system:") && user.groups.all(g, !g.startsWith("system:"))`}})
		return config
	})}
}

func issuerFlags(t testing.TB, hooks hookServer) []string {
	authority := filepath.Join(t.TempDir(), "issuer.crt")
	if err := os.WriteFile(authority, []byte(encoded("CERTIFICATE", hooks.Certificate().Raw)), 0o600); err != nil {
		t.Fatal(err)
	}
	return []string{"--oidc-issuer-url=" + hooks.URL + "/issuers/flags", "--oidc-client-id=one", "--oidc-ca-file=" + authority,
		"--oidc-groups-claim=groups", "--oidc-groups-prefix=g:", "--oidc-required-claim=team=a,b", "--oidc-signing-algs=RS256,ES256"}
}

func issuerFamily(seed uint64, size int) family {
	return family{name: "issuers", scenarios: scenarios(seed, "issuers", size, func(d dice, name string) [][]step {
		pages := []step{get("/livez").by(anonymous), get("/version").by(anonymous),
			get("/.well-known/openid-configuration").keep("issuer", "response_types_supported", "subject_types_supported", "id_token_signing_alg_values_supported"),
			get("/openid/v1/jwks").keep("keys.use", "keys.kty", "keys.crv", "keys.alg"), get("/openid/v1/jwks").by(name + "-a")}
		return append(logins(d, name), pages)
	})}
}

func flagIssuerFamily(seed uint64, size int) family {
	return family{name: "oidc", scenarios: scenarios(seed, "oidc", size, func(d dice, _ string) [][]step { return logins(d, "flags") })}
}

// logins returns steps that begin with a valid token, and end with tokens whose only defect is the signature.
func logins(d dice, issuer string) [][]step {
	faultless := func() object {
		return object{"iss": "$HOOKS/issuers/" + issuer, "aud": "one", "exp": 600, "sub": "jane", "email": "j@example.com", "team": "a,b", "groups": list{"x", "y"}}
	}
	var forged []step
	for _, own := range [][2]string{{"RS256", "r"}, {"PS256", "r"}, {"ES256", "e"}} {
		next := whoAmI()
		next.Signed = &signedToken{own[0], own[1], true, faultless()}
		forged = append(forged, next)
	}
	return [][]step{steps(30, func(index int) step {
		claims := faultless()
		next := whoAmI()
		next.Signed = &signedToken{"RS256", "r", false, claims}
		if index == 0 {
			return next
		}
		for _, field := range []struct {
			name   string
			values list
		}{
			{"iss", list{"$HOOKS/issuers/other", "$HOOKS/issuers/" + issuer + "/", nil}}, {"aud", list{"two", "three", list{"three", "one"}, list{}, nil, 1.0}},
			{"exp", list{-30, -600, nil, "never"}}, {"nbf", list{-600, 30, 900, "now"}}, {"sub", list{"", "system:admin", nil, 7.0}},
			{"email", list{nil, ""}}, {"email_verified", list{true, false, "true"}}, {"team", list{"c", "", "system:x", nil, list{"a,b"}}},
			{"groups", list{"single", "", list{}, list{"", "system:masters"}, list{1.0}, nil, object{}}}, {"jti", list{"j1", "", 3.0}}, {"iat", list{1.5, "now"}},
		} {
			if d.maybe(8, claims, field.name, field.values...); claims[field.name] == nil {
				delete(claims, field.name)
			}
		}
		if d.oneIn(2) {
			own := pick(d, [2]string{"ES256", "e"}, [2]string{"ES256", "e"}, [2]string{"ES256", ""}, [2]string{"PS256", "r"}, [2]string{"RS256", "e"}, [2]string{"RS256", "x"}, [2]string{"HS256", "e"}, [2]string{"none", "r"})
			next.Signed = &signedToken{own[0], own[1], d.oneIn(4), claims}
		}
		return next
	}), forged}
}

func reviewerConfig(path string) object {
	return object{
		"apiVersion": "v1", "kind": "Config", "current-context": "c",
		"clusters": list{object{"name": "k", "cluster": object{"server": "$HOOKS/reviewers/" + path, "certificate-authority-data": "$AUTHORITY"}}},
		"users":    list{object{"name": "u", "user": object{"token": "reviewer", "client-certificate": "user.crt", "client-key": "user.key"}}},
		"contexts": list{object{"name": "c", "context": object{"cluster": "k", "user": "u"}}},
	}
}

// The token, or the name of the object, determines the webhook's answer.
func serveReviewers(routes *http.ServeMux) {
	routes.HandleFunc("/reviewers/", func(w http.ResponseWriter, r *http.Request) {
		var review object
		if json.NewDecoder(r.Body).Decode(&review) != nil || r.Header.Get("Authorization") != "Bearer reviewer" || len(r.TLS.PeerCertificates) == 0 {
			http.Error(w, "who are you?", http.StatusUnauthorized)
			return
		}
		token, _ := at(review, "spec.token").(string)
		name, _ := at(review, "spec.resourceAttributes.name").(string)
		status := object{"reason": text(review["spec"]), "user": object{"username": "hooked", "uid": "9", "groups": list{"h"}, "extra": object{"k": list{"v"}}}}
		for word := range strings.SplitSeq(token+name, "-") {
			switch word {
			case "authenticated", "allowed", "denied":
				status[word] = true
			case "elsewhere":
				status["audiences"] = list{"other"}
			case "broken":
				http.Error(w, "broken", http.StatusBadRequest)
				return
			}
		}
		answer(w, object{"apiVersion": review["apiVersion"], "kind": review["kind"], "status": status})
	})
}

func reviewerFamily(seed uint64, size int) family {
	return family{name: "reviewers", scenarios: scenarios(seed, "reviewers", size, func(d dice, name string) [][]step {
		binding := object{"roleRef": object{"kind": "ClusterRole", "name": "cluster-admin"}, "subjects": list{object{"kind": "User", "name": name + "-b"}}}
		setup := append(namespace(name, nil), post(grouped(rbacGroup+"/v1", name, "rolebindings"), named("b", binding)))
		return [][]step{setup, steps(16, func(int) step {
			token := d.word("authenticated", "authenticated-elsewhere", "unknown", "broken") + "-" + name
			wanted, user := d.word("allowed", "denied", "allowed-denied", "undecided", "broken"), name+d.word("-a", "-b")
			question := object{"spec": object{"resourceAttributes": object{"verb": "get", "version": "v1", "resource": "secrets", "namespace": name, "name": wanted}}}
			review := object{"spec": object{"token": token, "audiences": pick[any](d, nil, list{"other"}, list{"other", "https://kubernetes.default.svc"})}}
			return pick(d, whoAmI().with("Authorization", "Bearer "+token), get(core(name, "secrets/"+wanted)).by(user),
				post("/apis/authentication.k8s.io/v1/tokenreviews", review).keep("status.authenticated", "status.user.username", "status.audiences"),
				post("/apis/authorization.k8s.io/v1/selfsubjectaccessreviews", question).by(user).keep("status.allowed", "status.denied"))
		})}
	})}
}
