package packages

import (
	"context"
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"go.etcd.io/bbolt"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"mainstay.dev/tests/interop/suite/harness"
)

// TestArm64ExchangesFiles has each architecture read the directory, the snapshot and the backup
// that the other one has written.
func TestArm64ExchangesFiles(t *testing.T) {
	amd64, arm64 := programs(t)
	for name, c := range map[string]struct {
		writer, reader harness.Binary
		isEncrypted    bool
	}{
		"clear to arm64":       {amd64, arm64(smallBoard), false},
		"clear from arm64":     {arm64(largePages), amd64, false},
		"encrypted to arm64":   {amd64, arm64(midPages), true},
		"encrypted from arm64": {arm64(smallBoard), amd64, true},
	} {
		t.Run(name, func(t *testing.T) { exchangeFiles(t, c.writer, c.reader, c.isEncrypted) })
	}
}

func exchangeFiles(t *testing.T, writer, reader harness.Binary, isEncrypted bool) {
	ctx, dir := harness.Context(t, 15*limit), t.TempDir()
	command := func(bin harness.Binary, words string, more ...string) *exec.Cmd {
		cmd := exec.CommandContext(ctx, bin.Path, append(strings.Fields(words), more...)...)
		cmd.Dir = dir
		return cmd
	}
	await := func(bin harness.Binary, words string, more ...string) {
		insist(ctx, t, func() error {
			if out, err := command(bin, words, more...).CombinedOutput(); err != nil {
				return fmt.Errorf("%s: %w: %s", words, err, out)
			}
			return nil
		})
	}
	var key, backupKey []string
	flags := []string{"--backup-to", filepath.Join(dir, "backup"), "--backup-compress"}
	if isEncrypted {
		must(t, command(writer, "encryption new-key member.key"))
		public := regexp.MustCompile(`age1\w+`).FindString(must(t, command(writer, "backup new-key backup.key")))
		key, backupKey = []string{"--encryption-key-file", filepath.Join(dir, "member.key")}, []string{"--key-file=backup.key"}
		flags = append(append(flags, "--backup-encrypt-to", public), key...)
	}
	first := harness.Start(t, writer, harness.Options{Args: flags})
	client := first.Client(t)
	// Writes after the full backup are stored as deltas.
	await(reader, "backup verify --from backup")
	saved := fill(ctx, t, client, 1)
	must(t, command(writer, "etcdctl snapshot save snapshot.db --endpoints", first.Addr))
	must(t, command(reader, "etcdutl snapshot restore snapshot.db --data-dir of-snapshot", key...))
	await(reader, fmt.Sprint("restore --from backup --data-dir of-backup --keep-revisions --revision ", saved.revision), append(backupKey, key...)...)
	// After a kill, the newest writes are only in the log.
	last := fill(ctx, t, client, 2)
	first.Kill()
	if isClear := exec.Command("grep", "-rq", marker, first.DataDir).Run() == nil; isClear == isEncrypted || saved.hash == last.hash {
		t.Fatalf("the directory is in clear: %t; the states are %v and %v", isClear, saved, last)
	}

	for data, expected := range map[string]state{
		first.DataDir: last, filepath.Join(dir, "of-snapshot"): saved, filepath.Join(dir, "of-backup"): saved,
	} {
		second := harness.Start(t, reader, harness.Options{DataDir: data, Args: key})
		expect(ctx, t, second, expected)
		check(t, second.Stop())
	}
}

// TestArm64OpensLargePages opens a database as etcd writes it on a kernel with large pages. bbolt uses
// the kernel's page size as the page size of the database.
func TestArm64OpensLargePages(t *testing.T) {
	amd64, arm64 := programs(t)
	ctx, etcd := harness.Context(t, 15*limit), harness.MustEtcd(t, "3.7")
	for size, machine := range map[int]string{16 << 10: midPages, pageMax: largePages} {
		member := harness.Start(t, etcd, harness.Options{})
		written := fill(ctx, t, member.Client(t), 0)
		check(t, member.Stop())
		setPageSize(t, filepath.Join(member.DataDir, "member/snap/db"), size)
		for i, bin := range []harness.Binary{arm64(machine), amd64, etcd} {
			member = harness.Start(t, bin, harness.Options{DataDir: member.DataDir})
			expect(ctx, t, member, written)
			written = fill(ctx, t, member.Client(t), byte(i+1))
			check(t, member.Stop())
		}
	}
}

