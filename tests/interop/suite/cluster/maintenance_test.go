package cluster

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"mainstay.dev/tests/interop/suite/harness"
)

const (
	smallQuota = "--quota-backend-bytes=8000000"
	alarmStays = "the alarm NOSPACE stays"
)

// withFlags returns the server under test with flags that other members do not get.
func withFlags(t *testing.T, flags ...string) harness.Binary {
	bin := harness.MustTarget(t)
	if !bin.IsMainstay() {
		t.Skip("etcd has no automatic maintenance")
	}
	bin.Flags = flags
	return bin
}

// database is a member whose database is filled.
type database struct {
	t      *testing.T
	ctx    context.Context
	server *harness.Server
	*harness.Client
}

func databaseOf(t *testing.T, server *harness.Server) database {
	return database{t, harness.Context(t, 3*time.Minute), server, server.Client(t)}
}

func (d database) must(_ any, err error) {
	d.t.Helper()
	if err != nil {
		d.t.Fatal(err)
	}
}

func (d database) until(what string, holds func() bool) {
	d.t.Helper()
	for limit := time.Now().Add(time.Minute); !holds(); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(limit) {
			d.t.Fatalf("not in time: %s\n%s", what, d.server.LogTail(20))
		}
	}
}

func (d database) put(key string, bytes int) error {
	_, err := d.KV.Put(d.ctx, &pb.PutRequest{Key: []byte(key), Value: make([]byte, bytes)})
	return err
}

// fill keeps overwriting this many keys until a put is refused for lack of space.
func (d database) fill(keys, bytes int) {
	d.t.Helper()
	var err error
	for n := 0; !strings.Contains(fmt.Sprint(err), "database space exceeded"); n++ {
		if err = d.put(fmt.Sprint("key/", n%keys), bytes); n > 2000 {
			d.t.Fatal("the database does not become full: ", err)
		}
	}
}

func (d database) hasAlarm() {
	d.t.Helper()
	d.until("there is an alarm", func() bool { return d.alarms() > 0 })
}

func (d database) alarms() int {
	reply, err := d.Maintenance.Alarm(d.ctx, &pb.AlarmRequest{})
	if err != nil {
		// There may be an election.
		return -1
	}
	return len(reply.Alarms)
}

func (d database) status() *pb.StatusResponse {
	reply, err := d.Maintenance.Status(d.ctx, &pb.StatusRequest{})
	d.must(nil, err)
	return reply
}

func (d database) compact() {
	d.must(d.KV.Compact(d.ctx, &pb.CompactionRequest{Revision: d.status().Header.Revision, Physical: true}))
}

func (d database) logged(texts ...string) bool {
	log, _ := os.ReadFile(d.server.LogPath)
	return slices.ContainsFunc(strings.Split(string(log), "\n"), func(line string) bool {
		return !slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(line, text) })
	})
}

func (d database) isFull() {
	d.t.Helper()
	if err := d.put("small", 1); d.alarms() == 0 || !strings.Contains(fmt.Sprint(err), "database space exceeded") {
		d.t.Fatalf("it accepts writes: %v\n%s", err, d.server.LogTail(20))
	}
}

func (d database) recovers() {
	d.t.Helper()
	d.until("the alarms end", func() bool { return d.alarms() == 0 && d.put("large", 1_000_000) == nil })
}

// TestMaintenanceEndsFullDatabase checks that a full database recovers without an operator.
func TestMaintenanceEndsFullDatabase(t *testing.T) {
	t.Parallel()
	bin := withFlags(t, "--auto-maintenance", smallQuota, "--auto-compaction-retention=3s")
	c := harness.StartCluster(t, nil, bin, bin, bin)
	d := databaseOf(t, c.Members[0])
	d.fill(1, 500_000)
	d.until("the alarm is cleared", func() bool {
		return slices.ContainsFunc(c.Members, func(s *harness.Server) bool { return database{server: s}.logged("cleared the alarm NOSPACE") })
	})
	d.recovers()
	for _, member := range c.Members {
		if size := databaseOf(t, member).status().DbSize; size > 7_200_000 {
			t.Errorf("a member still has %d bytes", size)
		}
	}
}

// TestMaintenanceKeepsHistory checks that a database stays full until a compaction frees enough space. Without
// --auto-maintenance it stays full even then.
func TestMaintenanceKeepsHistory(t *testing.T) {
	t.Parallel()
	manual := databaseOf(t, harness.Start(t, withFlags(t, smallQuota), harness.Options{}))
	manual.fill(1, 500_000)
	manual.hasAlarm()
	manual.compact()
	for retention, remedy := range map[string]string{"0": "no automatic compaction is set", "1h": "wait for the next automatic compaction"} {
		bin := withFlags(t, "--auto-maintenance", smallQuota, "--auto-compaction-retention="+retention)
		d := databaseOf(t, harness.Start(t, bin, harness.Options{}))
		d.fill(1000, 50_000)
		d.until("the log says what to do", func() bool { return d.logged(alarmStays, remedy) })
		d.isFull()
		d.must(d.KV.Range(d.ctx, &pb.RangeRequest{Key: []byte("key/0"), Revision: 2}))
		d.must(d.KV.DeleteRange(d.ctx, &pb.DeleteRangeRequest{Key: []byte("key/"), RangeEnd: []byte("key0")}))
		d.isFull()
		d.compact()
		d.recovers()

		// Space is also reclaimed without an alarm.
		d.until("the file grows", func() bool { return d.status().DbSize > 1_000_000 })
		d.must(d.KV.DeleteRange(d.ctx, &pb.DeleteRangeRequest{Key: []byte("large")}))
		d.compact()
		d.until("the file shrinks", func() bool { return d.status().DbSize < 1_000_000 })
	}
	manual.isFull()
}

// TestMaintenanceForOthers checks that a member with --auto-maintenance clears the alarm of a member without
// it, but only once that member has space.
func TestMaintenanceForOthers(t *testing.T) {
	t.Parallel()
	harness.EachServer(t, func(t *testing.T, bin harness.Binary) {
		bin.Flags = []string{smallQuota}
		c := harness.StartSecureCluster(t, nil, withFlags(t, "--auto-maintenance"), bin)
		d, other := databaseOf(t, c.Members[0]), databaseOf(t, c.Members[1])
		other.fill(1, 500_000)
		other.hasAlarm()
		id := fmt.Sprintf("%x", other.status().Header.MemberId)
		d.until("the log names the other member", func() bool { return d.logged(alarmStays, id, "etcdctl defrag") })
		d.isFull()
		// Compact only now: in Mainstay, a compaction alone makes room if it frees the last pages.
		other.compact()
		other.must(other.Maintenance.Defragment(other.ctx, &pb.DefragmentRequest{}))
		d.recovers()
	})
}

// TestMaintenanceWithoutMember clears the alarm of a member that stays down.
func TestMaintenanceWithoutMember(t *testing.T) {
	t.Parallel()
	bin := withFlags(t, "--auto-maintenance")
	c := harness.StartCluster(t, nil, bin, bin, withFlags(t, smallQuota))
	d := databaseOf(t, c.Members[0])
	databaseOf(t, c.Members[2]).fill(1, 500_000)
	d.hasAlarm()
	c.Members[2].Kill()
	d.until("the log names the silence", func() bool { return d.logged(alarmStays, "does not answer") })
	d.recovers()
}
