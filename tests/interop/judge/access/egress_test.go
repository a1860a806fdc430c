package access

// The ways out of the server: proxies, Konnectivity, kept connections.

import (
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"mainstay.dev/tests/interop/starter"
)

func egressConfig(protocol, socket string) map[string]object {
	connection := object{"proxyProtocol": protocol, "transport": object{"uds": object{"udsName": socket}}}
	return map[string]object{"egress-selector-config-file": {
		"apiVersion": "apiserver.k8s.io/v1beta1", "kind": "EgressSelectorConfiguration",
		"egressSelections": list{object{"name": "cluster", "connection": connection}},
	}}
}

// guard has a webhook refuse all secrets. `target` has its service or its URL.
func guard(target object) step {
	hook := webhook("guard", "deny")
	hook["clientConfig"] = merged(target, object{"caBundle": base64.StdEncoding.EncodeToString([]byte(authorityFiles()["users.crt"]))})
	hook["rules"] = list{object{"apiGroups": list{""}, "apiVersions": list{"v1"}, "operations": list{"CREATE"}, "resources": list{"secrets"}}}
	return post(admissionPath+"validatingwebhookconfigurations", named("guard", object{"webhooks": list{hook}})).until("201")
}

var guardedWrite = post(core("default", "secrets"), named("s")).dry()

// useCluster sets up a node, an aggregated server and a webhook, and returns a request that needs each.
func (s *server) useCluster() map[string]step {
	pod := named("p", object{"spec": merged(podSpec(), object{"nodeName": "n"})})
	setup := append(namespace("n", nil), loopbackNode("n"), post(core("n", "pods"), pod).until("201"))
	setup = append(setup, loopbackAPI("n", "n.example.com")...)
	for _, next := range append(setup, guard(object{"service": object{"namespace": "n", "name": "s", "port": "$PORT", "path": "/guard/deny"}})) {
		s.send("setup", next)
	}
	return map[string]step{
		"logs":       get(core("n", "pods/p/log")).keep("seen").until("/containerLogs/n/p/a"),
		"exec":       get(core("n", "pods/p/exec?stdout=1&command=a")).with("Connection", "Upgrade").with("Upgrade", "SPDY/3.1").until("/exec/n/p/a"),
		"webhook":    guardedWrite.until("not today"),
		"aggregated": get(grouped("n.example.com/v1", "n", "things")).keep("seen").until("/things"),
	}
}

func (s *server) expectAll(requests map[string]step) {
	for name, next := range requests {
		s.send(name, next)
	}
}

func (s *server) expectNone(requests map[string]step) {
	for name, next := range requests {
		if found := s.sendOnce(name, next).verdict; found.Code < 500 {
			s.t.Errorf("%s works without the proxy: %s", name, found)
		}
	}
}

// startProxy answers CONNECT with a tunnel to the hooks, whichever address is asked for, unless it is down.
func (b *bench) startProxy(t *testing.T, listener net.Listener, isDown *atomic.Bool) {
	proxy := &httptest.Server{Listener: listener, Config: &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodConnect || isDown.Load() {
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		far := must(net.Dial("tcp", b.hooks.Listener.Addr().String()))
		near, _, _ := w.(http.Hijacker).Hijack()
		defer near.Close()
		fmt.Fprint(near, "HTTP/1.1 200 OK\r\n\r\n")
		go func() { _, _ = io.Copy(far, near); far.Close() }()
		_, _ = io.Copy(near, far)
	})}}
	proxy.Start()
	t.Cleanup(proxy.Close)
}

func TestNothingBypassesTheEgressProxy(t *testing.T) {
	b, socket := newBench(t), filepath.Join(t.TempDir(), "s")
	var isDown atomic.Bool
	b.startProxy(t, must(net.Listen("unix", socket)), &isDown)
	s := must(b.start(t, false, tokenFile(), egressConfig("HTTPConnect", socket)))
	requests := s.useCluster()
	s.expectAll(requests)
	isDown.Store(true)
	b.hooks.CloseClientConnections()
	before := b.hooks.connections.Load()
	s.expectNone(requests)
	if direct := b.hooks.connections.Load() - before; direct > 0 {
		t.Errorf("%d connections were made without the proxy", direct)
	}
	isDown.Store(false)
	s.expectAll(requests)
}

