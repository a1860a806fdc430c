package backup

import (
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"mainstay.dev/tests/interop/suite/harness"
)

// TestDialects takes a backup to a server that refuses conditions as Alibaba's OSS does, and that
// denies reads of missing objects as Ceph does.
func TestDialects(t *testing.T) {
	b := startBucket(t, false)
	t.Setenv("AWS_ENDPOINT_URL", serve(t, func(w http.ResponseWriter, r *http.Request) {
		refuse := func(status int, code string) {
			w.WriteHeader(status)
			_, _ = fmt.Fprintf(w, "<Error><Code>%s</Code><Message>no</Message></Error>", code)
		}
		if r.Header.Get("If-None-Match") != "" {
			refuse(http.StatusBadRequest, "NotImplemented")
			return
		}
		got := httptest.NewRecorder()
		b.ServeHTTP(got, r)
		if r.Method == http.MethodGet && got.Code == http.StatusNotFound {
			refuse(http.StatusForbidden, "AccessDenied")
			return
		}
		maps.Copy(w.Header(), got.Header())
		w.WriteHeader(got.Code)
		_, _ = w.Write(got.Body.Bytes())
	}))
	member := harness.Start(t, harness.MustTarget(t), harness.Options{})
	mainstay(t, "backup", "now", "--to", "s3://backups/one", "--endpoints", member.Addr)
	mainstay(t, "backup", "verify", "--from", "s3://backups/one")
}

// BenchmarkRequests counts the requests of a writer to its bucket, with one put a second for BACKUP_SECONDS.
func BenchmarkRequests(b *testing.B) {
	const target = "s3://backups/one"
	bucket, member := startBucket(b, false), harness.Start(b, harness.MustTarget(b), harness.Options{})
	requests := func() int {
		bucket.lock.Lock()
		defer bucket.lock.Unlock()
		return bucket.requests
	}
	start(b, member.Addr, target)
	reached(b, target, 1)
	before, begun := requests(), time.Now()
	for time.Since(begun) < time.Duration(number("BACKUP_SECONDS", 10))*time.Second {
		mainstay(b, "put", "busy", "", "--endpoints", member.Addr)
		time.Sleep(time.Second)
	}
	b.ReportMetric(float64(requests()-before)/time.Since(begun).Hours(), "requests/h")
}
