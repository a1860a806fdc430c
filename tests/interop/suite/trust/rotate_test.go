package trust

import (
	"cmp"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"mainstay.dev/tests/interop/starter"
	"mainstay.dev/tests/interop/suite/harness"
)

func TestEvidenceSurvivesARestart(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1)
	db1 := s.machines[0]
	s.run("cert user shop")
	s.found()
	stale := &tls.Config{RootCAs: x509.NewCertPool()}
	stale.RootCAs.AddCert(s.pair("ca").Leaf)
	old := s.pair("shop")
	s.connect(old, db1)
	for _, step := range []string{"trust", "issue"} {
		s.run("cert rotate-ca " + step)
		s.equip(db1)
	}
	s.awaitFile("db1/data/member/mainstay/clients.json", `"shop"`)
	db1.process.Kill()
	s.start(db1)
	s.refused("cert rotate-ca finish", "shop from 127.0.0.1, last seen")

	open := s.connect(old, db1)
	s.expect(s.pair("shop"), true)
	s.refused("cert rotate-ca finish", "shop from 127.0.0.1, 1 open connection at db1")
	s.check(open.Close())

	s.awaitFinding("handshakes-refused", "warn")
	for range 25 {
		_, err := get(stale, db1.URL())
		s.check(unless(err != nil, "the old authority has signed the member's certificate"))
	}
	s.refused("cert rotate-ca finish", "127.0.0.1 has refused a member's certificate")
	s.awaitFinding("handshakes-refused", "warn", "db1")

	s.stop(db1)
	records := s.read("db1/data/member/mainstay/clients.json")
	s.write("db1/data/member/mainstay/clients.json", records[:len(records)/2])
	s.start(db1)
	s.refused("cert rotate-ca finish", "know their clients only since")
	s.stop(db1)
	s.write("db1/data/member/mainstay/clients.json", records)
	s.start(db1)
	s.expect(s.pair("shop"), true)
	s.run("cert rotate-ca finish")

	open = s.connect(old, db1)
	s.equip(db1)
	s.run("cert rotate-ca finish")
	s.check(unless(ask(open) != nil, "a connection has outlived its authority"))
}

// A copy of the directory from before the rotation signs its lists with the old authority.
func TestARotationKeepsTheRevocationsOfAnOlderCopy(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1)
	db1 := s.machines[0]
	for _, name := range []string{"ann", "bob", "eve"} {
		s.run("cert user " + name)
	}
	s.write("kept/bob.crt", s.read("certs/bob.crt"))
	s.found()
	s.run("cert rotate-ca trust")
	s.equip(db1)
	s.check(os.CopyFS(s.path("second"), os.DirFS(s.path("certs"))))
	s.run("cert rotate-ca issue")
	s.equip(db1)
	ann, bob, eve := s.pair("ann"), s.pair("bob"), s.pair("eve")

	s.run("cert revoke ann kept/bob.crt --certs-dir second")
	s.refused("cert rotate-ca finish --yes", "only the old authority has revoked ann")
	s.run("cert sync")
	s.insist("cert rotate-ca finish --yes")
	s.run("cert revoke eve --certs-dir second")
	s.equip(db1)
	s.refused("cert rotate-ca finish", "only the old authority has revoked eve")
	s.run("cert sync")
	s.insist("cert rotate-ca finish")
	for _, pair := range []tls.Certificate{ann, bob, eve} {
		s.expect(pair, false)
	}
	s.expect(s.pair("root"), true)
}

func TestAnInterruptedFinishLeavesNothingToTheNextRotation(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1)
	s.found()
	for range 2 {
		old := s.pair("root")
		for _, step := range []string{"trust", "issue"} {
			s.insist("cert rotate-ca " + step)
			s.equip(s.machines[0])
		}
		certificate, key := s.read("certs/next/previous.crt"), s.read("certs/next/previous.key")
		s.insist("cert rotate-ca finish --yes")
		s.equip(s.machines[0])
		s.insist("cert rotate-ca finish")
		s.expect(old, false)
		s.expect(s.pair("root"), true)
		s.write("certs/next/previous.crt", certificate)
		s.write("certs/next/previous.key", key)
	}
	out := s.run("cert revoke root --replaced")
	s.check(unless(strings.Contains(out, "its present key stays valid"), "no warning: %s", out))
}

func TestANamesakeDoesNotHideTheEndOfAnAuthority(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1)
	ca := s.pair("ca")
	template := *ca.Leaf
	template.NotBefore, template.NotAfter = time.Now().AddDate(-1, 0, 0), time.Now().AddDate(0, 0, 5)
	der, err := x509.CreateCertificate(rand.Reader, &template, &template, ca.Leaf.PublicKey, ca.PrivateKey)
	s.check(err)
	s.run("cert init --dir other")
	s.write("db1/certs/ca.crt", slices.Concat(s.read("other/ca.crt"), pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})))
	s.found()
	s.awaitFinding("authority-certificate", "warn", "db1")
}

// apiServer is the real kube-apiserver if KUBE_APISERVER names it, and else ours.
type apiServer struct {
	*site
	listens string
	process *starter.Process
}

