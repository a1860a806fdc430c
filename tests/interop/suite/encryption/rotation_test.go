package encryption

import (
	"archive/tar"
	"compress/gzip"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"mainstay.dev/tests/interop/suite/harness"
)

// TestKeyFileChanges replaces the key of a running member, both correctly and by mistake.
func TestKeyFileChanges(t *testing.T) {
	t.Parallel()
	key, stranger := newKey(t), newKey(t)
	s := harness.Start(t, ours(t, key.flag(), "--ui"), harness.Options{})
	at := "--endpoints=" + s.Addr
	write(t, s, 0, 40)

	added := strings.TrimSpace(run(t, "encryption", "new-key", key.path, "--add", "-o", "name"))
	secrets := strings.Fields(read(t, key.path) + read(t, stranger.path))
	reaches(t, s, func(now keyStatus) bool { return now.KeyID == added && now.DataKey == 1 && now.Problem == "" })

	// If the key file holds only an unrelated key, the member keeps its current key until a
	// rotation is requested.
	must(t, os.Rename(stranger.path, key.path))
	reaches(t, s, func(now keyStatus) bool { return now.Problem == "wrong_key" })
	if stored := statusOf(t, s.DataDir); stored.KeyID != added {
		t.Errorf("the directory needs %+v", stored)
	}
	write(t, s, 40, 50)
	fails(t, "no longer has the key in use", "doctor", at)
	contains(t, run(t, "status", at), "degraded", "encryption of m0: key "+added)
	_, metrics := harness.Fetch(t, "http://"+s.Addr+"/metrics")
	contains(t, metrics, "mainstay_encryption_key_source_failing 1")
	contains(t, run(t, "encryption", "rotate", "--wait", at), stranger.id)
	if now := statusOf(t, at); now.DataKey != 2 || now.Rotation != nil || now.Problem != "" {
		t.Errorf("after the rotation, the status is %+v", now)
	}
	doctor := run(t, "doctor", at)
	contains(t, doctor, "encryption of m0: key "+stranger.id)
	_, metrics = harness.Fetch(t, "http://"+s.Addr+"/metrics")
	contains(t, metrics, "mainstay_encryption_key_source_failing 0", "mainstay_encryption_data_key 2",
		`mainstay_encryption_key_info{key_id="`+stranger.id+`",source="file"} 1`)
	_, page := request(t, http.MethodGet, s, "/ui/data/cluster", "X-Mainstay-Page", "1")
	contains(t, page, stranger.id)

	archive := filepath.Join(t.TempDir(), "debug.tar.gz")
	run(t, "debug", at, archive, "--log", s.LogPath)
	shown := doctor + metrics + page + read(t, s.LogPath) + unpacked(t, archive)
	for _, secret := range secrets {
		if strings.Contains(shown, secret) {
			t.Error("a key was shown")
		}
	}
	holds(t, s.StartAgain(t), 50)
}

// TestOnlyRootRotates also checks that browsers cannot be made to ask for a rotation.
func TestOnlyRootRotates(t *testing.T) {
	t.Parallel()
	s := harness.Start(t, ours(t, newKey(t).flag()), harness.Options{})
	at := "--endpoints=" + s.Addr
	const path = "/mainstay/encryption/rotate"
	if code, _ := request(t, http.MethodGet, s, path, "Accept", "*/*"); code != http.StatusMethodNotAllowed {
		t.Errorf("a GET has the status %d", code)
	}
	if code, _ := request(t, http.MethodPost, s, path, "Origin", "https://other.example"); code != http.StatusForbidden {
		t.Errorf("a POST from another site has the status %d", code)
	}
	for _, line := range []string{
		"user add root:r", "user grant-role root root", "user add app:a", "role add all",
		"role grant-permission all readwrite  --from-key", "user grant-role app all", "auth enable",
	} {
		run(t, append([]string{"etcdctl", at}, strings.Split(line, " ")...)...)
	}
	fails(t, "the role root", "encryption", "rotate", "--http-endpoints", s.Addr, at)
	fails(t, "permission denied", "encryption", "rotate", at, "--user=app:a")
	if now := statusOf(t, at, "--user=app:a"); now.DataKey != 1 {
		t.Errorf("the status is %+v", now)
	}
	fails(t, "there is no member", "encryption", "rotate", "m7", at, "--user=root:r")
	run(t, "encryption", "rotate", "m0", at, "--user=root:r")
	reaches(t, s, func(now keyStatus) bool { return now.DataKey == 2 })
}

func TestRotationOnASchedule(t *testing.T) {
	t.Parallel()
	s := harness.Start(t, ours(t, newKey(t).flag(), "--encryption-rotate-every=1s"), harness.Options{})
	write(t, s, 0, 20)
	reaches(t, s, func(now keyStatus) bool { return now.DataKey >= 3 })
	holds(t, s.StartAgain(t), 20)
}

func request(t *testing.T, method string, s *harness.Server, path, header, value string) (int, string) {
	t.Helper()
	request, err := http.NewRequestWithContext(harness.Context(t, limit), method, "http://"+s.Addr+path, nil)
	must(t, err)
	request.Header.Set(header, value)
	response, err := http.DefaultClient.Do(request)
	must(t, err)
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	must(t, err)
	return response.StatusCode, string(body)
}

// unpacked returns the contents of all files of an archive.
func unpacked(t *testing.T, path string) string {
	t.Helper()
	plain, err := gzip.NewReader(strings.NewReader(read(t, path)))
	must(t, err)
	var all strings.Builder
	for files := tar.NewReader(plain); ; {
		if _, err := files.Next(); err == io.EOF {
			return all.String()
		}
		_, err := io.Copy(&all, files)
		must(t, err)
	}
}

func TestRotationWithMembersDown(t *testing.T) {
	t.Parallel()
	bin := ours(t, newKey(t).flag())
	c := harness.StartCluster(t, nil, bin, bin, bin)
	last := c.Members[2]
	write(t, last, 0, 5)
	rotate := []string{"encryption", "rotate", "--wait", "--timeout=2s", "--endpoints", last.Addr}
	must(t, c.Members[0].Stop())
	fails(t, "not done: m0: its rotation is not confirmed", rotate...)
	for _, s := range c.Members[1:] {
		if now := statusOf(t, "--http-endpoints", s.Addr); now.DataKey != 2 || now.Rotation != nil {
			t.Errorf("a member that runs has the status %+v", now)
		}
	}

	// A snapshot that is not read holds up the next rotation, until the quorum is lost.
	client := last.Client(t)
	for n := range 8 {
		_, err := client.KV.Put(harness.Context(t, limit), &pb.PutRequest{Key: []byte{byte(n)}, Value: make([]byte, 1<<20)})
		must(t, err)
	}
	snapshot, err := client.Maintenance.Snapshot(t.Context(), &pb.SnapshotRequest{})
	must(t, err)
	_, err = snapshot.Recv()
	must(t, err)
	var waiting sync.WaitGroup
	defer waiting.Wait()
	waiting.Go(func() { fails(t, "not done: m2: it still needs its old data key", append(rotate, "m2")...) })
	reaches(t, last, func(now keyStatus) bool { return now.DataKey == 3 })
	c.Members[1].Kill()
}
