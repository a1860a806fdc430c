package service

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/metadata"

	"mainstay.dev/tests/interop/suite/harness"
)

const learned = `"founding":"[0-9a-f]{16}"`

func three(t *testing.T, args ...string) *harness.Cluster {
	t.Parallel()
	bin := mainstay(t)
	return harness.StartCluster(t, args, bin, bin, bin)
}

func killAll(c *harness.Cluster) {
	for _, s := range c.Members {
		s.Kill()
	}
}

// asEtcd makes the next start of these members one under the name etcd, where a majority creates a cluster.
func asEtcd(t *testing.T, members ...*harness.Server) {
	for _, s := range members {
		s.Bin = harness.Binary{Label: s.Bin.Label, Path: harness.OurCtl(t, "etcd")}
	}
}

// Two members come back empty, and serve nothing before the third has said that it has no data either.
func TestEmptyMajorityWaits(t *testing.T) {
	c := three(t)
	put(t, c.Members[2].Client(t), "old/a", 1)
	check(t, c.Members[2].Stop())
	killAll(c)
	for i := range 2 {
		check(t, os.RemoveAll(c.Members[i].DataDir))
		awaitLog(t, c.Respawn(i), "will not create a cluster while other members may have data")
	}
	awaitPage(t, c.Members[0], "/mainstay/findings", "creates no cluster")
	c.Respawn(2)
	for _, s := range c.Members[:2] {
		awaitExit(t, s, "has already been bootstrapped")
	}
}

// Two members go on from old copies, in the same term as the writes that only the third has. Each side keeps its keys.
func TestMajorityFromOldCopies(t *testing.T) {
	t.Parallel()
	for name, isRunning := range map[string]bool{"it returns": false, "it was paused": true} {
		t.Run(name, func(t *testing.T) {
			c := three(t, "--replace-lost-member", "--snapshot-count=100", "--snapshot-catchup-entries=5")
			killAll(c)
			for _, s := range c.Members[:2] {
				check(t, exec.Command("cp", "-a", "--sparse=always", s.DataDir, s.DataDir+".old").Run())
			}
			awaitServing(t, c.Respawn(0), c.Respawn(1), c.Respawn(2))
			newest := c.Members[2]
			put(t, newest.Client(t), "new/a", 1)
			if isRunning {
				newest.Signal(syscall.SIGSTOP)
			} else {
				check(t, newest.Stop())
			}
			for _, s := range c.Members[:2] {
				s.Kill()
				check(t, os.RemoveAll(s.DataDir))
				check(t, os.Rename(s.DataDir+".old", s.DataDir))
			}
			awaitServing(t, c.Respawn(0), c.Respawn(1))
			// So many that the leader would replace the database of the third.
			for client, i := c.Members[0].Client(t), 0; i < 250; i++ {
				put(t, client, "old/a", 1)
			}
			if isRunning {
				newest.Signal(syscall.SIGCONT)
				awaitExit(t, newest, "2 of 3 voters hold other data")
			}
			newest = c.Respawn(2)
			awaitPage(t, newest, "/mainstay/findings", "have committed different entries")
			awaitPage(t, c.Members[0], "/mainstay/findings", "other-founding")
			newest.Kill()
			failsWith(t, "have committed different entries", "doctor", "--endpoints", c.Members[0].Addr)
			killAll(c)
			awaitServing(t, c.Respawn(2, "--force-new-cluster"))
			wantKeys(t, c.Members[2], "new/", 1)
			wantKeys(t, c.Members[2], "old/", 0)
		})
	}
}

