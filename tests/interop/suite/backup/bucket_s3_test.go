package backup

import (
	"bytes"
	"crypto/md5"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"mainstay.dev/tests/interop/suite/harness"
)

// documented lists the permissions that docs/object-stores.md asks for.
var documented = []string{"s3:ListBucket", "s3:GetObject", "s3:PutObject", "s3:DeleteObject"}

func isCompletion(r *http.Request) bool {
	return (r.Method == http.MethodPost && r.URL.Query().Has("uploadId")) || r.URL.Query().Get("comp") == "blocklist"
}

func checksum(body []byte) string {
	sum := md5.Sum(body)
	return base64.StdEncoding.EncodeToString(sum[:])
}

// fullBackup returns the path of a full backup in a bucket.
func (u upstream) fullBackup(t *testing.T, bucket, folder string) string {
	t.Helper()
	list := u.ask(t, http.MethodGet, "/"+bucket, url.Values{"list-type": {"2"}, "prefix": {folder + "/"}}, nil, "")
	found := regexp.MustCompile(`([^/]+/full-[^<]+\.db)</Key>`).FindSubmatch(list.body)
	if found == nil {
		t.Fatalf("no full backup in %s", list.body)
	}
	return "/" + bucket + "/" + folder + "/" + string(found[1])
}

// objectLock writes to a bucket with a default retention. AWS requires a checksum on such writes, and some
// other servers support only Content-MD5. The mock also drops the response to the request that completes the
// upload.
func (s stores) objectLock(t *testing.T) {
	const retention = `<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule><DefaultRetention>` +
		`<Mode>COMPLIANCE</Mode><Days>1</Days></DefaultRetention></Rule></ObjectLockConfiguration>`
	s.minio.ask(t, http.MethodPut, "/locked", nil, variables{"x-amz-bucket-object-lock-enabled": "true"}, "")
	s.minio.ask(t, http.MethodPut, "/locked", url.Values{"object-lock": {""}}, nil, retention)
	var parts, completions atomic.Int32
	s.minio.use(t, mock(t, func(r *http.Request, body []byte) *answer {
		isSigned := strings.Contains(r.Header.Get("Authorization"), "content-md5;")
		if r.Method == http.MethodPut && (r.Header.Get("Content-MD5") != checksum(body) || !isSigned) {
			return refuses(http.StatusBadRequest, "InvalidRequest", "Object Lock needs Content-MD5")
		}
		if strings.Contains(r.Header.Get("Authorization"), "checksum") {
			return refuses(http.StatusBadRequest, "InvalidArgument", "unsupported checksum")
		}
		if r.URL.Query().Has("partNumber") {
			parts.Add(1)
		}
		got := s.minio.pass(r, body)
		if isCompletion(r) && completions.Add(1) == 1 {
			return nil
		}
		return got
	}))
	const folder = `a b/ä+&=%20<>'"~*`
	s.large.roundTrip(t, "s3://locked/"+folder)
	head := s.minio.ask(t, http.MethodHead, s.minio.fullBackup(t, "locked", folder), nil, nil, "")
	if mode := head.header.Get("x-amz-object-lock-mode"); mode != "COMPLIANCE" || parts.Load() < 2 || completions.Load() != 2 {
		t.Errorf("mode %q, %d parts, %d completions", mode, parts.Load(), completions.Load())
	}
	s.prunes(t, "s3://locked/"+folder+"/small")
}

// tooMany takes three full backups, and returns a command that removes at least one. The first backup
// of each hour and the newest backup are kept.
func (s stores) tooMany(t *testing.T, target string) []string {
	t.Helper()
	for range 3 {
		mainstay(t, s.small.now(target)...)
	}
	return []string{"backup", "prune", "--to", target, "--keep", "last=1,daily=0,weekly=0", "--yes"}
}

// prunes checks that objects can be deleted.
func (s stores) prunes(t *testing.T, target string) {
	t.Helper()
	count := func() int { return strings.Count(mainstay(t, listing(target, "-o", "jsonl")...), "\n") }
	prune := s.tooMany(t, target)
	before := count()
	mainstay(t, prune...)
	if after := count(); before != 3 || after == 0 || after == 3 {
		t.Errorf("%d full backups before they are pruned, and %d afterwards", before, after)
	}
}

