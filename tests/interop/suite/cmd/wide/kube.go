package main

import (
	"bufio"
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"syscall"
	"time"
)

// A cluster is kube-apiserver on etcd, or Mainstay under these two names with the same flags. Rows count both processes.
type cluster struct {
	*proc
	r         *run
	url, line string
	client    *http.Client
}

const (
	asProtobuf = "application/vnd.kubernetes.protobuf"
	asTable    = "application/json;as=Table;v=v1;g=meta.k8s.io"
	asMetadata = "application/vnd.kubernetes.protobuf;as=PartialObjectMetadataList;v=v1;g=meta.k8s.io"
	asApply    = "application/apply-patch+yaml"
	crds       = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
)

type bearer struct{ http.RoundTripper }

func (b bearer) RoundTrip(request *http.Request) (*http.Response, error) {
	if request.Header.Get("Authorization") == "" {
		request.Header.Set("Authorization", "Bearer admin")
	}
	return b.RoundTripper.RoundTrip(request)
}

func (r *run) cluster() *cluster {
	m, _ := r.single("m", "")
	address := r.address()
	tls := r.certificate("api", must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader)))
	r.write("tokens", "admin,admin,1,system:masters\nuser,user,2\n")
	r.write("kubeconfig", fmt.Sprintf(`{"apiVersion":"v1","kind":"Config","current-context":"c","contexts":[{"name":"c","context":{"cluster":"c","user":"c"}}],
		"clusters":[{"name":"c","cluster":{"server":"https://%s","certificate-authority":"api.crt"}}],"users":[{"name":"c","user":{"token":"admin"}}]}`, address))
	k := &cluster{r: r, url: "https://" + address, client: &http.Client{Transport: bearer{&http.Transport{TLSClientConfig: tls, ForceAttemptHTTP2: true}}}}
	k.line = "kube-apiserver --etcd-servers " + m.url + " --bind-address 127.0.0.1 --advertise-address 127.0.0.1 --endpoint-reconciler-type none" +
		" --secure-port " + strings.Split(address, ":")[1] + " --tls-cert-file api.crt --tls-private-key-file api.key --token-auth-file tokens" +
		" --authorization-mode RBAC --service-account-issuer https://issuer.invalid --service-account-key-file api.pub" +
		" --service-account-signing-key-file api.key --service-cluster-ip-range 10.96.0.0/16 --disable-admission-plugins ServiceAccount --request-timeout 5m"
	if r.ours {
		k.line += " --kubernetes-version 1.34"
	}
	return k
}

func (k *cluster) launch() {
	k.proc = k.r.spawn(k.line)
	k.r.healthy(k.proc, k.client, k.url+"/readyz")
}

func (k *cluster) do(method, path, body string, headers ...string) []byte {
	return call(k.client, method, k.url+path, body, headers...)
}

// list times a request whose reply has the word a number of times; any number if want is negative.
func (k *cluster) list(name, size string, times int, path, word string, want int, headers ...string) {
	k.r.repeat(name, size, times, func() {
		if got := bytes.Count(k.do("GET", path, "", headers...), []byte(word)); want >= 0 {
			expect("objects", got, want)
		}
	})
}

// kubectl runs kubectl without counting it, because it is the same program on both sides.
func (k *cluster) kubectl(line string) {
	p := k.r.spawn("kubectl --kubeconfig kubeconfig " + line)
	p.aside = true
	p.finish()
}

// await waits until a path is served.
func (k *cluster) await(path string, headers ...string) {
	k.r.until(path, func() bool { return succeeds(func() { k.do("GET", path, "", headers...) }) })
}

func skipLines(body io.Reader, n int) {
	for lines := bufio.NewReaderSize(body, 1<<16); n > 0; n-- {
		must(lines.ReadBytes('\n'))
	}
}

func pod(i int, note string) string {
	var env []string
	for v := range 10 {
		env = append(env, fmt.Sprintf(`{"name":"VARIABLE_%d","value":%q}`, v, value(i+v, 24)))
	}
	return fmt.Sprintf(`{"apiVersion":"v1","kind":"Pod","metadata":{"name":"pod-%06d","labels":{"app":"app-%d","tier":"web"},"annotations":{"note":%q}},
	"spec":{"nodeName":"node-%[2]d","containers":[{"name":"main","image":"registry.invalid/app:1","env":[%[4]s],"ports":[{"containerPort":80}],
	"resources":{"requests":{"cpu":"100m","memory":"64Mi"}},"readinessProbe":{"httpGet":{"path":"/","port":80}},
	"volumeMounts":[{"name":"data","mountPath":"/data"}]}],"volumes":[{"name":"data","emptyDir":{}}]}}`, i, i%100, note, strings.Join(env, ","))
}