func setPageSize(t *testing.T, path string, size int) {
	t.Helper()
	from, err := bbolt.Open(path, 0o600, &bbolt.Options{ReadOnly: true})
	check(t, err)
	defer from.Close()
	to, err := bbolt.Open(path+".new", 0o600, &bbolt.Options{PageSize: size, NoFreelistSync: true})
	check(t, err)
	check(t, bbolt.Compact(to, from, 0))
	check(t, to.Close())
	check(t, os.Rename(path+".new", path))
}

// TestArm64InMixedCluster has members of both architectures lead in turn, with mutual TLS. Then two
// of them change their architecture.
func TestArm64InMixedCluster(t *testing.T) {
	amd64, arm64 := programs(t)
	ctx := harness.Context(t, 15*limit)
	// Emulated members are slow.
	cluster := harness.StartSecureCluster(t, []string{"--heartbeat-interval=200", "--election-timeout=5000"}, amd64, arm64(smallBoard), arm64(largePages))
	agree := func(writer int, seed byte) {
		written := fill(ctx, t, cluster.Members[writer].Client(t), seed)
		for _, member := range cluster.Members {
			expect(ctx, t, member, written)
		}
	}
	for i := range cluster.Members {
		cluster.Lead(ctx, i)
		agree((i+1)%3, byte(i))
	}
	cluster.Swap(0, arm64(midPages))
	cluster.Swap(1, amd64)
	agree(0, 3)
}

// marker is a part of each key.
const marker = "exchanged/"

// state describes the keys at a revision.
type state struct {
	revision int64
	// hash is the member's own hash of the history; sum is a checksum of the keys as a client reads
	// them.
	hash uint32
	sum  [sha256.Size]byte
}

// fill writes and deletes keys with arbitrary bytes, whose order would change if bytes were compared as
// signed. The values range from empty to several times the largest page size.
func fill(ctx context.Context, t *testing.T, client *harness.Client, seed byte) state {
	t.Helper()
	random := rand.NewChaCha8([32]byte{seed})
	lease, err := client.Lease.LeaseGrant(ctx, &pb.LeaseGrantRequest{TTL: 3600})
	check(t, err)
	var txn pb.TxnRequest
	for i := range 100 {
		put := &pb.PutRequest{Key: append([]byte(marker), byte(i*37), seed%2), Value: make([]byte, i*i/4), Lease: lease.ID * int64(i%2)}
		if i == 50 {
			put.Value = make([]byte, 3*pageMax+1)
		}
		_, _ = random.Read(put.Value)
		if txn.Success = append(txn.Success, &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: put}}); i%10 == 9 {
			_, err = client.KV.Txn(ctx, &txn)
			check(t, err)
			txn.Success = nil
		}
	}
	deleted, err := client.KV.DeleteRange(ctx, &pb.DeleteRangeRequest{Key: []byte(marker + "\x70"), RangeEnd: []byte(marker + "\x90")})
	if err != nil || deleted.Deleted == 0 {
		t.Fatalf("%v, %v", deleted, err)
	}
	return observe(ctx, t, client, deleted.Header.Revision)
}

func observe(ctx context.Context, t *testing.T, client *harness.Client, revision int64) state {
	t.Helper()
	keys, err := client.KV.Range(ctx, &pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}, Revision: revision})
	check(t, err)
	hash, err := client.Maintenance.HashKV(ctx, &pb.HashKVRequest{Revision: revision})
	check(t, err)
	var text []byte
	for _, kv := range keys.Kvs {
		text = fmt.Appendf(text, "%x %x %d %d %d %d\n", kv.Key, kv.Value, kv.CreateRevision, kv.ModRevision, kv.Version, kv.Lease)
	}
	return state{revision, hash.Hash, sha256.Sum256(text)}
}

func expect(ctx context.Context, t *testing.T, member *harness.Server, expected state) {
	t.Helper()
	if found := observe(ctx, t, member.Client(t), expected.revision); found != expected {
		t.Errorf("%s reads %x from %s, not %x", member.Bin.Label, found, member.DataDir, expected)
	}
}