func (s stores) encryption(t *testing.T) {
	for _, test := range []struct{ folder, name, value, stored string }{
		{"clear", "AWS_SERVER_SIDE_ENCRYPTION", "", ""},
		{"managed", "AWS_SERVER_SIDE_ENCRYPTION", "AES256", "AES256"},
		{"kms", "AWS_SSE_KMS_KEY_ID", "test-key", "aws:kms"},
	} {
		s.minio.use(t, s.minio.url())
		t.Setenv(test.name, test.value)
		mainstay(t, s.small.now("s3://backups/"+test.folder)...)
		head := s.minio.ask(t, http.MethodHead, s.minio.fullBackup(t, "backups", test.folder), nil, nil, "")
		if stored := head.header.Get("x-amz-server-side-encryption"); stored != test.stored {
			t.Errorf("%s: stored with %q", test.folder, stored)
		}
	}
	s.small.restores(t, "s3://backups/kms")

	s.minio.use(t, s.minio.url())
	t.Setenv("AWS_SSE_CUSTOMER_KEY_BASE64", base64.StdEncoding.EncodeToString(bytes.Repeat([]byte{7}, 32)))
	s.large.roundTrip(t, "s3://backups/customer")
	t.Setenv("AWS_SSE_CUSTOMER_KEY_BASE64", "")
	denied(t, s.small.now("s3://backups/customer"), "Server Side Encryption")
}

// hostStyleAndProxies reaches a server that supports only virtual-hosted buckets, through a proxy that
// requires authentication.
func (s stores) hostStyleAndProxies(t *testing.T) {
	var requests, tunnels atomic.Int32
	const host = "backups." + domain + ":1"
	login := "Basic " + base64.StdEncoding.EncodeToString([]byte("me:p@ss"))
	proxy := serve(t, func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		body, _ := io.ReadAll(r.Body)
		var got *answer
		switch {
		case r.Header.Get("Proxy-Authorization") != login:
			got = &answer{status: http.StatusProxyAuthRequired}
		case r.Host != host:
			got = refuses(http.StatusForbidden, "PathStyleDomainForbidden", "use the host of the bucket")
		case r.Method == http.MethodConnect:
			tunnels.Add(1)
			tunnel(w, s.minio.address)
			return
		default:
			got = s.minio.pass(r, body)
		}
		for name, values := range got.header {
			w.Header()[name] = values
		}
		w.WriteHeader(got.status)
		_, _ = w.Write(got.body)
	})
	withLogin := strings.Replace(proxy, "//", "//me:p%40ss@", 1)
	const target = "s3://backups/hosted"

	s.minio.use(t, "http://"+domain+":1")
	t.Setenv("http_proxy", withLogin)
	denied(t, listing(target), "PathStyleDomainForbidden: use the host")
	t.Setenv("AWS_CONFIG_FILE", saved(t, "[default]\ns3 =\n  addressing_style = virtual\n"))
	s.prunes(t, target)
	t.Setenv("http_proxy", proxy)
	denied(t, listing(target), "407")

	s.minio.use(t, "https://"+domain+":1")
	variables{"HTTPS_PROXY": withLogin, "AWS_S3_ADDRESSING_STYLE": "virtual"}.set(t)
	s.small.restores(t, target)
	if tunnels.Load() == 0 {
		t.Error("the proxy has made no tunnel")
	}
	other, _ := certified(t)
	variables{"AWS_CA_BUNDLE": "", "SSL_CERT_FILE": other.certificate}.set(t)
	denied(t, listing(target), "not signed by a trusted authority", "AWS_CA_BUNDLE")

	// The short form of the loopback address bypasses the proxy only if NO_PROXY lists it.
	direct := mock(t, s.minio.pass)
	short := strings.Replace(direct, "127.0.0.1", "127.1", 1)
	s.minio.use(t, short)
	t.Setenv("HTTP_PROXY", withLogin)
	denied(t, listing(target), "PathStyleDomainForbidden")
	before := requests.Load()
	for endpoint, exempt := range map[string]string{direct: "", short: "a.example, 127.0.0.0/8"} {
		s.minio.use(t, endpoint)
		variables{"HTTP_PROXY": withLogin, "NO_PROXY": exempt}.set(t)
		mainstay(t, listing(target)...)
	}
	if requests.Load() != before {
		t.Error("the proxy was asked for a host that is exempt")
	}
}

// tunnel connects the client of a proxy with a server.
func tunnel(w http.ResponseWriter, address string) {
	server, err := net.Dial("tcp", address)
	if err != nil {
		w.WriteHeader(http.StatusBadGateway)
		return
	}
	defer server.Close()
	client, _, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return
	}
	defer client.Close()
	_, _ = io.WriteString(client, "HTTP/1.1 200 OK\r\n\r\n")
	go func() { _, _ = io.Copy(client, server) }()
	_, _ = io.Copy(server, client)
}