// Two members come back empty. Whichever log is longer, each side keeps its keys.
func TestSecondFounding(t *testing.T) {
	t.Parallel()
	for name, writes := range map[string]int{"shorter log": 3, "longer log": 40, "shortened log": 250} {
		t.Run(name, func(t *testing.T) {
			c := three(t, "--snapshot-count=100", "--snapshot-catchup-entries=5")
			write := func(s *harness.Server, prefix string, keys int) {
				client := s.Client(t)
				for i := range keys {
					put(t, client, prefix+string(rune('a'+i)), 1)
				}
			}
			write(c.Members[2], "old/", 20)
			check(t, c.Members[2].Stop())
			killAll(c)
			check(t, os.RemoveAll(c.Members[0].DataDir))
			// Those who know only etcd leave Mainstay's own files.
			check(t, os.RemoveAll(filepath.Join(c.Members[1].DataDir, "member/wal")))
			check(t, os.RemoveAll(filepath.Join(c.Members[1].DataDir, "member/snap")))
			asEtcd(t, c.Members[:2]...)
			awaitServing(t, c.Respawn(0), c.Respawn(1))
			write(c.Members[0], "new/", writes)

			survivor := c.Respawn(2)
			awaitPage(t, survivor, "/mainstay/findings", "other-founding")
			awaitPage(t, c.Members[0], "/mainstay/findings", "other-founding")
			wantKeys(t, c.Members[1], "new/", int64(writes))
			wantKeys(t, c.Members[1], "old/", 0)

			failsWith(t, "belongs to founding", "doctor", "--endpoints", survivor.Addr)

			killAll(c)
			failsWith(t, "created more than once", "recover", "plan", c.Members[0].DataDir, survivor.DataDir)
			awaitServing(t, c.Respawn(2, "--force-new-cluster"))
			wantKeys(t, c.Members[2], "old/", 20)
			wantKeys(t, c.Members[2], "new/", 0)
		})
	}
}

// The forced start removes the two that have come back empty, so they must stop.
func TestForcedStartEndsSecondFounding(t *testing.T) {
	c := three(t)
	put(t, c.Members[0].Client(t), "old/a", 1)
	check(t, c.Members[0].Stop())
	killAll(c)
	check(t, os.RemoveAll(c.Members[1].DataDir))
	check(t, os.RemoveAll(c.Members[2].DataDir))
	asEtcd(t, c.Members[1:]...)
	awaitServing(t, c.Respawn(1), c.Respawn(2))
	awaitServing(t, c.Respawn(0, "--force-new-cluster"))
	awaitExit(t, c.Members[1], "permanently removed")
	awaitExit(t, c.Members[2], "permanently removed")
	wantKeys(t, c.Members[0], "old/", 1)
}

// Two sides that cannot reach each other serve under one cluster id. Only a command that asks both can tell.
func TestSplitClusterIsNotHealthy(t *testing.T) {
	c := three(t)
	killAll(c)
	awaitServing(t, c.Respawn(0, "--force-new-cluster", "--listen-peer-urls=http://127.0.0.1:0"))
	awaitServing(t, c.Respawn(1), c.Respawn(2))
	all := "--endpoints=" + c.Members[0].Addr + "," + c.Members[1].Addr + "," + c.Members[2].Addr
	failsWith(t, "2 different clusters", "doctor", all)
	failsWith(t, "does not list this member", "health", all)
}

// A restore that knows only etcd's directories leaves the checksums of the earlier log.
func TestRestoreBesideOldChecksums(t *testing.T) {
	t.Parallel()
	bin := mainstay(t)
	c := harness.StartCluster(t, nil, bin)
	s := c.Members[0]
	run := func(args ...string) {
		if said, err := exec.CommandContext(t.Context(), bin.Path, args...).CombinedOutput(); err != nil {
			t.Fatalf("%v: %v\n%s", args, err, said)
		}
	}
	put(t, s.Client(t), "kept/a", 1)
	file := filepath.Join(t.TempDir(), "snapshot")
	run("etcdctl", "--endpoints", s.Addr, "snapshot", "save", file)
	members, err := s.Client(t).Cluster.MemberList(t.Context(), &pb.MemberListRequest{})
	check(t, err)
	url := members.Members[0].PeerURLs[0]
	restore := func() {
		put(t, c.Members[0].Client(t), "lost/a", 1)
		check(t, c.Members[0].Stop())
		dir := filepath.Join(t.TempDir(), "restored")
		run("etcdutl", "snapshot", "restore", file, "--data-dir", dir, "--name=m0", "--initial-cluster=m0="+url,
			"--initial-advertise-peer-urls", url, "--initial-cluster-token=interop")
		for _, part := range []string{"member/snap", "member/wal"} {
			check(t, os.RemoveAll(filepath.Join(s.DataDir, part)))
			check(t, os.Rename(filepath.Join(dir, part), filepath.Join(s.DataDir, part)))
		}
	}
	// The earlier log is first that of a first start, and then itself a restored one.
	for _, etcdFirst := range []bool{false, false, true} {
		restore()
		if etcdFirst {
			c.Revive(0, harness.MustEtcd(t, "3.7"))
			check(t, c.Members[0].Stop())
			c.Members[0].Bin = bin
		}
		awaitServing(t, c.Respawn(0))
		awaitLog(t, c.Members[0], "checksums of the earlier log")
		wantKeys(t, c.Members[0], "kept/", 1)
		wantKeys(t, c.Members[0], "lost/", 0)
	}

	// A restored log that has lost its end is still damaged, also beside a database without checksums.
	segments, err := filepath.Glob(filepath.Join(s.DataDir, "member/wal/*.wal"))
	check(t, err)
	older, err := os.ReadFile(segments[0])
	check(t, err)
	put(t, c.Members[0].Client(t), "kept/b", 1)
	check(t, c.Members[0].Stop())
	check(t, os.WriteFile(segments[0], older, 0o600))
	check(t, os.Remove(filepath.Join(s.DataDir, "member/mainstay/db.sums")))
	awaitExit(t, c.Respawn(0), "according to the checksums in the side file")
}

