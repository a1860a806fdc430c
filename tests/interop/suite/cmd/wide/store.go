package main

import (
	"bufio"
	"bytes"
	"fmt"
	"strings"
	"syscall"
	"time"

	etcd "go.etcd.io/etcd/client/v3"
)

func start(r *run, n int) {
	m := r.plan("m", "")
	r.measure("first start", "empty", func() { m.launch().ready() })
	r.flush()
	r.measure("idle member", fmt.Sprint(n, " s"), func() { time.Sleep(time.Duration(n) * time.Second) })
	for _, path := range []string{"/metrics", "/health", "/readyz"} {
		r.repeat("GET "+path, "", 20*n, func() { call(web, "GET", m.url+path, "") })
	}
	r.repeat("GET /metrics, gzip", "", 20*n, func() { call(web, "GET", m.url+"/metrics", "", "Accept-Encoding", "gzip") })
	c := m.client()
	r.repeat("put, one at a time", "", 100*n, func() { must(c.Put(r.ctx, "k", "v")) })
	r.repeat("Status and MemberList", "", 100*n, func() { must(c.Status(r.ctx, m.url)); must(c.MemberList(r.ctx)) })
	r.repeat("new connection and get", "", 30*n, func() { c := m.client(); must(c.Get(r.ctx, "k")); c.Close() })
	m.aside = true
	r.repeat("etcdctl get, a process", "", 2*n, func() { r.sh(m.ctl("get k")) })
	r.repeat("etcdctl endpoint health", "", 2*n, func() { r.sh(m.ctl("endpoint health")) })
	m.restart("restart", "empty", syscall.SIGTERM)
}

func ranges(r *run, n int) {
	_, c := r.single("m", "")
	size := count(n) + " keys"
	var old int64
	r.measure("transactions of 100 puts", size, func() { old = r.fill(c, n, 256) })
	now := r.fill(c, n/2, 255)
	get := func(name string, times, want int, options ...etcd.OpOption) {
		r.repeat(name, size, times, func() {
			expect("keys", len(must(c.Get(r.ctx, "/app/", append(options, etcd.WithPrefix())...)).Kvs), want)
		})
	}
	get("range, all", 2, n)
	get("range, count only", 20, 0, etcd.WithCountOnly())
	get("range, count at old revision", 20, 0, etcd.WithCountOnly(), etcd.WithRev(old))
	get("range, keys only", 3, n, etcd.WithKeysOnly())
	get("range, old revision", 2, n, etcd.WithRev(old))
	get("range, limit 1", 20, 1, etcd.WithLimit(1))
	get("range, last key", 2, 1, etcd.WithLastKey()...)
	get("range, descending", 2, n, etcd.WithSort(etcd.SortByKey, etcd.SortDescend))
	get("range, newest 10", 2, 10, etcd.WithSort(etcd.SortByModRevision, etcd.SortDescend), etcd.WithLimit(10))
	get("range, sorted by value", 2, n, etcd.WithSort(etcd.SortByValue, etcd.SortAscend))
	get("range, keys sorted by creation", 2, n, etcd.WithKeysOnly(), etcd.WithSort(etcd.SortByCreateRevision, etcd.SortAscend))
	get("range, min_mod_revision", 2, 100, etcd.WithMinModRev(now))
	r.measure("range, pages of 500", size, func() {
		seen := 0
		for from, more := "/app/", true; more; {
			page := must(c.Get(r.ctx, from, etcd.WithRange("/app0"), etcd.WithLimit(500), etcd.WithRev(now)))
			seen, from, more = seen+len(page.Kvs), string(page.Kvs[len(page.Kvs)-1].Key)+"\x00", page.More
		}
		expect("keys", seen, n)
	})
	r.repeat("RangeStream", size, 2, func() {
		expect("keys", len(must(etcd.GetStreamToGetResponse(must(c.GetStream(r.ctx, "/app/", etcd.WithPrefix())))).Kvs), n)
	})
	r.repeat("range in a writing Txn", size, 2, func() {
		reply := must(c.Txn(r.ctx).Then(etcd.OpPut("x", ""), etcd.OpGet("/app/", etcd.WithPrefix())).Commit())
		expect("keys", len(reply.Responses[1].GetResponseRange().Kvs), n)
	})
	r.repeat("Txn, compare over a prefix", size, 2, func() {
		expect("success", must(c.Txn(r.ctx).If(etcd.Compare(etcd.ModRevision("/app/"), "<", now+1).WithPrefix()).Commit()).Succeeded, true)
	})
	batches := func(name string, build func(i int) (etcd.Cmp, etcd.Op), compare bool) {
		r.measure(name, count(n/4)+" keys", func() {
			parallel(n/400, 4, func(batch int) {
				var conditions []etcd.Cmp
				var ops []etcd.Op
				for i := range 100 {
					condition, op := build((batch*100 + i) * 7919 % n)
					if ops = append(ops, op); compare {
						conditions = append(conditions, condition)
					}
				}
				expect("success", must(c.Txn(r.ctx).If(conditions...).Then(ops...).Commit()).Succeeded, true)
			})
			if compare {
				r.flush()
			}
		})
	}
	batches("Txn of 100 gets", func(i int) (etcd.Cmp, etcd.Op) { return etcd.Cmp{}, etcd.OpGet(key(i)) }, false)
	batches("Txn of 100 compares and puts, prev_kv", func(i int) (etcd.Cmp, etcd.Op) {
		return etcd.Compare(etcd.Value(key(i)), "!=", ""), etcd.OpPut(key(i), value(i, 256), etcd.WithPrevKV())
	}, true)
	r.measure("delete prefix, prev_kv", size, func() {
		expect("keys", len(must(c.Delete(r.ctx, "/app/", etcd.WithPrefix(), etcd.WithPrevKV())).PrevKvs), n)
		r.flush()
	})
}