// runsQuietly runs a writer until it has taken a full backup and tried to list unfinished uploads. The
// server refuses the listing with this code, and the writer must not report an error.
func (s stores) runsQuietly(t *testing.T, server upstream, target, code string) {
	t.Helper()
	var isStored, isRefused atomic.Bool
	t.Setenv("AWS_ENDPOINT_URL", mock(t, func(r *http.Request, body []byte) *answer {
		got := server.pass(r, body)
		if r.Method == http.MethodPut && strings.Contains(r.URL.Path, "/full-") {
			isStored.Store(true)
		}
		if r.Method == http.MethodGet && r.URL.Query().Has("uploads") && isStored.Load() && bytes.Contains(got.body, []byte(code)) {
			isRefused.Store(true)
		}
		return got
	}))
	run := start(t, s.small.address, target)
	eventually(t, "the listing of uploads is refused", isRefused.Load)
	s.small.restores(t, target)
	run.end(syscall.SIGTERM)
	if log := run.Log(); strings.Contains(log, code) || strings.Contains(log, "unfinished") {
		t.Errorf("the writer complains:\n%s", log)
	}
}

// rights uses keys that MinIO restricts.
func (s stores) rights(t *testing.T) {
	const target = "s3://backups/rights"
	s.minio.use(t, s.minio.url())
	s.minio.keyFor(t, documented...).set(t)
	prune := s.tooMany(t, target)
	for missing, args := range [][]string{listing(target), s.small.now(target), s.small.now(target), prune} {
		others := append(append([]string{}, documented[:missing]...), documented[missing+1:]...)
		s.minio.keyFor(t, others...).set(t)
		denied(t, args, "needs "+documented[missing], "(AccessDenied: Access Denied.)")
	}
	s.minio.keyFor(t, "s3:ListBucket", "s3:GetObject").set(t)
	s.small.restores(t, target)
	s.minio.keyFor(t, documented...).set(t)
	s.runsQuietly(t, s.minio, target+"/run", "AccessDenied")
}

// unfinishedUploads checks that a writer aborts only old uploads of backups.
func (s stores) unfinishedUploads(t *testing.T) {
	s.minio.use(t, s.minio.url())
	mainstay(t, s.small.now("s3://backups/example")...)
	ours := strings.Replace(s.minio.fullBackup(t, "backups", "example"), "/backups/example", "uploads", 1)
	old, young := time.Now().Add(-48*time.Hour).UTC().Format(time.RFC3339), time.Now().UTC().Format(time.RFC3339)
	upload := func(key, id, begun string) string {
		return fmt.Sprintf("<Upload><Key>%s</Key><UploadId>%s</UploadId><Initiated>%s</Initiated></Upload>", key, id, begun)
	}
	var isAborted atomic.Bool
	t.Setenv("AWS_SERVER_SIDE_ENCRYPTION", "AES256")
	t.Setenv("AWS_ENDPOINT_URL", mock(t, func(r *http.Request, body []byte) *answer {
		switch query := r.URL.Query(); {
		case r.Method == http.MethodGet && query.Has("uploads"):
			uploads := upload("uploads/film", "foreign", old) + upload(ours, "young", young) + upload(ours, "old", old)
			return says("<ListMultipartUploadsResult>%s</ListMultipartUploadsResult>", uploads)
		case r.Method == http.MethodDelete && query.Has("uploadId"):
			if query.Get("uploadId") != "old" || r.Header.Get("x-amz-server-side-encryption") != "" {
				t.Errorf("aborted: %s %v", r.URL, r.Header)
			}
			isAborted.Store(true)
			return &answer{status: http.StatusNoContent}
		}
		return s.minio.pass(r, body)
	}))
	run := start(t, s.small.address, "s3://backups/uploads")
	eventually(t, "the old upload is aborted", isAborted.Load)
	run.end(syscall.SIGTERM)
}

