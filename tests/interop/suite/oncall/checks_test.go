package oncall

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io/fs"
	"maps"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"mainstay.dev/tests/interop/suite/harness"
)

const lockKey = "service/leader"

// state is what the programs of a cluster rely on.
type state struct {
	keys map[string]string
	// holder is the lease of the lock; 0 if it is free.
	holder int64
	users  []string
}

func (s state) clone() state { return state{maps.Clone(s.keys), s.holder, slices.Clone(s.users)} }

func (s state) equal(other state) bool {
	return maps.Equal(s.keys, other.keys) && s.holder == other.holder && slices.Equal(s.users, other.users)
}

func (s *state) read(ctx context.Context, k *harness.Client) error {
	data, err := k.KV.Range(ctx, &pb.RangeRequest{Key: []byte("app/"), RangeEnd: []byte("app0")})
	if err != nil {
		return err
	}
	lock, err := k.KV.Range(ctx, &pb.RangeRequest{Key: []byte(lockKey)})
	if err != nil {
		return err
	}
	users, err := k.Auth.UserList(ctx, &pb.AuthUserListRequest{})
	if err != nil {
		return err
	}
	*s = state{keys: map[string]string{}, users: slices.Sorted(slices.Values(users.Users))}
	for _, pair := range data.Kvs {
		s.keys[string(pair.Key)] = string(pair.Value)
	}
	for _, pair := range lock.Kvs {
		s.holder = pair.Lease
	}
	return nil
}

func (c *cluster) observe() (found state) {
	c.insist(found.read)
	return found
}

// check compares the cluster and its backup with what was promised. A difference in the data breaks the named check.
func (c *cluster) check(name string) {
	c.checkLocation()
	if !c.hasQuorum() {
		return
	}
	if found := c.observe(); !found.equal(c.expected) {
		c.fault(name, "%s has %v instead of %v", c.name, found, c.expected)
	}
	if at := c.servesRevoked(); at != "" {
		c.fault("revoked-works", "%s of %s", at, c.name)
	}
}

func works(m *machine, pair tls.Certificate) bool {
	client := http.Client{Transport: &http.Transport{TLSClientConfig: showing(pair), DisableKeepAlives: true}, Timeout: time.Minute}
	response, err := client.Get(m.clientURL() + "/version")
	if err == nil {
		_ = response.Body.Close()
	}
	return err == nil
}

// servesRevoked names a member that accepts a revoked certificate, if there is one.
func (c *cluster) servesRevoked() string {
	for _, m := range c.up() {
		if slices.ContainsFunc(c.revoked, func(pair tls.Certificate) bool { return works(m, pair) }) {
			return m.name
		}
	}
	return ""
}

// checkUndone requires that undoing deletions has only brought back the values that were deleted.
func (c *cluster) checkUndone() {
	found := c.observe()
	for key, value := range found.keys {
		if value != c.lastValues[key] {
			c.fault("old-value", "%s is %s, and was last %s", key, value, c.lastValues[key])
		}
	}
	for key, value := range c.expected.keys {
		if found.keys[key] != value {
			c.fault("lost-unsaid", "the undo has taken %s", key)
		}
	}
	c.expected.keys = found.keys
}

// files lists the operator's files for this cluster, with their hashes.
func (c *cluster) files() (list string) {
	c.must(filepath.WalkDir(c.path(c.name), func(path string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			list += fmt.Sprintf("%s %.4x\n", strings.TrimPrefix(path, c.home), sha256.Sum256([]byte(c.read(path))))
		}
		return err
	}))
	return list
}

// checkLocation requires that only this cluster has written there, and that no full backup has gone.
func (c *cluster) checkLocation() {
	seals, err := filepath.Glob(c.location() + "/*/full-*.json")
	c.must(err)
	for _, seal := range seals {
		if _, id, _ := strings.Cut(filepath.Base(filepath.Dir(seal)), "-"); !slices.Contains(c.ids, id) {
			c.fault("backup-taken", "%s is not from %s", seal, c.name)
		}
	}
	for _, seal := range c.fulls {
		if !slices.Contains(seals, seal) {
			c.fault("backup-shrunk", "%s is gone, although the policy keeps %d", seal, kept)
		}
	}
	c.fulls = seals
}

