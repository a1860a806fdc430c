package main

import (
	"encoding/base64"
	"fmt"
	"os"
	"strings"
	"syscall"
	"time"

	etcd "go.etcd.io/etcd/client/v3"
)

func commands(r *run, n int) {
	flags, size := "", count(n)+" keys"
	if r.ours {
		flags = "--ui"
	}
	m, c := r.single("m", flags)
	r.fill(c, n, 256)
	m.aside = true
	for _, format := range []string{"simple", "json", "fields"} {
		r.measure("etcdctl get -w "+format, size, func() { r.sh(m.ctl("get --prefix /app/ -w " + format + " >out")) })
	}
	r.measure("etcdctl watch, catch-up", size, func() {
		p := r.spawn(m.ctl("watch --prefix /app/ --rev 1 >out"))
		defer p.stop(syscall.SIGKILL)
		r.until("the events", func() bool { return must(os.Stat(r.path("out"))).Size() >= int64(n*(len(key(0))+256+6)) })
	})
	asJSON := m.ctl("get --prefix /app/ -w json >out")
	r.measure("get vs etcdctl get", size, func() { r.either(m.cli("get --prefix /app/ >out"), m.ctl("get --prefix /app/ >out")) })
	for _, format := range []string{"json", "yaml"} {
		r.measure("get -o "+format+" vs etcdctl -w json", size, func() { r.either(m.cli("get --prefix /app/ -o "+format+" >out"), asJSON) })
	}
	m.aside = false
	r.measure("kv export vs etcdctl get -w json", size, func() { r.either(m.cli("kv export --prefix /app/ >export"), asJSON) })
	r.measure("du vs etcdctl get --keys-only", size, func() { r.either(m.cli("du --prefix /app/items/"), m.ctl("get --prefix /app/ --keys-only >out")) })
	r.repeat("status vs etcdctl endpoint status", size, 5, func() { r.either(m.cli("status"), m.ctl("endpoint status")) })
	r.repeat("doctor vs endpoint status, health, alarm list", size, 3, func() {
		r.either(m.cli("doctor"), m.ctl("endpoint status"), m.ctl("endpoint health"), m.ctl("alarm list"))
	})
	replay := func(prefix string, want int) { // on a client of its own, because closing it ends the watch
		c := m.client()
		defer c.Close()
		events(c.Watch(r.ctx, prefix, etcd.WithPrefix(), etcd.WithRev(1)), want)
	}
	r.measure("history KEY vs watch from revision 1", size, func() {
		if r.ours {
			r.sh(m.cli("history --no-backup " + key(7)))
		} else {
			replay(key(7), 1)
		}
	})
	r.measure("history --prefix vs etcdctl get -w json", size, func() { r.either(m.cli("history --no-backup --prefix /app/ >out"), asJSON) })
	for _, route := range []string{"/ui/data/cluster", "/ui/data/checks", "/ui/data/history", "/ui/data/incidents", "/mainstay/top"} {
		path := route
		if !r.ours {
			path = "/metrics"
		}
		r.repeat(route+" vs /metrics", size, 30, func() { call(web, "GET", m.url+path, "", "X-Mainstay-Page", "1") })
	}
	r.repeat("/mainstay/usage vs count-only range", size, 10, func() {
		if r.ours {
			call(web, "GET", m.url+"/mainstay/usage?prefix="+base64.RawURLEncoding.EncodeToString([]byte("/app/items/")), "")
		} else {
			r.keys(c, "/app/")
		}
	})

	// The baseline of the commands that write is etcd's cost of the same keys in transactions of 100, without any client.
	before := r.revision(c)
	rewrite := func(name, line string) {
		must(c.Delete(r.ctx, "/app/", etcd.WithPrefix()))
		r.flush()
		r.measure(name, size, func() {
			if r.ours {
				r.sh(m.cli(line))
				r.flush()
			} else {
				r.fill(c, n, 256)
			}
		})
		r.unmeasured(name, func() { expect("keys", r.keys(c, "/app/"), n) })
	}
	rewrite("undo vs transactions", fmt.Sprint("undo --no-backup --prefix /app/ --yes --deletion ", before+1, " >out"))
	rewrite("kv import vs transactions", "kv import export --yes >out")

	target, copied := r.single("target", "")
	m.aside, target.aside = true, true
	r.measure("etcdctl make-mirror", count(n/100)+" keys", func() {
		p := r.spawn(m.ctl("make-mirror --prefix /app/items/ns-00/ " + target.url))
		defer p.stop(syscall.SIGKILL)
		r.until("the copy", func() bool { return r.keys(copied, "/app/") == n/100 })
	})
}

