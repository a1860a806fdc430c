package backup

import (
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"mainstay.dev/tests/interop/suite/harness"
)

const instanceFlag = "--instance-credentials"

// keys reads access keys from environment variables with stray whitespace, and from a file that changes.
func (s stores) keys(t *testing.T) {
	const target = "s3://backups/keys"
	s.minio.use(t, s.minio.url())
	variables{"AWS_ACCESS_KEY_ID": key + "\n", "AWS_SECRET_ACCESS_KEY": secret + "\r\n", "AWS_REGION": " us-east-1\n"}.set(t)
	mainstay(t, s.small.now(target)...)
	t.Setenv("AWS_SECRET_ACCESS_KEY", "two\nlines")
	denied(t, listing(target), "AWS_SECRET_ACCESS_KEY contains a line break")

	var last atomic.Value
	endpoint := mock(t, func(r *http.Request, body []byte) *answer {
		got := s.minio.pass(r, body)
		last.Store(fmt.Sprint(got.status < 300, r.Header.Get("Authorization")))
		return got
	})
	saw := func(accepted bool, id string) func() bool {
		return func() bool {
			text, _ := last.Load().(string)
			return strings.HasPrefix(text, fmt.Sprint(accepted)) && strings.Contains(text, "="+id+"/")
		}
	}
	isolate(t)
	file := func(id string) string {
		return saved(t, fmt.Sprintf("\ufeff[mine]\r\nendpoint_url = %s\r\naws_access_key_id = %s\r\naws_secret_access_key = %s \r\n", endpoint, id, secret))
	}
	path := file("revoked")
	variables{"AWS_SHARED_CREDENTIALS_FILE": path, "AWS_PROFILE": "mine"}.set(t)
	run := start(t, s.small.address, target+"/renewed")
	eventually(t, "the old key is refused", saw(false, "revoked"))
	must(t, os.Rename(file(key), path))
	reached(t, target+"/renewed", 1)
	run.end(syscall.SIGTERM)
}

// roles gets real temporary MinIO credentials from mocks of AWS's services.
func (s stores) roles(t *testing.T) {
	const target = "s3://backups/roles"
	role := s.minio.keyFor(t, documented...)
	var asked, lifetime atomic.Int64
	expiration := func() string {
		asked.Add(1)
		return time.Now().Add(time.Duration(lifetime.Load())).UTC().Format(time.RFC3339)
	}
	document := func() *answer {
		return says(`{"AccessKeyId":%q,"SecretAccessKey":%q,"Token":%q,"Expiration":%q}`, role.ID, role.Secret, role.Token, expiration())
	}
	withoutKey := func(t *testing.T) {
		s.minio.use(t, s.minio.url())
		temporary{}.set(t)
		asked.Store(0)
		lifetime.Store(int64(time.Hour))
	}
	askedOnce := func(t *testing.T) {
		t.Helper()
		if n := asked.Swap(0); n != 1 {
			t.Errorf("one command has asked for %d keys", n)
		}
	}

	t.Run("web identity", func(t *testing.T) {
		withoutKey(t)
		sts := mock(t, func(r *http.Request, body []byte) *answer {
			form, _ := url.ParseQuery(string(body))
			if form.Get("Action") != "AssumeRoleWithWebIdentity" || form.Get("RoleArn") != "arn:aws:iam::1:role/b" || form.Get("WebIdentityToken") != "identity" {
				got := refuses(http.StatusBadRequest, "InvalidIdentityToken", "not trusted")
				got.body = fmt.Appendf(nil, "<ErrorResponse>%s</ErrorResponse>", got.body)
				return got
			}
			return says("<AssumeRoleWithWebIdentityResponse><AssumeRoleWithWebIdentityResult><Credentials><AccessKeyId>%s</AccessKeyId>"+
				"<SecretAccessKey>%s</SecretAccessKey><SessionToken>%s</SessionToken><Expiration>%s</Expiration></Credentials>"+
				"</AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>", role.ID, role.Secret, role.Token, expiration())
		})
		variables{"AWS_ENDPOINT_URL_STS": sts, "AWS_ROLE_ARN": "arn:aws:iam::1:role/b", "AWS_WEB_IDENTITY_TOKEN_FILE": saved(t, "identity\n")}.set(t)
		mainstay(t, s.small.now(target)...)
		askedOnce(t)
		lifetime.Store(0)
		mainstay(t, listing(target)...)
		if asked.Load() < 2 {
			t.Error("a key that has expired was not renewed")
		}
		// If assuming a role fails, there is no fallback to the instance's role.
		t.Setenv("AWS_WEB_IDENTITY_TOKEN_FILE", saved(t, "other-identity"))
		if said := denied(t, listing(target, instanceFlag), "web identity: InvalidIdentityToken: not trusted"); strings.Contains(said, "other-identity") {
			t.Errorf("the token is shown: %s", said)
		}
	})

	t.Run("container", func(t *testing.T) {
		withoutKey(t)
		t.Setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", mock(t, func(r *http.Request, _ []byte) *answer {
			if r.URL.Path != "/v1/credentials" || r.Header.Get("Authorization") != "pod" {
				return &answer{status: http.StatusUnauthorized}
			}
			return document()
		})+"/v1/credentials")
		denied(t, listing(target), "container's agent", "401")
		t.Setenv("AWS_CONTAINER_AUTHORIZATION_TOKEN", "pod")
		mainstay(t, listing(target)...)
		askedOnce(t)
		variables{"AWS_CONTAINER_AUTHORIZATION_TOKEN": "old", "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE": saved(t, "pod\n")}.set(t)
		mainstay(t, listing(target)...)
		askedOnce(t)
	})

	t.Run("instance", func(t *testing.T) {
		withoutKey(t)
		denied(t, listing(target), instanceFlag)
		const roles = "/latest/meta-data/iam/security-credentials/"
		metadataAt(t, mock(t, func(r *http.Request, _ []byte) *answer {
			switch {
			case r.Method == http.MethodPut && r.URL.Path == "/latest/api/token" && r.Header.Get("X-aws-ec2-metadata-token-ttl-seconds") != "":
				return says("session==")
			case r.Header.Get("X-aws-ec2-metadata-token") != "session==":
				return &answer{status: http.StatusUnauthorized}
			case r.URL.Path == roles:
				return says("backups\n")
			case r.URL.Path == roles+"backups":
				return document()
			}
			return &answer{status: http.StatusNotFound}
		}))
		restore(t, "--from", target, instanceFlag, "--data-dir", filepath.Join(t.TempDir(), "d"))
		askedOnce(t)

		member := harness.Start(t, harness.MustTarget(t), harness.Options{Args: []string{"--backup-to", target + "/member", "--backup-instance-credentials"}})
		role.set(t)
		reached(t, target+"/member", 1)
		member.Kill()

		temporary{}.set(t)
		metadataAt(t, mock(t, func(*http.Request, []byte) *answer { return says("<html>\nWelcome\n</html>") }))
		denied(t, listing(target, instanceFlag), "not from EC2")
	})
}
