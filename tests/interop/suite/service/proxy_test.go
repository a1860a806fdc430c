package service

import (
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"strings"
	"testing"

	"mainstay.dev/tests/interop/suite/harness"
)

// etcdctl reaches a member through HTTPS_PROXY. Loopback is exempt.
func TestEtcdctlThroughProxy(t *testing.T) {
	t.Parallel()
	bin := mainstay(t)
	s := harness.Start(t, bin, harness.Options{})
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodConnect || r.Host != "store.test:2379" || r.Header.Get("Proxy-Authorization") != "Basic YTpiQA==" {
			w.WriteHeader(http.StatusForbidden)
			return
		}
		member, err := net.Dial("tcp", s.Addr)
		if err != nil {
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		defer func() { _ = member.Close() }()
		client, _, err := http.NewResponseController(w).Hijack()
		if err != nil {
			return
		}
		defer func() { _ = client.Close() }()
		_, _ = io.WriteString(client, "HTTP/1.1 200 OK\r\n\r\n")
		go func() { _, _ = io.Copy(client, member) }()
		_, _ = io.Copy(member, client)
	}))
	defer proxy.Close()
	address := proxy.Listener.Addr().String()
	for _, one := range []struct{ variable, endpoint, timeout, said string }{
		{"HTTPS_PROXY=http://a:b%40@" + address, "http://store.test:2379", "1m", "OK"},
		{"https_proxy=a:b%40@" + address, "store.test:2379", "1m", "OK"},
		{"HTTPS_PROXY=" + address, s.Addr, "1m", "OK"},
		{"HTTPS_PROXY=" + address, "store.test:2379", "3s", "403 Forbidden"},
	} {
		command := exec.CommandContext(t.Context(), bin.Path, "etcdctl", "--endpoints", one.endpoint, "--command-timeout", one.timeout, "put", "a", "b")
		command.Env = []string{one.variable}
		if said, _ := command.CombinedOutput(); !strings.Contains(string(said), one.said) {
			t.Errorf("%v: %s", one, said)
		}
	}
}