func TestAWebhookIsCalledThroughHTTPSProxyOnOneConnection(t *testing.T) {
	b, listener := newBench(t), must(net.Listen("tcp", "127.0.0.1:0"))
	b.startProxy(t, listener, &atomic.Bool{})
	t.Setenv("HTTPS_PROXY", "http://"+listener.Addr().String())
	t.Setenv("NO_PROXY", "other.test")
	b.onBoth(t, nil, func(t *testing.T, s *server) {
		s.send("setup", guard(object{"url": "https://hooks.test/guard/deny"}))
		s.send("first", guardedWrite.until("not today"))
		before := b.hooks.connections.Load()
		for range 20 {
			s.send("later", guardedWrite.until("not today"))
		}
		if more := b.hooks.connections.Load() - before; more > 0 {
			t.Errorf("20 calls have opened %d more connections", more)
		}
	})
}

// isolatedHooks serves the hooks in a new network namespace that has only loopback, and returns the path of that namespace.
func isolatedHooks(t *testing.T) (hookServer, string) {
	var hooks hookServer
	var path string
	ready := make(chan error)
	go func() {
		// The thread ends with this goroutine, so no other code runs in its namespace.
		runtime.LockOSThread()
		err := syscall.Unshare(syscall.CLONE_NEWNET)
		if err == nil {
			err = exec.Command("ip", "link", "set", "lo", "up").Run()
		}
		if err == nil {
			hooks, path = startHooks(), fmt.Sprintf("/proc/%d/task/%d/ns/net", os.Getpid(), syscall.Gettid())
		}
		ready <- err
		<-t.Context().Done()
	}()
	if err := <-ready; err != nil {
		t.Fatal("a network namespace needs root: ", err)
	}
	t.Cleanup(hooks.Close)
	return hooks, path
}

// TestKonnectivity needs root, and in KONNECTIVITY the directory into which tests/interop/kube-apiserver/build has put
// the real server and agent.
func TestKonnectivity(t *testing.T) {
	programs := os.Getenv("KONNECTIVITY")
	if programs == "" {
		t.Skip("skipped: KONNECTIVITY is not set")
	}
	for protocol, mode := range map[string]string{"GRPC": "grpc", "HTTPConnect": "http-connect"} {
		t.Run(protocol, func(t *testing.T) {
			b, directory := newBench(t), t.TempDir()
			var network string
			b.hooks, network = isolatedHooks(t)
			if connection, err := net.Dial("tcp", b.hooks.Listener.Addr().String()); err == nil {
				connection.Close()
				t.Fatal("the node can be reached directly")
			}
			for name, content := range authorityFiles() {
				if err := os.WriteFile(filepath.Join(directory, name), []byte(content), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			// The ports are those of the namespace, where nothing else listens.
			run := func(program, flags string) *starter.Process {
				command := exec.Command("nsenter", append([]string{"--net=" + network, filepath.Join(programs, program)}, strings.Fields(flags)...)...)
				command.Dir = directory
				return starter.Run(t, command)
			}
			startServer := func() *starter.Process {
				return run("konnectivity-server", "--mode="+mode+" --uds-name=s --delete-existing-uds-file --server-port=0 "+
					"--cluster-ca-cert=users.crt --cluster-cert=server.crt --cluster-key=server.key")
			}
			proxy := startServer()
			run("konnectivity-agent", "--ca-cert=users.crt --agent-cert=user.crt --agent-key=user.key --sync-interval=200ms --health-server-port=8193 --admin-server-port=8194")
			s := must(b.start(t, false, tokenFile(), egressConfig(protocol, filepath.Join(directory, "s"))))
			requests := s.useCluster()
			s.expectAll(requests)
			s.expectStream()
			proxy.Kill()
			s.expectNone(requests)
			startServer()
			s.expectAll(requests)
		})
	}
}

// expectStream sends some megabytes through an upgraded connection to the kubelet, which returns them.
func (s *server) expectStream() {
	header := http.Header{"Authorization": {"Bearer " + tokenOf("")}, "Connection": {"Upgrade"}, "Upgrade": {"SPDY/3.1"}}
	response := s.roundTrip("POST", core("n", "pods/p/exec?stdin=1&command="+mirrorCommand), header)
	defer response.Body.Close()
	if response.StatusCode != http.StatusSwitchingProtocols {
		s.t.Fatal(response.Status)
	}
	sent := strings.Repeat("0123456789abcdef", 1<<18)
	go func() { _, _ = io.WriteString(response.Body.(io.Writer), sent) }()
	if received, err := io.ReadAll(io.LimitReader(response.Body, int64(len(sent)))); string(received) != sent {
		s.t.Errorf("%d of %d bytes came back: %v", len(received), len(sent), err)
	}
}
