// Package quota tests `mainstay du`, `mainstay quota` and the limits that members enforce.
package quota

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"mainstay.dev/tests/interop/starter"
	"mainstay.dev/tests/interop/suite/harness"
)

// tool runs our binary with flags that name a server and a user.
type tool struct {
	t     *testing.T
	flags []string
}

func toolAt(t *testing.T, s *harness.Server, flags ...string) tool {
	return tool{t, append([]string{"--endpoints", s.Addr, "--timeout", "30s"}, flags...)}
}

// run checks the exit code, and returns standard output and standard error.
func (c tool) run(code int, args ...string) (string, string) {
	c.t.Helper()
	all := append(append([]string{}, args...), c.flags...)
	cmd := exec.CommandContext(harness.Context(c.t, 2*time.Minute), harness.MustTarget(c.t).Path, all...)
	cmd.Env = slices.DeleteFunc(os.Environ(), func(entry string) bool { return strings.HasPrefix(entry, "ETCDCTL_") })
	var stdout, stderr bytes.Buffer
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	var exit *exec.ExitError
	if err := cmd.Run(); err != nil && !errors.As(err, &exit) {
		c.t.Fatal(err)
	}
	if got := cmd.ProcessState.ExitCode(); got != code {
		c.t.Fatalf("%q: exit %d, not %d\n%s%s", args, got, code, &stdout, &stderr)
	}
	return stdout.String(), stderr.String()
}

// expect runs a command whose words are separated by spaces. Its output must contain all parts.
func (c tool) expect(code int, command string, parts ...string) string {
	c.t.Helper()
	stdout, stderr := c.run(code, strings.Fields(command)...)
	contains(c.t, stdout+stderr, parts...)
	return stdout + stderr
}

// etcdctl runs commands of `mainstay etcdctl`.
func (c tool) etcdctl(commands ...string) {
	c.t.Helper()
	for _, command := range commands {
		tool{c.t, append([]string{"--command-timeout", "30s"}, without(c.flags, "--timeout")...)}.expect(0, "etcdctl "+command)
	}
}

// without removes a flag and its value.
func without(flags []string, name string) (rest []string) {
	for i := 0; i < len(flags); i += 2 {
		if flags[i] != name {
			rest = append(rest, flags[i], flags[i+1])
		}
	}
	return rest
}

// addTenants enables authentication. Each user has the password "secret", and the prefix /NAME/.
func (c tool) addTenants(names ...string) {
	c.t.Helper()
	c.etcdctl("user add root:secret", "user grant-role root root")
	for _, name := range names {
		c.etcdctl("user add "+name+":secret", "role add "+name, "user grant-role "+name+" "+name,
			"role grant-permission "+name+" readwrite --prefix=true /"+name+"/")
	}
	c.etcdctl("auth enable")
}

// metricsForRoot returns the metrics page with all names.
func metricsForRoot(t *testing.T, s *harness.Server) string {
	t.Helper()
	login, err := s.Client(t).Auth.Authenticate(t.Context(), &pb.AuthenticateRequest{Name: "root", Password: "secret"})
	must(t, err)
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+s.Addr+"/metrics", nil)
	must(t, err)
	request.Header.Set("Authorization", login.Token)
	response, err := http.DefaultClient.Do(request)
	must(t, err)
	defer response.Body.Close()
	page, err := io.ReadAll(response.Body)
	must(t, err)
	return string(page)
}

// share is a row of `du`.
type share struct {
	Name    string
	Keys    int
	Live    int `json:"live_bytes"`
	History int `json:"history_bytes"`
}

func (c tool) du(args ...string) (rows []share) {
	c.t.Helper()
	stdout, _ := c.run(0, append([]string{"du", "-o", "json"}, args...)...)
	must(c.t, json.Unmarshal([]byte(stdout), &rows))
	return rows
}

func put(t *testing.T, c *harness.Client, key string, size int) error {
	_, err := c.KV.Put(t.Context(), &pb.PutRequest{Key: []byte(key), Value: make([]byte, size)})
	return err
}

func contains(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("%q is not in:\n%s", part, text)
		}
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// eventually retries until try succeeds.
func eventually(t *testing.T, what string, try func() error) {
	t.Helper()
	starter.Eventually(t, 5*time.Minute, what, try)
}

// dial returns a client that is logged in as a user of [tool.addTenants].
func dial(t *testing.T, s *harness.Server, user string) *harness.Client {
	t.Helper()
	login, err := s.Client(t).Auth.Authenticate(t.Context(), &pb.AuthenticateRequest{Name: user, Password: "secret"})
	must(t, err)
	streams := func(ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string, open grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
		return open(harness.WithToken(ctx, login.Token), desc, conn, method, opts...)
	}
	c, err := harness.Dial(s.Addr, harness.Login{User: user, Password: "secret"}.Dial(), grpc.WithStreamInterceptor(streams))
	must(t, err)
	t.Cleanup(func() { _ = c.Close() })
	return c
}