func gateway(r *run, n int) {
	m, c := r.single("m", "")
	r.fill(c, n, 256)
	all := fmt.Sprintf(`"key":%q,"range_end":%q`, base64Text("/app/"), base64Text("/app0"))
	r.repeat("gateway, range", count(n)+" keys", 2, func() {
		expect("keys", bytes.Count(call(web, "POST", m.url+"/v3/kv/range", "{"+all+"}"), []byte(`"key"`)), n)
	})
	r.measure("gateway, watch catch-up", count(n)+" events", func() {
		body := open(web, "POST", m.url+"/v3/watch", `{"create_request":{`+all+`,"start_revision":"1"}}`)
		defer body.Close()
		for seen, lines := 0, bufio.NewReader(body); seen < n; {
			seen += bytes.Count(must(lines.ReadBytes('\n')), []byte(`"key"`))
		}
	})
	r.measure("gateway, put and get", count(n/20), func() {
		parallel(n/20, 8, func(i int) {
			call(web, "POST", m.url+"/v3/kv/put", fmt.Sprintf(`{"key":%q,"value":%q}`, base64Text(key(i)), base64Text(value(i, 1024))))
			call(web, "POST", m.url+"/v3/kv/range", fmt.Sprintf(`{"key":%q}`, base64Text(key(i))))
		})
	})
	m.aside = true
	for _, proxy := range []string{"gateway", "grpc-proxy"} {
		address := r.address()
		p := r.spawn("etcd " + proxy + " start --listen-addr " + address + " --endpoints " + strings.TrimPrefix(m.url, "http://"))
		r.healthy(p, web, "http://"+address+"/health")
		through := r.clients("http://"+address, 1)[0]
		r.settle()
		r.repeat("etcd "+proxy+", ranges", count(n)+" keys", 5, func() { r.expectRange(through, n) })
		p.stop(syscall.SIGKILL)
	}
}
