package recovery

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"mainstay.dev/tests/interop/suite/harness"
)

// TestCertificates runs a cluster of etcd and Mainstay with certificates from `mainstay cert`. A Go
// client authenticates as a user with its certificate.
func TestCertificates(t *testing.T) {
	t.Parallel()
	ours, dir := target(t), filepath.Join(t.TempDir(), "certs")
	file := func(name string) string { return filepath.Join(dir, name) }
	mainstay(t, "cert", "init", "--dir", dir)
	mainstay(t, "cert", "member", "member", "127.0.0.1", "--dir", dir)
	refused(t, "member.crt exists, and was left as it is", "cert", "member", "member", "--dir", dir)
	certs, err := harness.OpenTLS(file("ca.crt"), file("member.crt"), file("member.key"))
	if err != nil {
		t.Fatal(err)
	}
	cluster := harness.StartSecuredCluster(t, certs, nil, ours, harness.MustEtcd(t, "3.7"), ours)
	ctx, c := harness.Context(t, limit), cluster.Members[0].Client(t)
	put(t, c, "k")
	if _, err := c.Auth.RoleAdd(ctx, &pb.AuthRoleAddRequest{Name: "reader"}); err != nil {
		t.Fatal(err)
	}
	at := []string{"--dir", dir, "--endpoints", "https://" + cluster.Members[1].Addr,
		"--cacert", file("ca.crt"), "--cert", file("member.crt"), "--key", file("member.key")}
	grant := append([]string{"cert", "user", "ann", "--role", "reader"}, at...)
	refused(t, "authentication is not enabled", grant...)
	// This would fail if the refusal had left a file.
	mainstay(t, append(grant, "--yes")...)
	user, err := c.Auth.UserGet(ctx, &pb.AuthUserGetRequest{Name: "ann"})
	if err != nil || len(user.Roles) != 1 || user.Roles[0] != "reader" {
		t.Errorf("the user is %v, %v", user, err)
	}

	before, err := os.ReadFile(file("member.crt"))
	if err != nil {
		t.Fatal(err)
	}
	mainstay(t, "cert", "renew", "member", "ca", "--days", "9000", "--dir", dir)
	after, err := os.ReadFile(file("member.crt"))
	if err != nil || string(after) == string(before) {
		t.Errorf("the certificate is the old one, %v", err)
	}
	// Running members use the new certificate, and accept certificates of both the old and the new CA.
	put(t, cluster.Members[1].Client(t), "k")
	ann, err := harness.OpenTLS(file("ca.crt"), file("ann.crt"), file("ann.key"))
	if err != nil {
		t.Fatal(err)
	}
	for _, member := range cluster.Members {
		c, err := harness.Dial(member.Addr, ann.Dial())
		if err != nil {
			t.Fatal(err)
		}
		put(t, c, "k")
		_ = c.Close()
	}
	if shown := mainstay(t, "cert", "show", "--dir", dir); strings.Count(shown, "\n") != 4 {
		t.Errorf("a head, the authority, a member and a user are not in\n%s", shown)
	}
}
