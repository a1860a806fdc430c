package main

import (
	"fmt"
	"net/http"
	"strings"
	"syscall"
	"time"

	etcd "go.etcd.io/etcd/client/v3"
)

// maintain times what an operator does to a whole database.
func maintain(r *run, m *member, shape, size string, n int) {
	m.restart("restart after kill, "+shape, size, syscall.SIGKILL)
	m.restart("restart, "+shape, size, syscall.SIGTERM)
	c := m.client()
	expect("keys", r.keys(c, "/app/"), n)
	r.measure("HashKV, "+shape, size, func() { must(c.HashKV(r.ctx, m.url, 0)) })
	r.measure("snapshot save, "+shape, size, func() { r.sh(m.ctl("snapshot save snap.db")) })
	m.aside = true
	r.measure("etcdutl snapshot status, "+shape, size, func() { r.sh("etcdutl snapshot status snap.db") })
	r.measure("etcdutl snapshot restore, "+shape, size, func() { r.sh("etcdutl snapshot restore snap.db --data-dir restored") })
	r.remove("snap.db")
	r.measure("etcdutl hashkv, "+shape, size, func() { r.sh("etcdutl hashkv restored/member/snap/db") })
	r.measure("etcdutl defrag, "+shape, size, func() { r.sh("etcdutl defrag --data-dir restored") })
	r.remove("restored")
	m.aside = false

	if shape == "small keys" {
		join(r, m, c, size, n)
	}
	r.measure("compact, nothing to remove, "+shape, size, func() { must(c.Compact(r.ctx, r.revision(c), etcd.WithCompactPhysical())); r.flush() })
	r.measure("delete prefix, "+shape, size, func() {
		_, _ = c.Delete(r.ctx, "/app/", etcd.WithPrefix()) // may time out, and is applied nevertheless
		r.until("the deletion", func() bool { return succeeds(func() { expect("keys", r.keys(c, "/app/"), 0) }) })
		r.flush()
	})
	must(c.Put(r.ctx, "x", ""))
	r.measure("compact, all removed, "+shape, size, func() { must(c.Compact(r.ctx, r.revision(c), etcd.WithCompactPhysical())); r.flush() })
}

func join(r *run, m *member, c *etcd.Client, size string, n int) {
	joiner := r.plan("joiner", "")
	joiner.flags = fmt.Sprintf("--initial-cluster m=%s,joiner=%s --initial-cluster-state existing", m.peer, joiner.peer)
	var id uint64
	// After a snapshot, etcd's joiner spins on "too many requests", and answers nobody, until the next write.
	impatient := &http.Client{Timeout: 100 * time.Millisecond}
	r.measure("a member joins, small keys", size, func() {
		r.until("the addition", func() bool {
			return succeeds(func() { id = must(c.MemberAddAsLearner(r.ctx, []string{joiner.peer})).Member.ID })
		})
		joiner.launch()
		r.until("the joiner's last key", func() bool {
			must(c.Put(r.ctx, "x", ""))
			request := fmt.Sprintf(`{"key":%q,"serializable":true,"count_only":true}`, base64Text(key(n-1)))
			return succeeds(func() {
				expect("found", strings.Contains(string(call(impatient, "POST", joiner.url+"/v3/kv/range", request)), `"count":"1"`), true)
			})
		})
		r.flush()
	})
	joiner.stop(syscall.SIGKILL)
	must(c.MemberRemove(r.ctx, id))
	r.remove("joiner")
	r.settle()
}

// With these flags both sides cut their logs, so that a restart reads the database and a joiner receives it, as in an older cluster.
const shortLog = "--snapshot-count 200 --snapshot-catchup-entries 100"

func million(r *run, n int) {
	m, c := r.single("m", shortLog)
	r.measure("load, small keys", count(n), func() { r.fill(c, n, 100) })
	maintain(r, m, "small keys", count(n), n)
}

func gigabyte(r *run, n int) {
	m, c := r.single("m", shortLog)
	size := fmt.Sprint(n/10, " MB")
	r.measure("load, large values", size, func() {
		parallel(n, 4, func(i int) { must(c.Put(r.ctx, key(i), value(i, 100_000))) })
		r.flush()
	})
	maintain(r, m, "large values", size, n)
}

// churn has values of the size of Kubernetes' objects, and a database with holes, without which Mainstay does not defragment.
func churn(r *run, n int) {
	m, c := r.single("m", "")
	size := count(n) + " of 4 KiB"
	r.fill(c, n, 4096)
	compact := func(name string, changed int) {
		revision := r.fill(c, changed, 4095)
		r.measure(name, size, func() { must(c.Compact(r.ctx, revision, etcd.WithCompactPhysical())); r.flush() })
	}
	compact("compact, a third removed", n/2)
	compact("compact again, 1 % removed", n/100)
	r.measure("HashKV, 4 KiB values", size, func() { must(c.HashKV(r.ctx, m.url, 0)) })
	r.measure("defragment", size, func() { must(c.Defragment(r.ctx, m.url)); r.flush() })
	r.repeat("range, 4 KiB values", size, 2, func() { r.expectRange(c, n) })
}
