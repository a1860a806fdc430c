package backup

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"encoding/xml"
	"fmt"
	"io"
	"maps"
	"math/big"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"mainstay.dev/tests/interop/starter"
	"mainstay.dev/tests/interop/suite/harness"
)

// domain is a name of the servers that is not exempt from proxies, but still resolves to this machine.
const domain = "store.localhost"

// variables are environment variables of the commands.
type variables map[string]string

func (v variables) set(t testing.TB) {
	for name, value := range v {
		t.Setenv(name, value)
	}
}

// isolate removes this machine's settings for object stores and proxies. Until the test sets up a mock, every
// provider's metadata address points to a trap server, which fails the test on any request. The trap server
// is also the proxy, so that no request can leave the machine.
func isolate(t testing.TB) {
	t.Helper()
	theirs := regexp.MustCompile(`(?i)^(AWS_|AZURE_|GOOGLE_|GCE_|IDENTITY_|STORAGE_EMULATOR_|SSL_CERT_|\w+_PROXY$)`)
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); theirs.MatchString(name) {
			t.Setenv(name, "")
			_ = os.Unsetenv(name)
		}
	}
	t.Setenv("HOME", t.TempDir())
	trap := serve(t, func(w http.ResponseWriter, r *http.Request) {
		t.Errorf("a metadata service or another machine was asked: %s %s", r.Method, r.URL)
		w.WriteHeader(http.StatusForbidden)
	})
	metadataAt(t, trap)
	t.Setenv("ALL_PROXY", trap)
}

func metadataAt(t testing.TB, url string) {
	host := strings.TrimPrefix(url, "http://")
	variables{"AWS_EC2_METADATA_SERVICE_ENDPOINT": url, "IDENTITY_ENDPOINT": url + "/token", "GCE_METADATA_HOST": host, "GCE_METADATA_IP": host}.set(t)
}

// serve starts a mock and returns its URL.
func serve(t testing.TB, handler http.HandlerFunc) string {
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	return server.URL
}

// saved writes a file and returns its path.
func saved(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	must(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// installed returns the path of a file that tests/interop/stores/install has installed.
func installed(t *testing.T, name string) string {
	t.Helper()
	path, err := filepath.Abs(filepath.Join("..", "..", "stores", "packages", name))
	must(t, err)
	if _, err := os.Stat(path); err != nil {
		harness.Missing(t, name+" is not installed (tests/interop/stores/install)")
	}
	return path
}

// launch starts a server on a port that the system chooses, and returns the address that it prints
// after the text `ready`.
func launch(t *testing.T, ready string, environment []string, command ...string) string {
	t.Helper()
	dir := t.TempDir()
	server := exec.Command(command[0], command[1:]...)
	server.Dir, server.Env = dir, append(environment, "HOME="+dir, "PATH="+os.Getenv("PATH"))
	address, err := starter.Run(t, server).AwaitLog(t.Context(), 2*time.Minute, ready+`\S*?//(127\.0\.0\.1:\d+)\D`)
	must(t, err)
	return address
}

// upstream is a real server that tests and mocks send requests to.
type upstream struct {
	scheme, address string
	// certificate is the file with its certificate, if it has one.
	certificate string
	transport   *http.Transport
}

func (u upstream) url() string { return u.scheme + "://" + u.address }

// certified writes public.crt and private.key for a server, and returns their directory.
func certified(t *testing.T) (upstream, string) {
	t.Helper()
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(t, err)
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(24 * time.Hour),
		DNSNames: []string{domain, "*." + domain}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
	}
	template.Subject.CommonName = domain
	public, err := x509.CreateCertificate(rand.Reader, template, template, &private.PublicKey, private)
	must(t, err)
	encoded, err := x509.MarshalPKCS8PrivateKey(private)
	must(t, err)
	dir, roots := t.TempDir(), x509.NewCertPool()
	certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: public})
	roots.AppendCertsFromPEM(certificate)
	must(t, os.WriteFile(filepath.Join(dir, "public.crt"), certificate, 0o600))
	must(t, os.WriteFile(filepath.Join(dir, "private.key"), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: encoded}), 0o600))
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, DisableCompression: true}
	return upstream{scheme: "https", certificate: filepath.Join(dir, "public.crt"), transport: transport}, dir
}

// pass sends a request to the server, with its Host header unchanged. If that fails, it returns status 502.
func (u upstream) pass(r *http.Request, body []byte) *answer {
	to := r.Clone(r.Context())
	to.RequestURI, to.URL.Scheme, to.URL.Host = "", u.scheme, u.address
	to.Body, to.ContentLength = http.NoBody, int64(len(body))
	if len(body) > 0 {
		to.Body = io.NopCloser(bytes.NewReader(body))
	}
	reply, err := u.transport.RoundTrip(to)
	if err == nil {
		defer reply.Body.Close()
		if body, err = io.ReadAll(reply.Body); err == nil {
			return &answer{status: reply.StatusCode, header: reply.Header, body: body}
		}
	}
	return &answer{status: http.StatusBadGateway, body: []byte(err.Error())}
}

// mock starts a server that answers by calling a function, and returns its URL. If the function returns
// nil, the connection breaks.
func mock(t *testing.T, rule func(r *http.Request, body []byte) *answer) string {
	return serve(t, func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil {
			return
		}
		got := rule(r, body)
		if got == nil {
			panic(http.ErrAbortHandler)
		}
		maps.Copy(w.Header(), got.header)
		w.Header().Del("Content-Length")
		w.WriteHeader(got.status)
		_, _ = w.Write(got.body)
	})
}

