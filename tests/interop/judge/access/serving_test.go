package access

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
)

// expect waits until a field of an object contains the value.
func (s *server) expect(path, field, value string) {
	s.send("expect", get(path).keep(field).until(value))
}

func (s *server) expectCodes(codes map[string]int) {
	for path, code := range codes {
		s.send("expect", get(path).until(fmt.Sprint(`"code":`, code)))
	}
}

func TestAServerThatStopsNotifiesLoadBalancers(t *testing.T) {
	// The address is only advertised, never dialed.
	flags := []string{"--shutdown-delay-duration=10m", "--advertise-address=192.0.2.1", "--endpoint-reconciler-type=lease", "--kubernetes-service-node-port=30443"}
	newBench(t).onBoth(t, flags, func(t *testing.T, s *server) {
		endpoints := core("default", "endpoints/kubernetes")
		s.expect(endpoints, "subsets", "192.0.2.1")
		s.expect(core("default", "services/kubernetes"), "spec.ports", "30443")
		s.expectCodes(map[string]int{"/readyz/shutdown": 200, "/livez/shutdown": 404})
		if err := s.Terminate(); err != nil {
			t.Fatal(err)
		}
		s.expectCodes(map[string]int{"/readyz": 500, "/readyz?exclude=shutdown": 200, "/livez": 200})
		// The last kube-apiserver leaves its address in the endpoints.
		if !s.isReal {
			s.expect(endpoints, "subsets", "{}")
		}
	})
}

func TestClientsAreAskedToReconnect(t *testing.T) {
	b := newBench(t)
	for chance, reconnects := range map[string]bool{"0": false, "0.02": true} {
		b.onBoth(t, []string{"--goaway-chance=" + chance}, func(t *testing.T, s *server) {
			var dials atomic.Int32
			dial := func(_ context.Context, network, address string) (net.Conn, error) {
				dials.Add(1)
				return net.Dial(network, address)
			}
			client := http.Client{Timeout: waitTimeout, Transport: &http.Transport{
				DialContext: dial, ForceAttemptHTTP2: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true},
			}}
			// The probability that none of these requests gets a GOAWAY is 1 in 600 million.
			for range 1000 {
				request, _ := http.NewRequest("GET", s.URL+"/version", nil)
				request.Header.Set("Authorization", "Bearer "+tokenOf(""))
				response, err := client.Do(request)
				if err != nil {
					t.Fatal(err)
				}
				_, _ = io.Copy(io.Discard, response.Body)
				response.Body.Close()
			}
			if count := dials.Load(); (count > 1) != reconnects || count > 200 {
				t.Errorf("%d connections with the chance %s", count, chance)
			}
		})
	}
}

func TestFlagsForBrowsersPodsAndWatches(t *testing.T) {
	flags := []string{
		`--cors-allowed-origins=//a\.test(:|$)`, "--strict-transport-security-directives=max-age=60,preload", "--min-request-timeout=1",
		"--default-not-ready-toleration-seconds=17", "--default-unreachable-toleration-seconds=23",
	}
	newBench(t).onBoth(t, flags, func(t *testing.T, s *server) {
		for origin, isAllowed := range map[string]bool{"https://a.test": true, "http://a.test:1": true, "https://a.test.b.test": false} {
			for _, method := range []string{"OPTIONS", "GET"} {
				response := s.roundTrip(method, "/api/v1/secrets", http.Header{"Origin": {origin}})
				if (response.Header.Get("Access-Control-Allow-Origin") == origin) != isAllowed || (response.StatusCode < 400) != (isAllowed && method == "OPTIONS") ||
					response.Header.Get("Strict-Transport-Security") != "max-age=60; preload" {
					t.Errorf("%s from %s: %s, %v", method, origin, response.Status, response.Header)
				}
			}
		}
		watch := s.roundTrip("GET", "/api/v1/pods?watch=1", http.Header{"Authorization": {"Bearer " + tokenOf("")}})
		if _, err := io.ReadAll(watch.Body); err != nil || watch.StatusCode != http.StatusOK {
			t.Errorf("the watch does not end by itself: %s, %v", watch.Status, err)
		}
		s.createPod()
		s.expect(core("n", "pods/p"), "spec.tolerations.tolerationSeconds", "[17,23]")
	})
}

func (s *server) createPod() {
	pod := named("p", object{"spec": merged(podSpec(), object{"serviceAccountName": "default"})})
	for _, next := range append(namespace("n", nil), post(core("n", "pods"), pod).until("201")) {
		s.send("setup", next)
	}
}

