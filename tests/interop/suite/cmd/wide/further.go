// These ten jobs have other interfaces and shapes of data than the other groups. They show whether speed carries over.

package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
	"syscall"
	"time"

	etcd "go.etcd.io/etcd/client/v3"
	"golang.org/x/net/websocket"
)

func fiveMembers(r *run, n int) {
	var members []*member
	var peers, urls []string
	for i := range 5 {
		m := r.plan(fmt.Sprint("five", i), "")
		members, peers, urls = append(members, m), append(peers, m.name+"="+m.peer), append(urls, m.url)
	}
	for _, m := range members {
		m.flags = "--initial-cluster " + strings.Join(peers, ",")
		m.launch()
	}
	for _, m := range members {
		m.ready()
	}
	c := r.client(etcd.Config{Endpoints: urls})
	r.flush()
	r.measure("five members, put and get of 2 KiB", count(n/5), func() {
		parallel(n/5, 16, func(i int) {
			must(c.Put(r.ctx, key(i), value(i, 2048)))
			expect("value", string(must(c.Get(r.ctx, key(i))).Kvs[0].Value), value(i, 2048))
		})
		r.flush()
	})
	r.repeat("etcdctl member list and endpoint status, tables", "5 members", n/200, func() {
		expect("members", strings.Count(r.sh(members[0].ctl("member list -w table")), "started"), 5)
		expect("members", strings.Count(r.sh(members[0].ctl("endpoint status --cluster -w table")), "http://"), 5)
	})
}

func otherShapes(r *run, n int) {
	m, c := r.single("shapes", "")
	r.measure("put and get of 1 MB values", count(n/100), func() {
		parallel(n/100, 2, func(i int) { must(c.Put(r.ctx, "/huge"+key(i), value(i, 1e6))) })
		parallel(n/100, 2, func(i int) { expect("bytes", len(must(c.Get(r.ctx, "/huge"+key(i))).Kvs[0].Value), 1e6) })
		r.flush()
	})
	common := "/long/" + value(0, 1000)
	r.measure("keys with a common prefix of 1 kB, put and range", count(n)+" keys", func() {
		r.putAll(c, n, func(i int) etcd.Op { return etcd.OpPut(common+key(i), "v") })
		parallel(100, 4, func(i int) {
			expect("keys", len(must(c.Get(r.ctx, fmt.Sprintf("%s/app/items/ns-%02d/", common, i), etcd.WithPrefix())).Kvs), n/100)
		})
	})
	lease := must(c.Grant(r.ctx, 3600)).ID
	r.putAll(c, n, func(i int) etcd.Op { return etcd.OpPut(key(i), value(i, 64), etcd.WithLease(lease)) })
	r.repeat("timetolive of a lease with many keys", count(n)+" keys", 20, func() {
		expect("keys", len(must(c.TimeToLive(r.ctx, lease, etcd.WithAttachedKeys())).Keys), n)
	})
	r.measure("nested Txns with 100 compares in all", count(n/20), func() {
		parallel(n/20, 8, func(i int) {
			var inner []etcd.Op
			for j := range 20 {
				k := key((i*20 + j) * 7919 % n)
				inner = append(inner, etcd.OpTxn([]etcd.Cmp{
					etcd.Compare(etcd.Version(k), "=", 1), etcd.Compare(etcd.CreateRevision(k), ">", 1), etcd.Compare(etcd.ModRevision(k), ">", 1),
					etcd.Compare(etcd.LeaseValue(k), "=", lease), etcd.Compare(etcd.Value(k), "!=", ""),
				}, []etcd.Op{etcd.OpGet(k)}, nil))
			}
			for _, reply := range must(c.Txn(r.ctx).Then(inner...).Commit()).Responses {
				expect("success", reply.GetResponseTxn().Succeeded, true)
			}
		})
	})
	sockets := make([]*websocket.Conn, 10)
	receive := func(socket *websocket.Conn, word string) int {
		var message string
		check(websocket.Message.Receive(socket, &message))
		return strings.Count(message, word)
	}
	for i := range sockets {
		sockets[i] = must(websocket.Dial(strings.Replace(m.url, "http", "ws", 1)+"/v3/watch", "", m.url))
		defer sockets[i].Close()
		check(sockets[i].SetDeadline(time.Now().Add(10 * time.Minute)))
		check(websocket.Message.Send(sockets[i], fmt.Sprintf(`{"create_request":{"key":%q}}`, base64Text("/socket"))))
		expect("created", receive(sockets[i], `"created":true`), 1)
	}
	r.measure("watch over 10 WebSockets", count(n/20)+" puts", func() {
		for i := range n / 20 {
			must(c.Put(r.ctx, "/socket", value(i, 4096)))
			for _, socket := range sockets {
				expect("events", receive(socket, `"key"`), 1)
			}
		}
		r.flush()
	})
}

func encryptedDirectory(r *run, n int) {
	flags := ""
	if r.ours {
		r.sh("mainstay encryption new-key member.key")
		flags = "--encryption-key-file member.key"
	}
	m, c := r.single("encrypted", flags)
	r.fill(c, n, 2048)
	// After a restart, no page is cached in the clear.
	m.stop(syscall.SIGTERM)
	m.launch().ready()
	c = m.client()
	r.flush()
	r.repeat("range of an encrypted directory vs a plain one", count(n)+" of 2 KiB", 3, func() { r.expectRange(c, n) })
}

func otherKinds(r *run, n int) {
	const secrets, deployments = "/api/v1/namespaces/default/secrets", "/apis/apps/v1/namespaces/default/deployments"
	k := r.cluster()
	r.write("encryption.json", fmt.Sprintf(`{"apiVersion":"apiserver.config.k8s.io/v1","kind":"EncryptionConfiguration",
	"resources":[{"resources":["secrets"],"providers":[{"aescbc":{"keys":[{"name":"a","secret":%q}]}}]}]}`, base64Text(value(0, 32))))
	k.line += " --encryption-provider-config encryption.json"
	k.launch()
	k.await("/api/v1/namespaces/default")
	r.flush()
	r.measure("kube, create, get and list encrypted Secrets", count(n/40)+" of 16 KiB", func() {
		parallel(n/40, 8, func(i int) {
			k.do("POST", secrets, fmt.Sprintf(`{"metadata":{"name":"s%d"},"data":{"marker":%q}}`, i, base64Text(value(i, 16<<10))))
			k.do("GET", fmt.Sprint(secrets, "/s", i), "")
		})
		expect("objects", bytes.Count(k.do("GET", secrets, ""), []byte(`"marker"`)), n/40)
		r.flush()
	})
	parallel(n/100, 8, func(i int) {
		spec := decode[struct{ Spec json.RawMessage }]([]byte(pod(i, ""))).Spec
		k.do("POST", deployments, fmt.Sprintf(`{"metadata":{"name":"d%d"},"spec":{"selector":{"matchLabels":{"app":"a"}},
		"template":{"metadata":{"labels":{"app":"a"}},"spec":%s}}}`, i, spec))
	})
	r.flush()
	r.measure("kube, JSON patch and scale of Deployments", count(n/100), func() {
		parallel(n/100, 8, func(i int) {
			path, patch := fmt.Sprint(deployments, "/d", i), `[{"op":"replace","path":"/spec/template/spec/containers/0/image","value":"app:2"}]`
			k.do("PATCH", path+"/scale", `{"spec":{"replicas":7}}`, "Content-Type", "application/merge-patch+json")
			expect("scaled", bytes.Contains(k.do("PATCH", path, patch, "Content-Type", "application/json-patch+json"), []byte(`"replicas":7`)), true)
		})
		r.flush()
	})
}