// oddServers tests a server that has clock skew, supports neither range nor conditional requests, and
// lists one object at a time, mixed with other programs' objects. Then it tests servers that speak
// other protocols.
func (s stores) oddServers(t *testing.T) {
	// MinIO checks the signatures, and accepts this clock skew.
	const ahead = 10 * time.Minute
	var pages atomic.Int32
	s.minio.use(t, mock(t, func(r *http.Request, body []byte) *answer {
		if date, _ := time.Parse("20060102T150405Z", r.Header.Get("x-amz-date")); time.Until(date) < ahead/2 {
			got := refuses(http.StatusForbidden, "RequestTimeTooSkewed", "the clock differs")
			got.header.Set("Date", time.Now().Add(ahead).UTC().Format(http.TimeFormat))
			return got
		}
		if r.Header.Get("If-None-Match") != "" {
			return refuses(http.StatusNotImplemented, "NotImplemented", "no conditions")
		}
		if query := r.URL.Query(); query.Has("list-type") {
			query.Set("max-keys", "1")
			if query.Has("continuation-token") {
				pages.Add(1)
			}
			got := s.minio.signed("s3", r.Method, r.URL.Path, query, nil, nil)
			foreign := "<Contents><Key>odd//x</Key><Size>1</Size><LastModified>2026-01-01T00:00:00Z</LastModified></Contents><Contents>"
			got.body = bytes.Replace(got.body, []byte("<Contents>"), []byte(foreign), 1)
			return got
		}
		got := s.minio.pass(r, body)
		if got.status == http.StatusPartialContent {
			got.status = http.StatusOK
			got.header.Del("Content-Range")
		}
		return got
	}))
	s.small.roundTrip(t, "s3://backups/odd")
	if pages.Load() == 0 {
		t.Error("no second page was asked for")
	}

	for part, got := range map[string]*answer{
		"sends no listing": says("<html><body>Welcome</body></html>"),
		"404 Not Found":    {status: http.StatusNotFound},
		"repeats":          says("<ListBucketResult><NextContinuationToken>x</NextContinuationToken></ListBucketResult>"),
		"AWS_REGION=eu-1":  {status: http.StatusMovedPermanently, header: http.Header{"X-Amz-Bucket-Region": {"eu-1"}, "Location": {"/other"}}},
	} {
		t.Setenv("AWS_ENDPOINT_URL", mock(t, func(*http.Request, []byte) *answer { return got }))
		denied(t, listing("s3://backups/odd"), part)
	}
}

// slowCompletion waits for a server that is silent while it joins the parts. BACKUP_STALLS enables it.
func (s stores) slowCompletion(t *testing.T) {
	if number("BACKUP_STALLS", 0) == 0 {
		t.Skip("BACKUP_STALLS is not set; .ci/long backups runs this")
	}
	s.minio.use(t, mock(t, func(r *http.Request, body []byte) *answer {
		if isCompletion(r) {
			time.Sleep(2 * shortSilence)
		}
		return s.minio.pass(r, body)
	}))
	shortenSilence(t)
	s.large.roundTrip(t, "s3://backups/slow")
}

// rclone uses a server with two quirks: listing uploads fails when there are none, and range requests
// get status 200.
func (s stores) rclone(t *testing.T) {
	dir := t.TempDir()
	must(t, os.Mkdir(filepath.Join(dir, "backups"), 0o700))
	server := upstream{scheme: "http", transport: &http.Transport{DisableCompression: true}}
	server.address = launch(t, "server on ", nil,
		installed(t, "conda/bin/rclone"), "serve", "s3", "--addr", "127.0.0.1:0", "--auth-key", key+","+secret, dir)
	server.use(t, server.url())
	s.runsQuietly(t, server, "s3://backups/run", "NoSuchUpload")
	t.Setenv("AWS_ENDPOINT_URL", mock(t, func(r *http.Request, body []byte) *answer {
		got := server.pass(r, body)
		if len(got.body) > 8<<20 {
			t.Errorf("%s is not read in pieces", r.URL)
		}
		return got
	}))
	s.large.roundTrip(t, "s3://backups/large")
}

// release continues a backup made by an earlier release. BACKUP_RELEASE is the path of its binary.
func (s stores) release(t *testing.T) {
	program := os.Getenv("BACKUP_RELEASE")
	if program == "" {
		harness.Missing(t, "BACKUP_RELEASE does not name an earlier release")
	}
	const target = "s3://backups/re lease+ä"
	s.minio.use(t, s.minio.url())
	if out, err := exec.Command(program, s.large.now(target)...).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	s.large.restores(t, target)
	s.large.roundTrip(t, target)
	if found := spans(t, target); len(found) == 0 || strings.Count(mainstay(t, listing(target, "-o", "jsonl")...), "\n") != 2 {
		t.Errorf("the backup was not continued: %v", found)
	}
}
