package access

// Requests to kubelets and aggregated API servers. This process plays both roles on loopback, and
// echoes what it receives.

import (
	"io"
	"net/http"
	"slices"
	"strings"
)

// mirrorCommand makes the kubelet return all bytes of the upgraded connection.
const mirrorCommand = "cat"

func serveBackends(routes *http.ServeMux) {
	for _, path := range []string{"/containerLogs/", "/exec/", "/attach/", "/portForward/", "/apis/"} {
		routes.HandleFunc(path, echo)
	}
}

func echo(w http.ResponseWriter, r *http.Request) {
	if wrong, is := wrongAnswerIn(r.URL.Path); is {
		wrong.send(w, r)
		return
	}
	seen := object{"method": r.Method, "path": r.URL.Path, "query": r.URL.Query()}
	for name, values := range r.Header {
		if strings.HasPrefix(name, "X-Remote-") || strings.HasPrefix(name, "Impersonate-") || name == "Authorization" || name == "Upgrade" {
			seen[name] = values
		}
	}
	for _, own := range r.TLS.PeerCertificates {
		seen["certificate"] = own.Subject.CommonName
	}
	switch words := strings.Split(r.URL.Path, "/"); {
	case words[1] == "apis" && len(words) == 4:
		answer(w, object{"kind": "APIResourceList", "apiVersion": "v1", "groupVersion": words[2] + "/" + words[3], "resources": list{
			object{"name": "things", "singularName": "thing", "namespaced": true, "kind": "Thing", "verbs": list{"get"}},
		}})
	case strings.HasSuffix(r.URL.Path, "/moved"):
		http.Redirect(w, r, "/elsewhere", http.StatusFound)
	case r.URL.Query().Get("command") == mirrorCommand:
		connection, buffered, _ := w.(http.Hijacker).Hijack()
		defer connection.Close()
		_, _ = io.WriteString(connection, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: SPDY/3.1\r\n\r\n")
		_, _ = io.Copy(connection, buffered.Reader)
	case r.Header.Get("Upgrade") != "":
		w.WriteHeader(http.StatusTeapot)
		answer(w, object{"message": text(seen)})
	default:
		answer(w, object{"seen": seen})
	}
}

// loopbackNode creates a node whose kubelet is this process.
func loopbackNode(name string) step {
	status := object{"addresses": list{object{"type": "InternalIP", "address": "127.0.0.1"}}, "daemonEndpoints": object{"kubeletEndpoint": object{"Port": "$PORT"}}}
	return post("/api/v1/nodes", named(name, object{"status": status}))
}

// loopbackAPI registers this process as the aggregated server of a group.
func loopbackAPI(namespace, group string) []step {
	service := object{"namespace": namespace, "name": "s", "port": "$PORT"}
	api := object{"group": group, "version": "v1", "groupPriorityMinimum": 10, "versionPriority": 1, "insecureSkipTLSVerify": true, "service": service}
	return []step{
		post(core(namespace, "services"), named("s", object{"spec": object{"type": "ExternalName", "externalName": "localhost"}})),
		post("/apis/apiregistration.k8s.io/v1/apiservices", named("v1."+group, object{"spec": api})),
	}
}

func backendFamily(seed uint64, size int) family {
	return family{name: "backends", scenarios: scenarios(seed, "backends", size, func(d dice, name string) [][]step {
		group := name + ".example.com"
		pod := func(pod, node string, containers ...any) step {
			return post(core(name, "pods"), named(pod, object{"spec": object{"nodeName": node, "containers": containers}}))
		}
		rule := object{"apiGroups": list{"", group}, "resources": list{"*"}, "verbs": d.some(3, "get", "get", "create")}
		setup := append(namespace(name, nil), loopbackNode(name),
			post(grouped(rbacGroup+"/v1", name, "roles"), named("r", object{"rules": list{rule}})),
			post(grouped(rbacGroup+"/v1", name, "rolebindings"), named("r", object{"roleRef": object{"kind": "Role", "name": "r"}, "subjects": list{object{"kind": "User", "name": name + "-a"}}})))
		setup = append(setup, loopbackAPI(name, group)...)
		pods := []step{pod("one", name, container("a")), pod("two", name, container("a"), container("b")), pod("waiting", "", container("a")), pod("lost", "absent", container("a")),
			get("/apis/" + group + "/v1").until("things").keep("resources.name"), get("/apis/"+group).until("v1").keep("versions", "preferredVersion"),
			get("/apis/apiregistration.k8s.io/v1/apiservices/v1."+group).keep("status.conditions.status", "status.conditions.reason")}
		toKubelet := func(int) step {
			subresource := d.word("log", "log", "exec", "exec", "attach", "portforward")
			options := d.some(4, "container=a", "container=b", "container=c", "stdin=true", "stdout=1", "stderr=false", "tty=true", "command=a%20b&command=%26c%3D",
				"follow=true", "tailLines=3", "timestamps=true", "ports=80", "unknown=1")
			next := get(core(name, "pods/"+d.word("one", "one", "one", "two", "two", "waiting", "lost", "absent")+"/"+subresource+"?"+strings.Join(options, "&")))
			if subresource != "log" && !d.oneIn(8) {
				next.Method = d.word("GET", "POST")
				next = next.with("Connection", "Upgrade").with("Upgrade", "SPDY/3.1")
			}
			return next.by(d.word("", name+"-a", name+"-a", name+"-b")).keep("seen")
		}
		toRemote := func(int) step {
			next := get(grouped(group+"/v1", name, d.word("things", "things/a", "things/a%2Fb/status?x=%20", "things/moved"))).keep("seen")
			next.Method = d.word("GET", "GET", "POST", "DELETE")
			if next = next.by(d.word("", name+"-a", name+"-b")); next.User == "" && d.oneIn(2) {
				next = next.as(name+"-a", "g").with("Impersonate-Extra-Example.com%2fk", "v")
			}
			return next.with(d.word("X-Remote-User", "X-Remote-Group", "X-Remote-Extra-K", "X-Remote-Uid"), "system:masters")
		}
		proxies := []step{get("/api/v1/nodes/" + name + "/proxy/pods"), get(core(name, "pods/one/proxy/")), get(core(name, "pods/ftp:one:1/proxy/"))}
		return [][]step{setup, pods, slices.Concat(steps(16, toKubelet), steps(8, toRemote), proxies)}
	})}
}
