package main

import (
	"context"
	"fmt"
	"time"

	etcd "go.etcd.io/etcd/client/v3"
)

func events(watch etcd.WatchChan, n int) {
	for seen := 0; seen < n; {
		reply, ok := <-watch
		check(reply.Err())
		expect("the watch is open", ok, true)
		seen += len(reply.Events)
	}
}

// watchers opens n watchers over the clients.
func watchers(ctx context.Context, clients []*etcd.Client, n int, prefix func(i int) string) []etcd.WatchChan {
	all := make([]etcd.WatchChan, n)
	parallel(n, len(clients), func(i int) {
		all[i] = clients[i%len(clients)].Watch(ctx, prefix(i), etcd.WithPrefix(), etcd.WithCreatedNotify())
		expect("created", (<-all[i]).Created, true)
	})
	return all
}

func fanOut(r *run, c *etcd.Client, all []etcd.WatchChan, puts int) {
	for range puts {
		must(c.Put(r.ctx, "/same/key", value(0, 256)))
		for _, watch := range all {
			events(watch, 1)
		}
	}
}

func watches(r *run, n int) {
	m, c := r.single("m", "")
	size, clients := count(n)+" watchers", r.clients(m.url, 20)
	var all []etcd.WatchChan
	r.measure("watch, create", size, func() { all = watchers(r.ctx, clients, n, func(int) string { return "/same/" }) })
	r.measure("watch, fan-out of 20 puts", size, func() { fanOut(r, c, all, 20) })
	own := func(i int) string { return fmt.Sprintf("/own/%06d/", i) }
	all = watchers(r.ctx, clients, n, own)
	r.measure("watch, a prefix and a put each", size, func() {
		parallel(n, 32, func(i int) { must(c.Put(r.ctx, own(i)+"k", "v")); events(all[i], 1) })
		r.flush()
	})
	r.measure("watch, idle for 3 s", size, func() { time.Sleep(3 * time.Second) })
	r.measure("watch, clients leave", size, func() {
		for _, client := range clients {
			client.Close()
		}
		time.Sleep(time.Second)
	})
}

func history(r *run, n int) {
	m, c := r.single("m", "")
	size := count(n) + " events"
	r.fill(c, n/2, 256)
	last := r.fill(c, n/2, 255)
	catchUp := func(name string, watchers, want int, prefix func(i int) string, options ...etcd.OpOption) {
		clients := r.clients(m.url, min(watchers, 10))
		r.measure(name, size, func() {
			parallel(watchers, watchers, func(i int) {
				events(clients[i%10].Watch(r.ctx, prefix(i), append([]etcd.OpOption{etcd.WithPrefix(), etcd.WithRev(1)}, options...)...), want)
			})
		})
		for _, client := range clients {
			client.Close()
		}
	}
	everything := func(int) string { return "/app/" }
	catchUp("catch-up, one watcher", 1, n, everything)
	catchUp("catch-up, prev_kv", 1, n, everything, etcd.WithPrevKV())
	catchUp("catch-up, 5 watchers of all", 5, n, everything)
	catchUp("catch-up, 100 watchers of 1 % each", 100, n/100, func(i int) string { return fmt.Sprintf("/app/items/ns-%02d/", i) })
	catchUp("catch-up, 1,000 watchers of one key each", 1000, 2, func(i int) string { return key(i % (n / 2)) })
	r.measure("live watch, prev_kv", size, func() {
		watch := c.Watch(r.ctx, "/app/", etcd.WithPrefix(), etcd.WithRev(last+1), etcd.WithPrevKV())
		r.fill(c, n/2, 256)
		must(c.Delete(r.ctx, "/app/", etcd.WithPrefix()))
		events(watch, n)
		r.flush()
	})
}
