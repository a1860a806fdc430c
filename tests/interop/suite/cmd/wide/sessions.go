package main

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"fmt"
	"net/http"
	"strings"
	"syscall"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	etcd "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

func leases(r *run, n int) {
	m, c := r.single("m", "")
	size, raw := count(n)+" leases", pb.NewLeaseClient(c.ActiveConnection())
	grant := func(from, n int, ttl int64, prefix string) {
		parallel(n, 256, func(i int) { must(raw.LeaseGrant(r.ctx, &pb.LeaseGrantRequest{ID: int64(from + i), TTL: ttl})) })
		r.putAll(c, n, func(i int) etcd.Op { return etcd.OpPut(prefix+key(i), "v", etcd.WithLease(etcd.LeaseID(from+i))) })
	}
	r.measure("lease grant, with a key", size, func() { grant(1, n, 3600, "/long") })
	r.measure("lease keepalive", size, func() {
		stream := must(raw.LeaseKeepAlive(r.ctx))
		parallel(2, 2, func(role int) {
			for i := range n {
				if role == 0 {
					check(stream.Send(&pb.LeaseKeepAliveRequest{ID: int64(1 + i)}))
				} else {
					expect("TTL", must(stream.Recv()).TTL, 3600)
				}
			}
		})
	})
	r.repeat("lease list", size, 5, func() { expect("leases", len(must(c.Leases(r.ctx)).Leases), n) })
	r.measure("lease timetolive", count(n/10), func() {
		parallel(n/10, 32, func(i int) { must(c.TimeToLive(r.ctx, etcd.LeaseID(1+i), etcd.WithAttachedKeys())) })
	})
	r.measure("leases, idle for 3 s", size, func() { time.Sleep(3 * time.Second) })
	r.measure("lease revoke", count(n/10), func() {
		parallel(n/10, 64, func(i int) { must(c.Revoke(r.ctx, etcd.LeaseID(1+i))) })
		r.flush()
	})
	grant(n+1, n/10, 11, "/short")
	r.measure("lease expiry", count(n/10)+" of "+count(n), func() {
		events(c.Watch(r.ctx, "/short", etcd.WithPrefix()), n/10)
		r.flush()
	})
	m.restart("restart with leases", size, syscall.SIGTERM)
}

func locks(r *run, n int) {
	_, c := r.single("m", "")
	sessions := make([]*concurrency.Session, n)
	parallel(n, 16, func(i int) { sessions[i] = must(concurrency.NewSession(c, concurrency.WithTTL(600))) })
	contend := func(name string, turn func(session *concurrency.Session)) {
		r.measure(name, fmt.Sprint(n, " clients ×3"), func() {
			parallel(n, n, func(i int) {
				for range 3 {
					turn(sessions[i])
				}
			})
		})
	}
	contend("lock under contention", func(session *concurrency.Session) {
		lock := concurrency.NewMutex(session, "/lock")
		check(lock.Lock(r.ctx))
		check(lock.Unlock(r.ctx))
	})
	contend("election under contention", func(session *concurrency.Session) {
		election := concurrency.NewElection(session, "/election")
		check(election.Campaign(r.ctx, "me"))
		check(election.Resign(r.ctx))
	})
	contend("Lock service under contention", func(session *concurrency.Session) {
		url := c.Endpoints()[0] + "/v3/lock/"
		reply := decode[struct{ Key string }](call(web, "POST", url+"lock", fmt.Sprintf(`{"name":"bA==","lease":"%d"}`, session.Lease())))
		call(web, "POST", url+"unlock", fmt.Sprintf(`{"key":%q}`, reply.Key))
	})
}

func users(r *run, n int) {
	m, c := r.single("m", "")
	size := fmt.Sprint(n, " roles")
	must(c.UserAdd(r.ctx, "root", "secret"))
	must(c.UserGrantRole(r.ctx, "root", "root"))
	must(c.UserAdd(r.ctx, "app", "secret"))
	r.measure("add users, roles and grants", size, func() {
		parallel(n, 8, func(i int) {
			name, prefix := fmt.Sprint("r", i), fmt.Sprintf("/t/%d/", i)
			must(c.RoleAdd(r.ctx, name))
			must(c.RoleGrantPermission(r.ctx, name, prefix, etcd.GetPrefixRangeEnd(prefix), etcd.PermissionType(etcd.PermReadWrite)))
			must(c.UserAddWithOptions(r.ctx, name, "", &etcd.UserAddOptions{NoPassword: true}))
			must(c.UserGrantRole(r.ctx, name, name))
			must(c.UserGrantRole(r.ctx, "app", name))
		})
	})
	people := max(n/50, 1)
	parallel(people, 1, func(i int) { must(c.UserAdd(r.ctx, fmt.Sprint("p", i), fmt.Sprint("secret", i))) })
	must(c.AuthEnable(r.ctx))
	for _, name := range []string{"first login", "repeated login"} {
		r.measure(name, fmt.Sprint(people, " users"), func() {
			parallel(people, 1, func(i int) { must(c.Authenticate(r.ctx, fmt.Sprint("p", i), fmt.Sprint("secret", i))) })
		})
	}
	requests := func(name string) {
		app := r.client(etcd.Config{Endpoints: []string{m.url}, Username: "app", Password: "secret"})
		r.settle()
		r.measure(name, size+" ×2k", func() {
			parallel(2000, 16, func(i int) {
				must(app.Put(r.ctx, fmt.Sprintf("/t/%d/k", i%n), "v"))
				must(app.Get(r.ctx, fmt.Sprintf("/t/%d/", i%n), etcd.WithPrefix()))
			})
		})
	}
	requests("put and range as a user")
	r.certificate("jwt", must(rsa.GenerateKey(rand.Reader, 2048)))
	m.flags += " --auth-token jwt,pub-key=jwt.pub,priv-key=jwt.key,sign-method=RS256"
	m.stop(syscall.SIGTERM)
	m.launch().ready()
	requests("put and range with a JWT")
}

func handshakes(r *run, n int) {
	for kind, private := range map[string]crypto.Signer{"ECDSA": must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader)), "RSA": must(rsa.GenerateKey(rand.Reader, 2048))} {
		m := r.plan(kind, fmt.Sprintf("--cert-file %s.crt --key-file %[1]s.key --trusted-ca-file %[1]s.crt --client-cert-auth", kind))
		m.tls, m.url = r.certificate(kind, private), strings.Replace(m.url, "http", "https", 1)
		m.launch().ready()
		r.settle()
		client := &http.Client{Transport: &http.Transport{TLSClientConfig: m.tls, DisableKeepAlives: true}}
		r.repeat("mutual TLS handshake, "+kind, "", n/2, func() { call(client, "GET", m.url+"/version", "") })
		if kind == "ECDSA" {
			c := m.client()
			r.fill(c, 10*n, 4096)
			r.repeat("range over TLS", count(10*n)+" of 4 KiB", 5, func() { r.expectRange(c, 10*n) })
			r.measure("open connections", count(n), func() { parallel(n, 4, func(int) { must(m.client().Get(r.ctx, "k")) }) })
		}
		m.stop(syscall.SIGKILL)
	}
}
