package moving

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"mainstay.dev/tests/interop/starter"
	"mainstay.dev/tests/interop/suite/harness"
)

func everything(t *testing.T, c *harness.Client) *pb.RangeResponse {
	t.Helper()
	return ok(c.KV.Range(t.Context(), &pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}}))(t)
}

// TestCopy also starts etcd on a copy, which keeps the way back open.
func TestCopy(t *testing.T) {
	t.Parallel()
	source := harness.Start(t, harness.MustEtcd(t, "3.5"), harness.Options{})
	c := source.Client(t)
	lease := ok(c.Lease.LeaseGrant(t.Context(), &pb.LeaseGrantRequest{TTL: 900}))(t).ID
	var together pb.TxnRequest
	for i := range 120 {
		request := &pb.PutRequest{Key: []byte{byte(i * 17), 0xff}, Value: make([]byte, i*50), Lease: lease * int64(i%2)}
		together.Success = append(together.Success, &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: request}})
	}
	ok(c.KV.Txn(t.Context(), &together))(t)
	for _, key := range []string{"\x00", "twice", "twice", "gone"} {
		put(t, c, key, key)
	}
	ok(c.KV.DeleteRange(t.Context(), &pb.DeleteRangeRequest{Key: []byte("gone")}))(t)
	before := everything(t, c)
	harness.EachServer(t, func(t *testing.T, bin harness.Binary) {
		dir := filepath.Join(t.TempDir(), "data")
		expect(t, 0, "122 keys copied and verified, 60 with a lease", "migrate", "from", source.Addr, "--data-dir", dir, "--quiet-for=0s")
		expect(t, 0, "", "migrate", "check", dir)
		copied := harness.Start(t, bin, harness.Options{DataDir: dir}).Client(t)
		if after := everything(t, copied); fmt.Sprint(after.Kvs) != fmt.Sprint(before.Kvs) || after.Header.Revision < before.Header.Revision+1e9 {
			t.Fatal("the copy differs, at", after.Header)
		}
		if _, err := copied.KV.Range(t.Context(), &pb.RangeRequest{Key: []byte("gone"), Revision: before.Header.Revision}); !strings.Contains(fmt.Sprint(err), "compacted") {
			t.Error("a revision of the source:", err)
		}
		if life := ok(copied.Lease.LeaseTimeToLive(t.Context(), &pb.LeaseTimeToLiveRequest{ID: lease, Keys: true}))(t); life.GrantedTTL != 900 || len(life.Keys) != 60 {
			t.Error(life)
		}
	})
}

func TestCopyNotDone(t *testing.T) {
	t.Parallel()
	source := harness.Start(t, harness.MustEtcd(t, "3.7"), harness.Options{})
	c := source.Client(t)
	dir := t.TempDir()
	from := []string{"migrate", "from", source.Addr, "--data-dir", dir, "--quiet-for=2s"}
	stop := write(t, c)
	expect(t, 1, "still written to", from...)
	expect(t, 0, "copied and verified", append(from, "--allow-writes", "--data-dir", t.TempDir())...)
	stop()
	expect(t, 2, "not empty", append(from, "--data-dir", source.DataDir)...)
	expect(t, 2, "the address of a source", append(from, "--context=other")...)
	enableUsers(t, c)
	expect(t, 1, "--without-users", append(from, "--user=root:secret")...)
	if left := ok(os.ReadDir(dir))(t); len(left) > 0 {
		t.Fatal(left)
	}
	expect(t, 0, "copied and verified", append(from, "--user=root:secret", "--without-users", "--quiet-for=0s")...)
}

// TestV2ClientsBlock also follows the advice.
func TestV2ClientsBlock(t *testing.T) {
	t.Parallel()
	etcd := harness.MustEtcd(t, "3.5")
	old := alone(t, etcd, "--enable-v2")
	r := newTrial(t, old, nil).start()
	r.agrees(old.Client(t))
	for _, method := range []string{http.MethodPut, http.MethodDelete} {
		request := ok(http.NewRequest(method, "http://"+old.Addr+"/v2/keys/leader?value=a", nil))(t)
		must(t, ok(http.DefaultClient.Do(request))(t).Body.Close())
	}
	put(t, old.Client(t), "later", "")
	r.ends(old.Client(t), 1, 1, "BLOCKS: clients use the v2 API")
	must(t, old.Stop())
	expect(t, 1, "PUT /v2/keys/leader", "migrate", "check", old.DataDir)
	must(t, harness.Start(t, etcd, harness.Options{DataDir: old.DataDir, Args: []string{"--snapshot-count=1"}}).Stop())
	expect(t, 0, "", "migrate", "check", old.DataDir)
}

