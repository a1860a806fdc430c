// Package past tests `mainstay apiserver --from` and `mainstay undo` with the programs of Kubernetes that
// ../install provides. It needs no node, and no root.
package past

import (
	"bytes"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"mainstay.dev/tests/interop/starter"
)

// timeout is the limit for each wait. The machine may be very busy.
const timeout = 4 * time.Minute

const token = "a-token-for-tests"

const encryption = `apiVersion: apiserver.config.k8s.io/v1
kind: EncryptionConfiguration
resources:
- resources: [secrets]
  providers:
  - aescbc: {keys: [{name: first, secret: MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY=}]}
`

// object is a decoded object of Kubernetes.
type object = map[string]any

// at returns the value at a path such as "metadata.name"; nil if there is none.
func at(value any, path string) any {
	for name := range strings.SplitSeq(path, ".") {
		fields, _ := value.(object)
		value = fields[name]
	}
	return value
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// number returns the value of an environment variable, or the usual value.
func number(name string, usual int) int {
	if text := os.Getenv(name); text != "" {
		return must(strconv.Atoi(text))
	}
	return usual
}

// cluster is a member with a backup, and what runs on it. All files are in dir, which is also the working directory.
type cluster struct {
	t          *testing.T
	dir        string
	store, api string
	client     *http.Client
}

// startStore starts a member.
func startStore(t *testing.T, flags ...string) *cluster {
	member := starter.NewMember(t, "default", "store")
	c := &cluster{t: t, dir: t.TempDir(), store: member.URL()}
	// The test has started the server itself, a moment ago.
	c.client = &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}
	c.write("tmp/.keep", "")
	c.must("mainstay", "backup", "new-key", "backup.key")
	c.start("mainstay", append([]string{"server", "--log-level=warn"}, member.FlagsAlone(flags...)...)...)
	c.eventually("the member", func() error { return c.run("mainstay", "health").err })
	return c
}

// backUp keeps an encrypted backup in "backup".
func (c *cluster) backUp() {
	c.start("mainstay", "backup", "run", "--to=backup", "--compress", "--encrypt-to=backup.key")
	c.caughtUp()
}

// caughtUp waits until the backup has all changes so far.
func (c *cluster) caughtUp() {
	revision := must(strconv.ParseFloat(strings.TrimSpace(c.must("mainstay", "put", "mark", "", "-o", "name")), 64))
	c.eventually("the backup", func() error {
		var spans []object
		shown := c.run("mainstay", "backup", "show", "--from=backup", "-o", "json")
		if json.Unmarshal([]byte(shown.stdout), &spans) != nil || len(spans) == 0 || spans[len(spans)-1]["last"].(float64) < revision {
			return fmt.Errorf("revision %v is missing: %v", revision, shown)
		}
		return nil
	})
}

// startAPI starts an API server, "kube-apiserver" or "mainstay", and writes "config" for it.
func (c *cluster) startAPI(program string, more ...string) *starter.Process {
	return c.startAPIWith(program, encryption, more...)
}

// startAPIWith starts an API server with this encryption file.
func (c *cluster) startAPIWith(program, encryption string, more ...string) *starter.Process {
	key := must(rsa.GenerateKey(rand.Reader, 2048))
	c.write("accounts.key", string(pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)})))
	c.write("tokens.csv", token+",admin,admin,system:masters\n")
	c.write("encryption.yaml", encryption)
	address := starter.KeepAddress(c.t)
	c.api = "https://" + address
	c.write("config", fmt.Sprintf(`{"apiVersion": "v1", "kind": "Config", "current-context": "c",
		"clusters": [{"name": "c", "cluster": {"server": %q, "insecure-skip-tls-verify": true}}],
		"users": [{"name": "c", "user": {"token": %q}}], "contexts": [{"name": "c", "context": {"cluster": "c", "user": "c"}}]}`, c.api, token))
	flags := []string{"--etcd-servers=" + c.store, "--cert-dir=keys", "--bind-address=127.0.0.1", "--advertise-address=127.0.0.1",
		"--secure-port=" + strings.TrimPrefix(address, "127.0.0.1:"), "--endpoint-reconciler-type=none", "--token-auth-file=tokens.csv",
		"--authorization-mode=RBAC", "--service-account-issuer=https://kubernetes.default.svc", "--service-account-key-file=accounts.key",
		"--service-account-signing-key-file=accounts.key", "--service-cluster-ip-range=10.0.0.0/22", "--encryption-provider-config=encryption.yaml"}
	if program == "mainstay" {
		flags = append([]string{"apiserver"}, flags...)
	}
	server := c.start(program, append(flags, more...)...)
	c.eventually(program, func() error { _, err := c.call("GET", "/readyz", ""); return err })
	return server
}

func (c *cluster) write(name, text string) {
	path := filepath.Join(c.dir, name)
	must(0, os.MkdirAll(filepath.Dir(path), 0o700))
	must(0, os.WriteFile(path, []byte(text), 0o600))
}