// span is a row of `backup show`.
type span struct {
	Last             int64
	Lineage, Verdict string
}

func (c *cluster) backupEnd() (last span) {
	var all []span
	if json.Unmarshal([]byte(c.quietly("backup", "show", "--from", c.location(), "-o", "json").stdout), &all) != nil || len(all) == 0 {
		return last
	}
	return all[len(all)-1]
}

func (c *cluster) header() (header *pb.ResponseHeader) {
	c.insist(func(ctx context.Context, k *harness.Client) error {
		reply, err := k.KV.Range(ctx, &pb.RangeRequest{Key: []byte(lockKey)})
		header = reply.GetHeader()
		return err
	})
	return header
}

// awaitBackup waits until a writer of the cluster has stored all that has happened so far.
func (c *cluster) awaitBackup() {
	c.Helper()
	header, since := c.header(), time.Now()
	c.await("the backup of "+c.name, func() error {
		c.checkLocation()
		states, _ := filepath.Glob(fmt.Sprintf("%s/*-%016x/state.json", c.location(), header.ClusterId))
		if len(states) == 0 {
			return fmt.Errorf("there is none")
		}
		var noted struct{ Time, Revision int64 }
		newest := states[len(states)-1]
		c.must(json.Unmarshal([]byte(c.read(newest)), &noted))
		if noted.Revision < header.Revision || noted.Time < since.UnixMilli() {
			return fmt.Errorf("%s has %v", newest, noted)
		}
		end := c.backupEnd()
		return unless(strings.Contains(newest, "/"+end.Lineage+"/") && end.Last >= header.Revision, "it ends with %v", end)
	})
}

// restore makes a cluster of one machine from the backup, and starts it.
func (c *cluster) restore(m *machine, flags ...string) result {
	return c.restoreChoosing(m, nil, flags...)
}

// restoreChoosing answers a refusal with the printed command that has one of the `choices`.
func (c *cluster) restoreChoosing(m *machine, choices []string, flags ...string) result {
	c.wipe(m)
	said := c.choose(c.run(append([]string{
		"restore", "--from", c.location(), "--key-file", c.keyFile(), "--data-dir", m.data(), "--name", m.name, "--initial-cluster", m.alone(),
	}, flags...)...), choices...)
	if said.err != nil {
		c.fault("not-restored", "%s", said.text())
	}
	c.start(m)
	return said
}

// checkBackup requires that the newest state of the backup is that of the cluster.
func (c *cluster) checkBackup() {
	c.takeOver()
	c.awaitBackup()
	c.restore(c.scratch)
	defer c.scratch.kill()
	c.awaitVoters(c.scratch, 1)
	var found state
	c.await("the restored state", func() error { return c.scratch.call(found.read) })
	if !found.equal(c.expected) {
		c.fault("backup-differs", "the backup of %s has %v instead of %v", c.name, found, c.expected)
	}
}

// accept takes the state after a recovery for the expected one. A lock may return only if the operator chose the loss, or if
// no command could know that it had changed hands, and this one said so.
func (c *cluster) accept(said result, found state, isLastChangeLost bool) {
	isChosen := said.chosen == acceptLoss
	if found.holder != 0 && found.holder != c.expected.holder && !isChosen && !(isLastChangeLost && said.warns("lease")) {
		c.fault("lock-unsaid", "the lock is back with lease %x, after it went to %x", found.holder, c.expected.holder)
	}
	if at := c.servesRevoked(); at != "" && !(isChosen && said.warns("cert", "sync")) {
		c.fault("revocation-unsaid", "a revoked certificate works at %s", at)
	}
	c.insist(func(ctx context.Context, k *harness.Client) error {
		_, err := k.KV.Range(ctx, &pb.RangeRequest{Key: []byte(lockKey), Revision: c.reached})
		if err == nil || strings.Contains(err.Error(), "future revision") {
			c.fault("revision-reused", "a client of %s has seen revision %d, which is not compacted: %v", c.name, c.reached, err)
		}
		return ignoring("compacted", err)
	})
	if len(c.revoked) > 0 {
		c.await("cert sync", func() error { return c.do("cert", "sync").err })
	}
	c.expected = found
	maps.Copy(c.lastValues, found.keys)
}
