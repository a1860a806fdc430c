package encryption

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"

	"mainstay.dev/tests/interop/suite/harness"
)

// python returns an interpreter that has the package cryptography.
func python(t *testing.T) string {
	for _, path := range []string{"python3", "/usr/bin/python3"} {
		if _, err := command(t, path, "-c", "import cryptography"); err == nil {
			return path
		}
	}
	harness.Missing(t, "python3 with the package cryptography")
	return ""
}

// TestIndependentReader has reader.py decrypt a directory, before and after a rotation.
func TestIndependentReader(t *testing.T) {
	t.Parallel()
	python, key := python(t), newKey(t)
	s := harness.Start(t, ours(t, key.flag()), harness.Options{})
	// The database must hold the first `count` pairs, and the log must hold those numbered `logged`
	// and up.
	check := func(dataKey, logged, count int) {
		t.Helper()
		must(t, s.Stop())
		out, err := command(t, python, "reader.py", s.DataDir, key.path)
		if err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		var found struct {
			Buckets    map[string][][]byte
			Entries    [][]byte
			Used, Ring []int
		}
		must(t, json.Unmarshal([]byte(out), &found))
		var expected, rows, puts []string
		for n := range count {
			key, value := pair(n)
			expected = append(expected, key+"="+value)
		}
		for _, row := range found.Buckets["key"] {
			var kv mvccpb.KeyValue
			must(t, proto.Unmarshal(row, &kv))
			rows = append(rows, string(kv.Key)+"="+string(kv.Value))
		}
		for _, entry := range found.Entries {
			// Membership changes have a different message type, and are skipped.
			var request pb.InternalRaftRequest
			if proto.Unmarshal(entry, &request) == nil && request.Put != nil {
				puts = append(puts, string(request.Put.Key)+"="+string(request.Put.Value))
			}
		}
		// A put is repeated if its reply is late.
		if !slices.Equal(slices.Compact(rows), expected) || !slices.Equal(slices.Compact(puts), expected[logged:]) {
			t.Errorf("the database has %d pairs, the log %d; expected %d and %d", len(rows), len(puts), count, count-logged)
		}
		if only := []int{dataKey}; !slices.Equal(found.Used, only) || !slices.Equal(found.Ring, only) {
			t.Errorf("the data needs the keys %v, and the ring has %v; expected %v", found.Used, found.Ring, only)
		}
	}
	write(t, s, 0, 50)
	check(1, 0, 50)
	s = s.StartAgain(t)
	run(t, "encryption", "new-key", key.path, "--add")
	run(t, "encryption", "rotate", "--wait", "--endpoints", s.Addr)
	write(t, s, 50, 70)
	check(2, 50, 70)

	if out, err := command(t, python, "reader.py", s.DataDir, newKey(t).path); err == nil {
		t.Errorf("another key reads the directory: %.100s", out)
	}
	segments, err := filepath.Glob(filepath.Join(s.DataDir, "member", "wal", "0*.wal"))
	must(t, err)
	changed := []byte(read(t, segments[0]))
	// The first large value covers this byte.
	changed[8000] ^= 1
	must(t, os.WriteFile(segments[0], changed, 0o600))
	out, _ := command(t, python, "reader.py", s.DataDir, key.path)
	contains(t, out, "InvalidTag")
}
