package backup

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"net/url"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

const account = "tests"

var accountKey = base64.StdEncoding.EncodeToString([]byte(secret))

// sas returns a token for the account with these permissions.
func sas(permissions string) string {
	const version = "2019-02-02"
	expiry := time.Now().Add(time.Hour).UTC().Format(time.RFC3339)
	text := strings.Join([]string{account, permissions, "b", "sco", "", expiry, "", "", version, ""}, "\n")
	signature := base64.StdEncoding.EncodeToString(mac([]byte(secret), text))
	return url.Values{"sv": {version}, "ss": {"b"}, "srt": {"sco"}, "sp": {permissions}, "se": {expiry}, "sig": {signature}}.Encode()
}

// entraToken returns a token of an identity. Azurite checks its claims, and not its signature.
func entraToken() string {
	now, encode := time.Now().Unix(), base64.RawURLEncoding.EncodeToString
	claims := fmt.Appendf(nil, `{"aud":"https://storage.azure.com","iss":"https://sts.windows.net/t/","iat":%d,"nbf":%[1]d,"exp":%d}`, now-60, now+3600)
	return encode([]byte(`{"alg":"RS256","typ":"JWT"}`)) + "." + encode(claims) + ".c2ln"
}

// azure uses Azurite, Microsoft's emulator, with every kind of credentials.
func (s stores) azure(t *testing.T) {
	server, certificates := certified(t)
	server.address = launch(t, "listens on ", []string{"AZURITE_ACCOUNTS=" + account + ":" + accountKey},
		"node", installed(t, "node/node_modules/azurite/dist/src/blob/main.js"), "--disableTelemetry", "--silent", "--inMemoryPersistence",
		"--blobHost", "127.0.0.1", "--blobPort", "0", "--oauth", "basic", "--cert", server.certificate, "--key", filepath.Join(certificates, "private.key"))
	create, _ := http.NewRequest(http.MethodPut, server.url()+"/"+account+"/backups?restype=container&"+sas("rwdlc"), nil)
	if got := server.pass(create, nil); got.status != http.StatusCreated {
		t.Fatalf("no container: %d %s", got.status, got.body)
	}
	const target = "az://backups/a b/ä+%20"
	use := func(more variables) {
		isolate(t)
		variables{"AZURE_STORAGE_ACCOUNT": account, "AZURE_STORAGE_SERVICE_ENDPOINT": server.url() + "/" + account, "SSL_CERT_FILE": server.certificate}.set(t)
		more.set(t)
	}

	// The response to the completion of the upload is lost.
	var completions atomic.Int32
	lossy := mock(t, func(r *http.Request, body []byte) *answer {
		if got := server.pass(r, body); !isCompletion(r) || completions.Add(1) > 1 {
			return got
		}
		return nil
	})
	use(variables{"AZURE_STORAGE_CONNECTION_STRING": fmt.Sprintf("AccountName=%s;AccountKey=%s;BlobEndpoint=%s/%[1]s;\n", account, accountKey, lossy)})
	s.large.roundTrip(t, target+"/large")
	if completions.Load() != 2 {
		t.Errorf("%d completions", completions.Load())
	}

	use(variables{"AZURE_STORAGE_KEY": accountKey})
	s.prunes(t, target)
	denied(t, listing("az://nosuch"), "there is no such container; create it first")
	t.Setenv("AZURE_STORAGE_KEY", "d3Jvbmc=")
	denied(t, listing(target), "Authorization")

	use(variables{"AZURE_STORAGE_SAS_TOKEN": "?" + sas("rwl")})
	if said := denied(t, s.tooMany(t, target+"/sas"), "permission d", "AuthorizationPermissionMismatch"); strings.Contains(said, "sig=") {
		t.Errorf("the token is shown: %s", said)
	}

	identity := mock(t, func(r *http.Request, body []byte) *answer {
		form, _ := url.ParseQuery(string(body))
		isInstance := r.URL.Path == "/token" && r.Header.Get("Metadata") == "true" && r.URL.Query().Get("client_id") == "app"
		isKnown := form.Get("client_secret") == "known" || form.Get("client_assertion") == "known"
		if isInstance || (r.URL.Path == "/tenant/oauth2/v2.0/token" && form.Get("client_id") == "app" && isKnown) {
			return says(`{"access_token":%q,"expires_in":3600,"expires_on":"%d"}`, entraToken(), time.Now().Unix()+3600)
		}
		return &answer{status: http.StatusUnauthorized, body: []byte(`{"error":"invalid_client"}`)}
	})
	application := variables{"AZURE_CLIENT_ID": "app", "AZURE_TENANT_ID": "tenant", "AZURE_AUTHORITY_HOST": identity + "/"}
	use(application)
	denied(t, listing(target), instanceFlag)
	t.Setenv("AZURE_FEDERATED_TOKEN_FILE", saved(t, "known"))
	mainstay(t, s.small.now(target)...)
	t.Setenv("AZURE_CLIENT_SECRET", "known")
	mainstay(t, listing(target)...)
	t.Setenv("AZURE_CLIENT_SECRET", "other")
	denied(t, listing(target, instanceFlag), "client secret", "invalid_client")
	use(application)
	metadataAt(t, identity)
	mainstay(t, listing(target, instanceFlag)...)
}