func backups(r *run, n int) {
	m, c := r.single("m", "")
	size := count(n) + " keys"
	r.fill(c, n, 512)
	save, restore := m.ctl("snapshot save snap.db"), "etcdutl snapshot restore snap.db --data-dir restored"
	r.measure("backup now vs snapshot save", size, func() { r.either(m.cli("backup now --to plain"), save) })
	r.measure("backup --compress vs save, gzip -1", size, func() { r.either(m.cli("backup now --compress --to packed"), save, "gzip -1 -k snap.db") })
	var public string
	if r.ours {
		r.sh("mainstay backup new-key backup.key >public")
		public = strings.Fields(string(must(os.ReadFile(r.path("public")))))[0]
	}
	r.measure("backup --encrypt-to vs snapshot save", size, func() { r.either(m.cli("backup now --to sealed --encrypt-to "+public), save) })
	m.aside = true
	r.measure("backup verify vs snapshot status", size, func() { r.either("mainstay backup verify --from plain", "etcdutl snapshot status snap.db") })
	r.measure("backup get vs cp, sha256sum", size, func() {
		r.either("mainstay backup get --from plain copy.db", "cp snap.db copy.db", "sha256sum copy.db")
	})
	r.measure("get KEY --from vs snapshot status", size, func() { r.either("mainstay get --from plain "+key(7), "etcdutl snapshot status snap.db") })
	r.measure("du --from vs snapshot status", size, func() { r.either("mainstay du --from copy.db --prefix /app/items/", "etcdutl snapshot status snap.db") })
	r.measure("migrate check vs snapshot status", size, func() { r.either("mainstay migrate check copy.db", "etcdutl snapshot status snap.db") })
	r.measure("restore vs snapshot restore", size, func() { r.either("mainstay restore --from plain --data-dir restored", restore) })
	r.remove("restored", "packed", "sealed", "copy.db")
	r.measure("drill vs restore, start, HashKV", size, func() {
		if r.ours {
			r.sh("mainstay backup drill --from plain")
			return
		}
		drill := r.plan("restored", "")
		r.sh(restore + " --name restored --initial-cluster restored=" + drill.peer + " --initial-advertise-peer-urls " + drill.peer)
		drill.launch().ready()
		must(drill.client().HashKV(r.ctx, drill.url, 0))
		drill.stop(syscall.SIGKILL)
	})
	r.remove("restored")

	line := m.ctl("watch --prefix / >changes")
	if r.ours {
		line = m.cli("backup run --to plain")
	}
	follower := r.spawn(line)
	// The writer of a backup postpones its work for longer than a member.
	time.Sleep(3500 * time.Millisecond)
	r.flush()
	r.measure("backup run vs etcdctl watch", count(n/2)+" events", func() {
		r.fill(c, n/2, 511)
		time.Sleep(3500 * time.Millisecond)
		expect("the command runs", follower.Running(), true)
	})
	follower.stop(syscall.SIGTERM)
	if !r.ours {
		r.sh(save)
	}
	r.measure("restore with changes vs snapshot restore", size+" +50 %", func() { r.either("mainstay restore --from plain --data-dir restored", restore) })
	r.measure("history KEY --from vs snapshot status", size+" +50 %", func() { r.either("mainstay history --from plain "+key(7), "etcdutl snapshot status snap.db") })
}