func TestOnlyTheUsualTokenOfAPodIsExtended(t *testing.T) {
	b := newBench(t)
	for flag, usual := range map[string]int{"true": 365 * 24 * 3600, "false": 3607} {
		b.onBoth(t, []string{"--service-account-extend-token-expiration=" + flag}, func(t *testing.T, s *server) {
			s.createPod()
			lifetime := func(change object) int {
				spec := merged(object{"expirationSeconds": 3607, "boundObjectRef": object{"apiVersion": "v1", "kind": "Pod", "name": "p"}}, change)
				issued := s.send("token", post(core("n", "serviceaccounts/default/token"), object{"spec": spec}).until("201"))
				payload, _ := base64.RawURLEncoding.DecodeString(strings.Split(at(issued.response, "status.token").(string), ".")[1])
				var claims struct{ Exp, Iat int }
				_ = json.Unmarshal(payload, &claims)
				return claims.Exp - claims.Iat
			}
			found := [4]int{lifetime(nil), lifetime(object{"expirationSeconds": 3608}), lifetime(object{"boundObjectRef": nil}), lifetime(object{"audiences": list{"other"}})}
			if found != [4]int{usual, 3608, 3607, 3607} {
				t.Errorf("with %s: %v", flag, found)
			}
		})
	}
}

func TestLocalAPIServicesFollowCRDs(t *testing.T) {
	const services, definitions = "/apis/apiregistration.k8s.io/v1/apiservices/", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
	version := object{"name": "v1", "served": true, "storage": true, "schema": object{"openAPIV3Schema": object{"type": "object"}}}
	spec := object{"group": "a.test", "scope": "Cluster", "names": object{"plural": "things", "kind": "Thing"}, "versions": list{version}}
	newBench(t).onBoth(t, nil, func(t *testing.T, s *server) {
		s.send("setup", post(services, named("v1.b.test", object{"spec": object{"group": "b.test", "version": "v1", "groupPriorityMinimum": 1, "versionPriority": 1}})))
		s.send("setup", post(definitions, named("things.a.test", object{"spec": spec})))
		for name, priority := range map[string]string{"v1.": "18000", "v2.autoscaling": "17500", "v1.a.test": "1000"} {
			s.expect(services+name, "spec.groupPriorityMinimum", priority)
			s.expect(services+name, "status.conditions.status", "True")
		}
		s.send("teardown", remove(definitions+"/things.a.test"))
		s.expectCodes(map[string]int{services + "v1.a.test": 404})
		s.expectCodes(map[string]int{services + "v1.b.test": 200, services + "v1.apps": 200})
	})
}

func TestTheLimitOfStreamsIsAnnounced(t *testing.T) {
	newBench(t).onBoth(t, []string{"--http2-max-streams-per-connection=77"}, func(t *testing.T, s *server) {
		connection, err := tls.Dial("tcp", strings.TrimPrefix(s.URL, "https://"), &tls.Config{InsecureSkipVerify: true, NextProtos: []string{"h2"}})
		if err != nil {
			t.Fatal(err)
		}
		defer connection.Close()
		_ = connection.SetDeadline(time.Now().Add(waitTimeout))
		// The preface, and an empty SETTINGS frame.
		fmt.Fprint(connection, "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\x00\x00\x00\x04\x00\x00\x00\x00\x00")
		settings := make([]byte, 1024)
		// SETTINGS_MAX_CONCURRENT_STREAMS has the identifier 3.
		if n, err := connection.Read(settings); !bytes.Contains(settings[:n], []byte{0, 3, 0, 0, 0, 77}) {
			t.Errorf("%x, %v", settings[:n], err)
		}
	})
}

func TestAPortIsSharedOnlyIfThatIsPermitted(t *testing.T) {
	const reusePort = 15
	config := net.ListenConfig{Control: func(_, _ string, socket syscall.RawConn) error {
		return socket.Control(func(fd uintptr) { _ = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, reusePort, 1) })
	}}
	b := newBench(t)
	for _, isPermitted := range []bool{true, false} {
		b.onBoth(t, []string{fmt.Sprint("--permit-port-sharing=", isPermitted)}, func(t *testing.T, s *server) {
			listener, err := config.Listen(t.Context(), "tcp", strings.TrimPrefix(s.URL, "https://"))
			if err == nil {
				listener.Close()
			}
			if (err == nil) != isPermitted {
				t.Errorf("with %v: %v", isPermitted, err)
			}
		})
	}
}

func TestAServerWithoutAReconcilerPublishesNoAddress(t *testing.T) {
	b := newBench(t)
	// The addresses are only advertised, never dialed.
	b.onBoth(t, []string{"--advertise-address=192.0.2.1", "--endpoint-reconciler-type=none"}, func(t *testing.T, s *server) {
		_, err := b.start(t, s.isReal, tokenFile(), nil, "--etcd-prefix="+s.prefix, "--advertise-address=192.0.2.2", "--endpoint-reconciler-type=lease")
		if err != nil {
			t.Fatal(err)
		}
		s.expect(core("default", "endpoints/kubernetes"), "subsets.addresses.ip", `[[\"192.0.2.2\"]]`)
	})
}
