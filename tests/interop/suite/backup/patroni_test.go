package backup

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"mainstay.dev/tests/interop/starter"
	"mainstay.dev/tests/interop/suite/harness"
)

// The store is away for less than retry_timeout, so no primary demotes itself. Replication has no
// timeouts, so a paused sender is not replaced.
const patroniSettings = `
scope: shop
name: NAME
restapi: {listen: "API", connect_address: "API"}
STORE
bootstrap:
  dcs:
    ttl: 130
    loop_wait: 2
    retry_timeout: 60
    postgresql:
      use_pg_rewind: true
      parameters: {wal_sender_timeout: 0, wal_receiver_timeout: 0, wal_keep_size: 256MB, fsync: "off"}
  initdb: [data-checksums, no-sync, {locale: C}]
postgresql:
  listen: "127.0.0.1:PORT"
  connect_address: "127.0.0.1:PORT"
  bin_dir: "PROGRAMS"
  data_dir: "FOLDER/data"
  pgpass: "FOLDER/pgpass"
  parameters: {unix_socket_directories: "FOLDER"}
  basebackup: {checkpoint: fast}
  pg_hba: ["local all all trust", "host all all 127.0.0.1/32 trust", "host replication all 127.0.0.1/32 trust"]
  authentication:
    superuser: {username: postgres}
    replication: {username: replicator, password: unused}
`

// TestPatroni restores the store to a moment before a switchover, while the former primary lags.
// Patroni keeps running. POSTGRES_BIN is the directory with PostgreSQL's programs.
func TestPatroni(t *testing.T) {
	if os.Getenv("POSTGRES_BIN") == "" {
		t.Skip("it takes minutes: set POSTGRES_BIN")
	}
	t.Run("rows are kept", func(t *testing.T) { testPatroni(t, "b", "10000") })
	t.Run("the exact state loses them", func(t *testing.T) { testPatroni(t, "a", "0", "--exact") })
}

func testPatroni(t *testing.T, leader, rows string, flags ...string) {
	target := t.TempDir()
	store := harness.Start(t, harness.MustTarget(t), harness.Options{Args: []string{"--backup-to", target}})
	reached(t, target, 1)
	section := fmt.Sprintf("etcd3: {host: %q}", store.Addr)
	a := startPatroni(t, "a", section)
	a.awaits("select pg_is_in_recovery()", "f")
	b := startPatroni(t, "b", section)
	const streams = "select status from pg_stat_wal_receiver"
	b.awaits(streams, "streaming")
	a.query("create table orders (id int)")
	b.awaits("select count(*) from orders", "0")
	moment := newest(t, store.Client(t))

	patiently(t, "the switchover", func() bool {
		reply, err := http.Post("http://"+a.api+"/switchover", "application/json", strings.NewReader(`{"leader":"a","candidate":"b"}`))
		if err == nil {
			_, _ = io.Copy(io.Discard, reply.Body)
			_ = reply.Body.Close()
		}
		return b.query("select pg_is_in_recovery()") == "f"
	})
	a.awaits(streams, "streaming")
	b.awaits("select replay_lsn = pg_current_wal_lsn() from pg_stat_replication", "t")
	sender, err := strconv.Atoi(b.query("select pid from pg_stat_replication"))
	must(t, err)
	must(t, syscall.Kill(sender, syscall.SIGSTOP))
	resume := func() { _ = syscall.Kill(sender, syscall.SIGCONT) }
	t.Cleanup(resume)
	equal(t, b.query("insert into orders select generate_series(1, 10000)"), "INSERT 0 10000")
	equal(t, a.query("select count(*) from orders"), "0")

	reached(t, target, newest(t, store.Client(t)))
	store.Kill()
	must(t, os.RemoveAll(store.DataDir))
	t.Log(mainstay(t, append([]string{"restore", "--from", target, "--revision", fmt.Sprint(moment), "--data-dir", store.DataDir,
		"--name", "m0", "--initial-cluster", "m0=http://" + store.PeerAddr}, flags...)...))
	c := store.StartAgain(t).Client(t)

	var holder string
	patiently(t, "a leader", func() bool {
		reply, err := c.KV.Range(harness.Context(t, time.Minute), &pb.RangeRequest{Key: []byte("/service/shop/leader")})
		if err == nil && len(reply.Kvs) > 0 {
			holder = string(reply.Kvs[0].Value)
		}
		return holder != ""
	})
	equal(t, holder, leader)
	primary, replica := b, a
	if leader == "a" {
		primary, replica = a, b
	}
	primary.awaits("select pg_is_in_recovery()", "f")
	resume()
	// A row that is written now arrives after all others.
	equal(t, primary.query("create table afterwards as select 1 as id"), "SELECT 1")
	replica.awaits("select id from afterwards", "1")
	equal(t, primary.query("select count(*) from orders"), rows)
	equal(t, replica.query("select count(*) from orders"), rows)
}

// database is a PostgreSQL server that Patroni runs.
type database struct {
	t         *testing.T
	api, port string
}

func startPatroni(t *testing.T, name, store string) database {
	// Another user cannot enter the directories of a test.
	folder, err := os.MkdirTemp("", "patroni")
	must(t, err)
	t.Cleanup(func() {
		// PostgreSQL outlives Patroni.
		text, _ := os.ReadFile(filepath.Join(folder, "data", "postmaster.pid"))
		first, _, _ := strings.Cut(string(text), "\n")
		if pid, err := strconv.Atoi(first); err == nil && pid > 0 && syscall.Kill(pid, syscall.SIGQUIT) == nil {
			patiently(t, "the end of PostgreSQL", func() bool {
				_, err := os.Stat(filepath.Join(folder, "data", "postmaster.pid"))
				return err != nil
			})
		}
		_ = os.RemoveAll(folder)
	})
	port, err := starter.KeepPort(t)
	must(t, err)
	d := database{t, starter.KeepAddress(t), fmt.Sprint(port)}
	settings := strings.NewReplacer("NAME", name, "API", d.api, "STORE", store, "PORT", d.port,
		"PROGRAMS", os.Getenv("POSTGRES_BIN"), "FOLDER", folder).Replace(patroniSettings)
	must(t, os.WriteFile(filepath.Join(folder, "patroni.yml"), []byte(settings), 0o644))
	cmd := exec.Command("patroni", "patroni.yml")
	cmd.Dir, cmd.Env = folder, []string{"PATH=/usr/bin:/bin", "HOME=" + folder}
	if os.Geteuid() == 0 {
		// PostgreSQL refuses to run as root.
		account, err := user.Lookup("postgres")
		must(t, err)
		uid, _ := strconv.Atoi(account.Uid)
		gid, _ := strconv.Atoi(account.Gid)
		must(t, os.Chown(folder, uid, gid))
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}}
	}
	starter.Run(t, cmd)
	return d
}

// query returns the result of a statement, or its error.
func (d database) query(statement string) string {
	out, _ := exec.CommandContext(harness.Context(d.t, time.Minute), filepath.Join(os.Getenv("POSTGRES_BIN"), "psql"),
		"-XAt", "-h", "127.0.0.1", "-p", d.port, "-U", "postgres", "-c", statement).CombinedOutput()
	return strings.TrimSpace(string(out))
}

func (d database) awaits(statement, result string) {
	d.t.Helper()
	patiently(d.t, statement+" is "+result, func() bool { return d.query(statement) == result })
}

// patiently waits for a step of Patroni, which takes several of its loops.
func patiently(t *testing.T, what string, holds func() bool) {
	t.Helper()
	starter.Until(t, 5*time.Minute, what, holds)
}