// TestJoinWithPassword is what a new pod does in a release that comes from Bitnami's chart.
func TestJoinWithPassword(t *testing.T) {
	t.Parallel()
	first := alone(t, harness.MustEtcd(t, "3.6"))
	enableUsers(t, first.Client(t))
	url := "http://" + starter.KeepAddress(t)
	join := []string{"server", "--join", first.Addr, "--data-dir", t.TempDir(), "--listen-client-urls", url, "--advertise-client-urls", url,
		"--listen-peer-urls", "http://" + starter.KeepAddress(t)}
	expect(t, 1, "--root-password-file", join...)
	file := filepath.Join(t.TempDir(), "password")
	must(t, os.WriteFile(file, []byte("wrong"), 0o600))
	expect(t, 1, "does not hold the password", append(join, "--root-password-file", file)...)
	must(t, os.WriteFile(file, []byte("\ufeffsecret\r\n"), 0o600))
	starter.Run(t, command(t, append(join, "--root-password-file", file)...))
	ok(first.AwaitLog(t.Context(), limit, `(promote member)`))(t)
}

func TestOnlyEndedLeasesExcuseDeletions(t *testing.T) {
	t.Parallel()
	source := alone(t, harness.MustEtcd(t, "3.7"))
	c := source.Client(t)
	lease := ok(c.Lease.LeaseGrant(t.Context(), &pb.LeaseGrantRequest{TTL: 900}))(t).ID
	during := func(text string, change func()) string {
		ok(c.KV.Put(t.Context(), &pb.PutRequest{Key: []byte("lock"), Lease: lease}))(t)
		dir := t.TempDir()
		copying := starter.Run(t, command(t, "migrate", "from", source.Addr, "--data-dir", dir, "--quiet-for=4s"))
		ok(copying.AwaitLog(t.Context(), limit, "copying"))(t)
		must(t, copying.Pause())
		change()
		must(t, copying.Resume())
		await(t, "the copy", func() bool { return !copying.Running() })
		if !strings.Contains(copying.Log(), text) {
			t.Fatal("expected", text)
		}
		return dir
	}
	during("still written to", func() { ok(c.KV.DeleteRange(t.Context(), &pb.DeleteRangeRequest{Key: []byte("lock")}))(t) })
	dir := during("copied and verified", func() { ok(c.Lease.LeaseRevoke(t.Context(), &pb.LeaseRevokeRequest{ID: lease}))(t) })
	copied := harness.Start(t, harness.MustTarget(t), harness.Options{DataDir: dir}).Client(t)
	await(t, "the end of the lock", func() bool { return everything(t, copied).Count == 0 })
}

// TestCheckWithFewRights runs the check as a user who may read all but one part of the directory.
func TestCheckWithFewRights(t *testing.T) {
	t.Parallel()
	server := harness.Start(t, harness.MustEtcd(t, "3.7"), harness.Options{Args: []string{"--snapshot-count=1"}})
	put(t, server.Client(t), "k", "v")
	must(t, server.Stop())
	check := func() (string, error) {
		cmd := command(t, "migrate", "check", server.DataDir)
		if os.Geteuid() == 0 {
			// Without these, root has only the rights of a file's owner.
			cmd = exec.Command("setpriv", append([]string{"--inh-caps=-all", "--bounding-set=-dac_override,-dac_read_search"}, cmd.Args...)...)
		}
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
	ok(check())(t)
	snaps := ok(filepath.Glob(filepath.Join(server.DataDir, "member/snap/*.snap")))(t)
	for path, mode := range map[string]os.FileMode{snaps[len(snaps)-1]: 0, filepath.Join(server.DataDir, "member/snap"): 0o100} {
		must(t, os.Chmod(path, mode))
		if out, err := check(); err == nil || !strings.Contains(out, path+" cannot be checked") {
			t.Errorf("%s: %v: %s", path, err, out)
		}
		must(t, os.Chmod(path, 0o700))
	}
}