func (a *apiServer) restart() {
	if a.process != nil {
		a.process.Kill()
	}
	var stores []string
	for _, m := range a.machines {
		stores = append(stores, m.URL())
	}
	_, port, _ := strings.Cut(a.listens, ":")
	a.write("tokens.csv", []byte("admin,admin,1,system:masters\n"))
	cmd := exec.Command(cmp.Or(os.Getenv("KUBE_APISERVER"), a.binary), "--etcd-servers="+strings.Join(stores, ","),
		"--etcd-cafile=certs/ca.crt", "--etcd-certfile=certs/kube.crt", "--etcd-keyfile=certs/kube.key",
		"--bind-address=127.0.0.1", "--advertise-address=192.0.2.1", "--secure-port="+port, "--permit-port-sharing", "--cert-dir=api", "--token-auth-file=tokens.csv",
		"--service-account-issuer=https://kubernetes.default.svc", "--service-account-key-file=certs/kube.crt",
		"--service-account-signing-key-file=certs/kube.key", "--service-cluster-ip-range=10.0.0.0/16", "--authorization-mode=RBAC")
	cmd.Dir, cmd.Args[0] = a.dir, "kube-apiserver"
	a.process = starter.Run(a, cmd)
	a.check(a.process.Await(a.Context(), 3*time.Minute, starter.Serves("https://"+a.listens+"/readyz", "admin")))
}

func (a *apiServer) writes() {
	a.Helper()
	config := &tls.Config{InsecureSkipVerify: true, CurvePreferences: []tls.CurveID{tls.X25519MLKEM768}}
	client := http.Client{Transport: &http.Transport{TLSClientConfig: config, DisableKeepAlives: true}, Timeout: 20 * time.Second}
	a.await(func() error {
		request, _ := http.NewRequest(http.MethodPost, "https://"+a.listens+"/api/v1/namespaces", strings.NewReader(`{"metadata": {"generateName": "n"}}`))
		request.Header = http.Header{"Authorization": {"Bearer admin"}, "Content-Type": {"application/json"}}
		response, err := client.Do(request)
		if err != nil {
			return err
		}
		defer response.Body.Close()
		return unless(response.StatusCode == http.StatusCreated, "a write gets %s", response.Status)
	})
}

// TestEtcdAndAPIServer follows docs/certificates.md on a cluster whose third member is etcd.
func TestEtcdAndAPIServer(t *testing.T) {
	t.Parallel()
	s := newSite(t, 3)
	etcd := s.machines[2]
	launchEtcd := func() {
		s.launch(etcd, harness.MustEtcd(t, "3.7").Path, append(flagged(etcd), starter.InitialCluster(s.machines...), "--client-crl-file=certs/ca.crl", "--peer-crl-file=certs/ca.crl")...)
	}
	restartEtcd := func() {
		etcd.process.Kill()
		launchEtcd()
		s.awaitLog(etcd, ready)
		s.insist("put a b --endpoints https://" + etcd.Addr)
	}
	step := func(line string) {
		s.run("cert rotate-ca " + line)
		for _, m := range s.machines {
			s.equip(m)
		}
	}
	revoke := func(name string) {
		s.refused("cert revoke "+name, "db3 runs etcd or an earlier release, and still accepts")
		s.refused("cert sync", "still accepts")
		s.copy(etcd, "ca.crl")
		s.run("cert sync")
	}
	for _, line := range []string{"user kube", "user ann", "user bob", "sync --offline"} {
		s.run("cert " + line)
	}
	ann, bob, root := s.pair("ann"), s.pair("bob"), s.pair("root")
	s.copy(etcd, "ca.crl")
	launchEtcd()
	s.found()
	api := &apiServer{site: s, listens: starter.KeepAddress(s)}
	api.restart()

	s.refused("cert revoke db3", "would cut off db3")
	revoke("ann")
	s.expect(ann, false)
	s.expect(bob, true)
	api.writes()

	step("trust")
	s.refused("cert rotate-ca issue", "not trusted at db3")
	restartEtcd()
	api.restart()
	step("issue")
	revoke("bob")
	s.expect(ann, false)
	s.expect(bob, false)
	api.writes()
	s.refused("cert rotate-ca finish", "old certificate: kube from 127.0.0.1")
	api.restart()
	s.refused("cert rotate-ca finish", "not done: db3 runs etcd")
	step("finish --yes")
	s.refused("cert rotate-ca finish", "still trusted at db3")
	restartEtcd()
	s.run("cert rotate-ca finish")
	s.expect(root, false)

	// No connection of before the rotation is left.
	for _, m := range s.machines[:2] {
		s.stop(m)
		s.start(m)
	}
	api.writes()

	// etcd cannot refuse a name whose certificates the directory has forgotten, whatever else the list holds.
	for _, name := range []string{"cay", "dan"} {
		s.run("cert user " + name)
	}
	revoke("cay")
	s.write("kept/dan.crt", s.read("certs/dan.crt"))
	s.run("cert revoke dan --offline")
	s.copy(etcd, "ca.crl")
	for _, record := range []string{"issued/dan", "earlier/dan", "dan.crt", "revoked"} {
		s.check(os.RemoveAll(s.path("certs/" + record)))
	}
	s.refused("cert sync", "knows only serial numbers")
	s.run("cert revoke kept/dan.crt --offline")
	s.copy(etcd, "ca.crl")
	s.insist("cert sync")
}
