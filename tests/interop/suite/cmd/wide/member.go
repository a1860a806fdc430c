package main

import (
	"crypto/tls"
	"fmt"
	mathrand "math/rand/v2"
	"net/http"
	"syscall"

	etcd "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

type member struct {
	*proc
	r                      *run
	name, url, peer, flags string
	tls                    *tls.Config
}

// plan prepares a cluster of one without starting it.
func (r *run) plan(name, flags string) *member {
	m := &member{r: r, name: name, url: "http://" + r.address(), peer: "http://" + r.address()}
	m.flags = "--initial-cluster " + name + "=" + m.peer + " " + flags
	return m
}

// single starts a cluster of one.
func (r *run) single(name, flags string) (*member, *etcd.Client) {
	m := r.plan(name, flags)
	m.launch().ready()
	c := m.client()
	r.settle()
	return m, c
}

func (m *member) launch() *member {
	m.proc = m.r.spawn(fmt.Sprintf("etcd --name %s --data-dir %[1]s --listen-client-urls %s --advertise-client-urls %[2]s --listen-peer-urls %s "+
		"--initial-advertise-peer-urls %[3]s --quota-backend-bytes 8000000000 %s", m.name, m.url, m.peer, m.flags))
	return m
}

func (m *member) ready() {
	m.r.healthy(m.proc, &http.Client{Transport: &http.Transport{TLSClientConfig: m.tls, DisableKeepAlives: true}}, m.url+"/health")
}

func (r *run) healthy(p *proc, client *http.Client, url string) {
	r.until(url, func() bool {
		if !p.Running() {
			panic("the server has ended: " + p.LogTail(3))
		}
		return succeeds(func() { call(client, "GET", url, "") })
	})
}

func (m *member) restart(name, size string, signal syscall.Signal) {
	m.stop(signal)
	m.r.measure(name, size, func() { m.launch().ready() })
}

func (m *member) client() *etcd.Client {
	return m.r.client(etcd.Config{Endpoints: []string{m.url}, TLS: m.tls})
}

func (r *run) client(config etcd.Config) *etcd.Client {
	config.Logger, config.MaxCallSendMsgSize = zap.NewNop(), 4<<20
	c := must(etcd.New(config))
	r.Cleanup(func() { c.Close() })
	return c
}

func (r *run) clients(url string, n int) (all []*etcd.Client) {
	for range n {
		all = append(all, r.client(etcd.Config{Endpoints: []string{url}}))
	}
	return all
}

func (m *member) ctl(line string) string {
	return "etcdctl --dial-timeout 60s --command-timeout 300s --endpoints " + m.url + " " + line
}

func (m *member) cli(line string) string {
	return "mainstay --timeout 120s --endpoints " + m.url + " " + line
}

// key spreads the keys over 100 namespaces, in another order than they are written in.
func key(i int) string {
	return fmt.Sprintf("/app/items/ns-%02d/item-%08x", i%100, uint32(i)*2654435761)
}

var noise = func() string {
	source, text := mathrand.New(mathrand.NewPCG(1, 2)), make([]byte, 8<<20)
	for i := range text {
		text[i] = "0123456789abcdef"[source.IntN(16)]
	}
	return string(text)
}()

// value is text that compresses to about half.
func value(i, size int) string { return noise[i*7919%(len(noise)-size):][:size] }

// fill writes the keys 0 to n-1, and returns the revision.
func (r *run) fill(c *etcd.Client, n, size int) int64 {
	r.putAll(c, n, func(i int) etcd.Op { return etcd.OpPut(key(i), value(i, size)) })
	return r.revision(c)
}

// putAll makes n puts in transactions of 100.
func (r *run) putAll(c *etcd.Client, n int, put func(i int) etcd.Op) {
	parallel((n+99)/100, 4, func(batch int) {
		var puts []etcd.Op
		for i := batch * 100; i < min(n, batch*100+100); i++ {
			puts = append(puts, put(i))
		}
		must(c.Txn(r.ctx).Then(puts...).Commit())
	})
	r.flush()
}

// expectRange reads the n keys of fill in one range.
func (r *run) expectRange(c *etcd.Client, n int) {
	expect("keys", len(must(c.Get(r.ctx, "/app/", etcd.WithPrefix())).Kvs), n)
}

func (r *run) revision(c *etcd.Client) int64 { return must(c.Get(r.ctx, "none")).Header.Revision }

func (r *run) keys(c *etcd.Client, prefix string) int {
	return int(must(c.Get(r.ctx, prefix, etcd.WithPrefix(), etcd.WithCountOnly())).Count)
}