// installed returns the path of a program of Kubernetes.
func installed(t *testing.T, program string) string {
	path := must(filepath.Abs("../packages/conda/bin/" + program))
	if _, err := os.Stat(path); err != nil {
		t.Fatalf("%v: tests/interop/README.md says what to install", err)
	}
	return path
}

// command prepares a program. It gets none of the test's environment variables, which may name proxies or other clusters.
func (c *cluster) command(program string, args ...string) *exec.Cmd {
	path := os.Getenv("MAINSTAY_BIN")
	if program != "mainstay" {
		path = installed(c.t, program)
	} else if !filepath.IsAbs(path) {
		c.t.Fatalf("MAINSTAY_BIN must be the absolute path of the binary under test, and is %q", path)
	}
	cmd := exec.Command(path, args...)
	cmd.Dir = c.dir
	cmd.Env = []string{"HOME=" + c.dir, "TMPDIR=" + c.dir + "/tmp", "KUBECONFIG=config", "MAINSTAY_ENDPOINTS=" + c.store, "PATH=/usr/bin:/bin"}
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return cmd
}

// result is what a program has left behind.
type result struct {
	stdout, stderr string
	err            error
	state          *os.ProcessState
}

func (c *cluster) run(program string, args ...string) result {
	var stdout, stderr bytes.Buffer
	cmd := c.command(program, args...)
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	err := cmd.Run()
	return result{stdout.String(), stderr.String(), err, cmd.ProcessState}
}

// must runs a program that must succeed, and returns its standard output.
func (c *cluster) must(program string, args ...string) string {
	c.t.Helper()
	done := c.run(program, args...)
	if done.err != nil {
		c.t.Fatalf("%s %v: %v\n%s%s", program, args, done.err, done.stdout, done.stderr)
	}
	return done.stdout
}

// fails runs a program that must fail with this text in its output.
func (c *cluster) fails(text, program string, args ...string) {
	c.t.Helper()
	if done := c.run(program, args...); done.err == nil || !strings.Contains(done.stdout+done.stderr, text) {
		c.t.Errorf("%s %v does not fail with %q: %v\n%s%s", program, args, text, done.err, done.stdout, done.stderr)
	}
}

func (c *cluster) start(program string, args ...string) *starter.Process {
	return starter.Run(c.t, c.command(program, args...))
}

// past starts a server for an earlier moment, and writes "past" for it.
func (c *cluster) past(flags ...string) *starter.Process {
	c.t.Helper()
	p := c.start("mainstay", append([]string{"apiserver", "--write-kubeconfig=past"}, flags...)...)
	if _, err := p.AwaitLog(c.t.Context(), timeout, `read-only at https://127\.0\.0\.1:`); err != nil {
		c.t.Fatalf("%v: %v", flags, err)
	}
	return p
}

func (c *cluster) eventually(what string, check func() error) {
	c.t.Helper()
	starter.Eventually(c.t, timeout, what, check)
}

func (c *cluster) request(method, path, body string) (*http.Response, error) {
	request := must(http.NewRequest(method, c.api+path, strings.NewReader(body)))
	request.Header.Set("Authorization", "Bearer "+token)
	request.Header.Set("Content-Type", "application/json")
	if method == "PATCH" {
		request.Header.Set("Content-Type", "application/merge-patch+json")
	}
	return c.client.Do(request)
}

// call sends a request to the API server. The answer is nil if it is not JSON.
func (c *cluster) call(method, path, body string) (answer object, err error) {
	response, err := c.request(method, path, body)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode >= 300 {
		return nil, fmt.Errorf("%s %s: %s %v %s", method, path, response.Status, err, text)
	}
	_ = json.Unmarshal(text, &answer)
	return answer, nil
}

func (c *cluster) mustCall(method, path, body string) object {
	c.t.Helper()
	answer, err := c.call(method, path, body)
	if err != nil {
		c.t.Fatal(err)
	}
	return answer
}

// define creates the resource "tabs" in a group, and waits until it is served.
func (c *cluster) define(group string) {
	c.mustCall("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", `{"metadata": {"name": "tabs.`+group+`"},
		"spec": {"group": "`+group+`", "scope": "Namespaced", "names": {"plural": "tabs", "kind": "Tab"}, "versions": [{"name": "v1",
		"served": true, "storage": true, "schema": {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}}}]}}`)
	c.eventually("the CRD", func() error { _, err := c.call("GET", "/apis/"+group+"/v1/tabs", ""); return err })
}

// firstDifference describes where two texts begin to differ; nil if they are equal.
func firstDifference(found, expected string) error {
	if found == expected {
		return nil
	}
	n := 0
	for n < min(len(found), len(expected)) && found[n] == expected[n] {
		n++
	}
	return fmt.Errorf("found\n%.900s\ninstead of\n%.900s", found[max(0, n-500):], expected[max(0, n-500):])
}