func TestFoundingAfterEtcd(t *testing.T) {
	long(t)
	t.Parallel()
	etcd, bin := harness.MustEtcd(t, "3.7"), mainstay(t)
	c := harness.StartCluster(t, nil, etcd, etcd, etcd)
	for i := range 3 {
		c.Swap(i, bin)
	}
	founding := awaitLog(t, c.Members[0], learned)
	awaitLog(t, c.Members[1], founding)
	awaitLog(t, c.Members[2], founding)
	// It reads the log from its first entry, and must not take its identity from that.
	c.Swap(0, etcd)
	joined, _ := c.Join(t.Context(), bin, true)
	awaitLog(t, joined, founding)
}

func TestJoinOfAnotherCluster(t *testing.T) {
	t.Parallel()
	other := harness.Start(t, mainstay(t), harness.Options{})
	c := harness.StartCluster(t, nil, mainstay(t))
	check(t, c.Members[0].Stop())
	s := c.Respawn(0, "--join="+other.Addr)
	awaitPage(t, s, "/mainstay/findings", "join-ignored")
}

func TestWriteWaitsForQuorum(t *testing.T) {
	c := three(t)
	c.Members[1].Kill()
	c.Members[2].Kill()
	awaitLog(t, c.Members[0], "the member cannot serve")
	client := c.Members[0].Client(t)
	write := &pb.PutRequest{Key: []byte("k")}
	_, err := client.KV.Put(metadata.AppendToOutgoingContext(t.Context(), "hasleader", "true"), write)
	if err == nil || !strings.Contains(err.Error(), "no leader") {
		t.Fatal(err)
	}
	impatient := metadata.AppendToOutgoingContext(t.Context(), "hasleader", "recent")
	_, written := client.KV.Put(impatient, write)
	_, read := client.KV.Range(impatient, &pb.RangeRequest{Key: write.Key})
	for _, err := range []error{written, read} {
		if err == nil || !strings.Contains(err.Error(), "no leader") {
			t.Fatal(err)
		}
	}
	_, err = client.KV.Range(impatient, &pb.RangeRequest{Key: write.Key, Serializable: true})
	check(t, err)
	done := make(chan error, 1)
	go func() {
		_, err := client.KV.Put(t.Context(), write)
		done <- err
	}()
	awaitPage(t, c.Members[0], "/metrics", "etcd_server_proposals_pending 1")
	c.Respawn(1)
	// Only a very slow machine needs longer than the request timeout.
	if err := <-done; err != nil && !strings.Contains(err.Error(), "deadline exceeded") {
		t.Fatal(err)
	}
}

func TestUnreachableMemberIsTold(t *testing.T) {
	c := three(t)
	auth := c.Members[2].Client(t).Auth
	_, err := auth.UserAdd(t.Context(), &pb.AuthUserAddRequest{Name: "root", Password: "secret"})
	check(t, err)
	_, err = auth.UserGrantRole(t.Context(), &pb.AuthUserGrantRoleRequest{User: "root", Role: "root"})
	check(t, err)
	_, err = auth.AuthEnable(t.Context(), &pb.AuthEnableRequest{})
	check(t, err)
	check(t, c.Members[2].Stop())
	s := c.Respawn(2, "--listen-peer-urls=http://127.0.0.1:0")
	awaitLog(t, s, "cannot be asked at its peer URL")
	if page := awaitPage(t, s, "/mainstay/findings", "member-refused"); strings.Contains(page, "recover plan") {
		t.Fatal(page)
	}
}
