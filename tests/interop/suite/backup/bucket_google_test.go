package backup

import (
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
)

// serviceAccount returns a new public key, and the path of a credentials file with its private key.
func serviceAccount(t *testing.T) (*rsa.PublicKey, string) {
	private, err := rsa.GenerateKey(rand.Reader, 2048)
	must(t, err)
	encoded, err := x509.MarshalPKCS8PrivateKey(private)
	must(t, err)
	file, err := json.Marshal(variables{
		"type": "service_account", "client_email": "backups@tests.example", "private_key_id": "1",
		"private_key": string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: encoded})),
	})
	must(t, err)
	return &private.PublicKey, saved(t, "\ufeff"+string(file)+"\r\n")
}

func isSignedBy(public *rsa.PublicKey, token string) bool {
	at := max(strings.LastIndex(token, "."), 0)
	signature, _ := base64.RawURLEncoding.DecodeString(strings.TrimPrefix(token[at:], "."))
	sum := sha256.Sum256([]byte(token[:at]))
	return rsa.VerifyPKCS1v15(public, crypto.SHA256, sum[:], signature) == nil
}

// google uses a mock of Google's XML API: it checks tokens and conditions, and MinIO stores the objects.
func (s stores) google(t *testing.T) {
	public, file := serviceAccount(t)
	var conditions, parts atomic.Int32
	isolate(t)
	t.Setenv("STORAGE_EMULATOR_HOST", mock(t, func(r *http.Request, body []byte) *answer {
		if token := strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer "); token != "of-the-instance" && !isSignedBy(public, token) {
			return refuses(http.StatusForbidden, "AccessDenied", "Access denied.")
		}
		header := variables{}
		for _, name := range []string{"range", "content-md5"} {
			if value := r.Header.Get(name); value != "" {
				header[name] = value
			}
		}
		if r.Header.Get("x-goog-if-generation-match") == "0" {
			conditions.Add(1)
			header["if-none-match"] = "*"
		}
		if r.URL.Query().Has("partNumber") {
			parts.Add(1)
		}
		return s.minio.signed("s3", r.Method, r.URL.Path, r.URL.Query(), header, body)
	}))
	const target = "gs://backups/google/a b"
	denied(t, listing(target), "GOOGLE_APPLICATION_CREDENTIALS", instanceFlag)

	t.Setenv("GOOGLE_APPLICATION_CREDENTIALS", file)
	s.large.roundTrip(t, target+"/large")
	s.prunes(t, target)
	if conditions.Load() == 0 || parts.Load() < 2 {
		t.Errorf("%d conditional writes, %d parts", conditions.Load(), parts.Load())
	}
	denied(t, listing("gs://nosuch"), "create it first")
	// If the credentials file is unusable, there is no fallback to the instance's account.
	_, other := serviceAccount(t)
	for path, part := range map[string]string{
		other:                                    "needs storage.objects.list",
		file + "-missing":                        "file-missing",
		saved(t, `{"type": "external_account"}`): "external_account",
	} {
		t.Setenv("GOOGLE_APPLICATION_CREDENTIALS", path)
		denied(t, listing(target, instanceFlag), part)
	}

	t.Setenv("GOOGLE_APPLICATION_CREDENTIALS", "")
	metadataAt(t, mock(t, func(r *http.Request, _ []byte) *answer {
		if r.Header.Get("Metadata-Flavor") != "Google" || r.URL.Path != "/computeMetadata/v1/instance/service-accounts/default/token" {
			return &answer{status: http.StatusForbidden}
		}
		return says(`{"access_token":"of-the-instance","expires_in":3600}`)
	}))
	mainstay(t, listing(target, instanceFlag)...)
}