func kubePods(r *run, n int) {
	k, size := r.cluster(), count(n)+" pods"
	const pods, all, image = "/api/v1/namespaces/default/pods", "/api/v1/pods", "registry.invalid/app"
	r.measure("kube, first start", "empty", k.launch)
	k.await("/api/v1/namespaces/default")
	r.flush()
	r.measure("kube, create pods", size, func() { parallel(n, 8, func(i int) { k.do("POST", pods, pod(i, "")) }); r.flush() })
	r.measure("kube, idle for 5 s", size, func() { time.Sleep(5 * time.Second) })
	k.list("kube, list JSON", size, 3, all, image, n)
	k.list("kube, list JSON, gzip", size, 3, all, "", -1, "Accept-Encoding", "gzip")
	k.list("kube, list protobuf", size, 10, all, image, n, "Accept", asProtobuf)
	k.list("kube, list protobuf, gzip", size, 5, all, "", -1, "Accept", asProtobuf, "Accept-Encoding", "gzip")
	k.list("kube, list table", size, 3, all, `"cells"`, n, "Accept", asTable)
	k.list("kube, list metadata", size, 10, all, "pod-0", n, "Accept", asMetadata)
	k.list("kube, list by label", size, 100, all+"?labelSelector=app%3Dapp-1", image, n/100, "Accept", asProtobuf)
	k.list("kube, list by node", size, 100, all+"?fieldSelector=spec.nodeName%3Dnode-1", image, n/100, "Accept", asProtobuf)
	k.list("kube, list by phase, no match", size, 100, all+"?fieldSelector=status.phase%3DFailed", image, 0, "Accept", asProtobuf)
	r.repeat("kube, list in pages of 500", size, 2, func() {
		for next := ""; ; {
			page := k.do("GET", all+"?limit=500&continue="+url.QueryEscape(next), "")
			_, rest, more := bytes.Cut(page, []byte(`"continue":"`))
			if next = string(rest[:max(0, bytes.IndexByte(rest, '"'))]); !more || next == "" {
				return
			}
		}
	})
	r.repeat("kube, watch with initial events", size, 3, func() {
		body := open(k.client, "GET", k.url+all+"?watch=1&sendInitialEvents=true&allowWatchBookmarks=true&resourceVersionMatch=NotOlderThan", "")
		defer body.Close()
		skipLines(body, n+1)
	})
	r.measure("kubectl get pods, servers", size, func() { k.kubectl("get pods -A >out") })
	r.measure("kube, server-side apply", count(n/10), func() {
		parallel(n/10, 8, func(i int) {
			k.do("PATCH", fmt.Sprintf("%s/pod-%06d?fieldManager=m&force=true", pods, i), pod(i, "applied"), "Content-Type", asApply)
		})
	})
	patch := func(i int, note string) {
		k.do("PATCH", fmt.Sprintf("%s/pod-%06d", pods, i), fmt.Sprintf(`{"metadata":{"annotations":{"note":%q}}}`, note), "Content-Type", "application/strategic-merge-patch+json")
	}
	watch := func(name string, watchers, patches, each int, selector func(i int) string) {
		version := decode[struct {
			Metadata struct{ ResourceVersion string }
		}](k.do("GET", all+"?limit=1", "")).Metadata.ResourceVersion
		bodies := make([]io.ReadCloser, watchers)
		parallel(watchers, 1, func(i int) {
			bodies[i] = open(k.client, "GET", k.url+all+"?watch=1&resourceVersion="+version+selector(i), "")
		})
		r.settle()
		r.measure(name, fmt.Sprint(watchers, " watchers"), func() {
			parallel(watchers+1, watchers+1, func(i int) {
				if i == watchers {
					parallel(patches, 1, func(i int) { patch(i, name) })
				} else {
					skipLines(bodies[i], each)
				}
			})
		})
		for _, body := range bodies {
			body.Close()
		}
		r.settle()
	}
	watch("kube, fan-out of 40 patches", n/8, 40, 40, func(int) string { return "" })
	watch("kube, 100 patches, watchers by node", n/4, 100, 1, func(i int) string { return fmt.Sprint("&fieldSelector=spec.nodeName%3Dnode-", i%100) })
	k.list("kube, /metrics", "", 10, "/metrics", "", -1)
	k.stop(syscall.SIGKILL)
	r.measure("kube, restart and first list", size, func() {
		k.launch()
		k.await(all+"?resourceVersion=0", "Accept", asProtobuf)
	})
	r.measure("kube, delete collection", count(n/10), func() {
		k.do("DELETE", pods+"?gracePeriodSeconds=0&labelSelector="+url.QueryEscape("app in (app-0,app-1,app-2,app-3,app-4,app-5,app-6,app-7,app-8,app-9)"), "")
	})
}