func says(format string, args ...any) *answer {
	return &answer{status: http.StatusOK, body: fmt.Appendf(nil, format, args...)}
}

func refuses(status int, code, message string) *answer {
	body := fmt.Appendf(nil, "<Error><Code>%s</Code><Message>%s</Message></Error>", code, message)
	return &answer{status: status, header: http.Header{}, body: body}
}

func mac(key []byte, text string) []byte {
	sum := hmac.New(sha256.New, key)
	sum.Write([]byte(text))
	return sum.Sum(nil)
}

// signed sends a request to an S3-compatible server, signed with its administrator's key.
func (u upstream) signed(service, method, path string, query url.Values, header variables, body []byte) *answer {
	escape := func(text string) string { return strings.ReplaceAll(url.QueryEscape(text), "+", "%20") }
	path = strings.ReplaceAll(escape(path), "%2F", "/")
	rawQuery := strings.ReplaceAll(query.Encode(), "+", "%20")
	r, _ := http.NewRequest(method, u.url()+path+"?"+rawQuery, nil)
	now, hash := time.Now().UTC().Format("20060102T150405Z"), fmt.Sprintf("%x", sha256.Sum256(body))
	all := variables{"host": u.address, "x-amz-date": now, "x-amz-content-sha256": hash}
	maps.Copy(all, header)
	names, lines := slices.Sorted(maps.Keys(all)), ""
	for _, name := range names {
		r.Header.Set(name, all[name])
		lines += name + ":" + all[name] + "\n"
	}
	canonical := strings.Join([]string{method, path, rawQuery, lines, strings.Join(names, ";"), hash}, "\n")
	scope, signing := now[:8]+"/us-east-1/"+service+"/aws4_request", []byte("AWS4"+secret)
	for part := range strings.SplitSeq(scope, "/") {
		signing = mac(signing, part)
	}
	signature := mac(signing, fmt.Sprintf("AWS4-HMAC-SHA256\n%s\n%s\n%x", now, scope, sha256.Sum256([]byte(canonical))))
	r.Header.Set("Authorization", fmt.Sprintf("AWS4-HMAC-SHA256 Credential=%s/%s, SignedHeaders=%s, Signature=%x", key, scope, strings.Join(names, ";"), signature))
	return u.pass(r, body)
}

// ask is [upstream.signed] for an S3 request that must succeed.
func (u upstream) ask(t *testing.T, method, path string, query url.Values, header variables, body string) *answer {
	t.Helper()
	got := u.signed("s3", method, path, query, header, []byte(body))
	if got.status >= 300 {
		t.Fatalf("%s %s: %d %s", method, path, got.status, got.body)
	}
	return got
}

// startMinIO starts MinIO with TLS, a key for encryption, and the bucket "backups".
func startMinIO(t *testing.T) upstream {
	t.Helper()
	u, certificates := certified(t)
	u.address = launch(t, "API: ", []string{
		"MINIO_ROOT_USER=" + key, "MINIO_ROOT_PASSWORD=" + secret, "MINIO_DOMAIN=" + domain,
		"MINIO_KMS_SECRET_KEY=test-key:" + strings.Repeat("A", 43) + "=",
		// It must not look for updates, and must accept any file system.
		"MINIO_UPDATE=off", "MINIO_BROWSER=off", "MINIO_CI_CD=1",
	}, installed(t, "conda/bin/minio"), "server", "--address", "127.0.0.1:0", "--certs-dir", certificates, t.TempDir())
	u.ask(t, http.MethodPut, "/backups", nil, nil, "")
	return u
}

// temporary is a key with a session token.
type temporary struct {
	ID     string `xml:"AssumeRoleResult>Credentials>AccessKeyId"`
	Secret string `xml:"AssumeRoleResult>Credentials>SecretAccessKey"`
	Token  string `xml:"AssumeRoleResult>Credentials>SessionToken"`
}

// keyFor asks MinIO for a key that has only these permissions.
func (u upstream) keyFor(t *testing.T, rights ...string) temporary {
	t.Helper()
	policy := `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":["` + strings.Join(rights, `","`) + `"],"Resource":["arn:aws:s3:::*"]}]}`
	form := url.Values{"Action": {"AssumeRole"}, "Version": {"2011-06-15"}, "Policy": {policy}}
	got := u.signed("sts", http.MethodPost, "/", nil, variables{"content-type": "application/x-www-form-urlencoded"}, []byte(form.Encode()))
	var made temporary
	if xml.Unmarshal(got.body, &made) != nil || made.Token == "" {
		t.Fatalf("no temporary key: %d %s", got.status, got.body)
	}
	return made
}

func (k temporary) set(t *testing.T) {
	variables{"AWS_ACCESS_KEY_ID": k.ID, "AWS_SECRET_ACCESS_KEY": k.Secret, "AWS_SESSION_TOKEN": k.Token}.set(t)
}

// use makes the commands send their requests to an endpoint, with the key of the administrator.
func (u upstream) use(t *testing.T, endpoint string) {
	isolate(t)
	variables{"AWS_ENDPOINT_URL": endpoint, "AWS_CA_BUNDLE": u.certificate}.set(t)
	temporary{ID: key, Secret: secret}.set(t)
}
