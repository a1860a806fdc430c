package utl

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"mainstay.dev/tests/interop/suite/harness"
)

// blockLen is the size of the damaged blocks.
const blockLen = 4096

// TestDamage damages each block of a snapshot, and the digest. The commands restore and status must
// refuse the file, and must not write anything. With -short, the test skips seven of every eight
// blocks in the middle of the file.
func TestDamage(t *testing.T) {
	us := ours(t)
	harness.EachServer(t, func(t *testing.T, bin harness.Binary) {
		m := prepare(t, bin, harness.MustCtl(t, "etcdctl", "3.7"))
		good := read(t, m.snapshot)
		dir := t.TempDir()
		us.must(t, dir, "snapshot", "restore", m.snapshot, "--data-dir", "good")
		rng := rand.New(rand.NewPCG(seed, 1))
		tries := 0
		for start := 0; start < len(good); start += blockLen {
			if block := start / blockLen; testing.Short() && block%8 != 0 && block > 3 && start < len(good)-2*blockLen {
				continue
			}
			length := min(blockLen, len(good)-start)
			one := damaged(good, start+rng.IntN(length))
			zeros := bytes.Clone(good)
			clear(zeros[start : start+length])
			for what, data := range map[string][]byte{"a byte": one, "zeros": zeros, "an end": good[:start]} {
				if bytes.Equal(data, good) {
					continue
				}
				tries++
				refused(t, us, dir, data, fmt.Sprintf("%s in block %d", what, start/blockLen))
				if what == "a byte" {
					if r := status(t, us, dir, data); r.exit != 1 || r.stdout != "" {
						t.Fatalf("status of a snapshot with a byte changed in block %d: %s", start/blockLen, r)
					}
				}
			}
		}
		t.Logf("%d damaged snapshots refused (%d blocks)", tries, (len(good)+blockLen-1)/blockLen)
	})
}

// TestDamageWithoutDigest overwrites each page of a snapshot and restores it with
// --skip-hash-check. If the page is in use, the restore must fail. Otherwise it must succeed,
// as it must with one of the two meta pages.
func TestDamageWithoutDigest(t *testing.T) {
	us := ours(t)
	harness.EachServer(t, func(t *testing.T, bin harness.Binary) {
		m := prepare(t, bin, harness.MustCtl(t, "etcdctl", "3.7"))
		good := read(t, m.snapshot)
		dir := t.TempDir()
		kinds := pageKinds(t, us, m.snapshot)
		kinds[0], kinds[1] = free, free
		refused(t, us, dir, append(bytes.Repeat([]byte{0xa5}, 2*blockLen), good[2*blockLen:]...), "both meta pages", "--skip-hash-check")
		refusals, harmless := 0, 0
		for page := range (len(good) - digestLen) / blockLen {
			data := bytes.Clone(good)
			copy(data[page*blockLen:], bytes.Repeat([]byte{0xa5}, blockLen))
			switch kinds[page] {
			case inUse:
				refusals++
				refused(t, us, dir, data, fmt.Sprintf("page %d", page), "--skip-hash-check")
				continue
			case overflow:
				continue
			}
			harmless++
			write(t, filepath.Join(dir, "harmless.db"), data)
			target := "ok" + strconv.Itoa(page)
			us.must(t, dir, "snapshot", "restore", "harmless.db", "--skip-hash-check", "--data-dir", target)
			if err := os.RemoveAll(filepath.Join(dir, target)); err != nil {
				t.Fatal(err)
			}
		}
		if refusals < 20 {
			t.Fatalf("only %d pages are in use", refusals)
		}
		t.Logf("%d pages refused, %d not in use", refusals, harmless)
	})
}

// kind says what a page is used for.
type kind int

const (
	free kind = iota
	inUse
	// overflow pages contain the remaining data of a large page. Only the digest protects the
	// values there.
	overflow
)

// pageKinds returns the [kind] of each page.
func pageKinds(t *testing.T, us tools, file string) map[int]kind {
	t.Helper()
	r, err := us.run(t.Context(), filepath.Dir(file), "bbolt", "pages", file)
	if err != nil || r.exit != 0 {
		t.Fatalf("%v, %s", err, r)
	}
	kinds := map[int]kind{}
	for line := range strings.Lines(r.stdout) {
		fields := strings.Fields(line)
		id, err := strconv.Atoi(fields[0])
		if err != nil || fields[1] == "free" {
			continue
		}
		kinds[id] = inUse
		if len(fields) < 4 {
			continue
		}
		count, err := strconv.Atoi(fields[3])
		if err != nil {
			t.Fatal(err)
		}
		for page := id + 1; page <= id+count; page++ {
			kinds[page] = overflow
		}
	}
	return kinds
}

func write(t *testing.T, path string, data []byte) {
	t.Helper()
	if err := os.WriteFile(path, data, 0o600); err != nil {
		t.Fatal(err)
	}
}

// refused runs a restore, which must fail and leave no files.
func refused(t *testing.T, us tools, dir string, data []byte, what string, flags ...string) {
	t.Helper()
	write(t, filepath.Join(dir, "bad.db"), data)
	before := read(t, filepath.Join(dir, "bad.db"))
	args := append([]string{"snapshot", "restore", "bad.db", "--data-dir", "target/data", "--wal-dir", "target/wal"}, flags...)
	r, err := us.run(t.Context(), dir, "etcdutl", args...)
	if err != nil {
		t.Fatal(err)
	}
	if r.exit != 1 || !strings.Contains(r.stderr, "Error: ") {
		t.Fatalf("%s: restore %q: %s", what, flags, r)
	}
	if _, err := os.Stat(filepath.Join(dir, "target")); !os.IsNotExist(err) {
		t.Fatalf("%s: something was written (%v)", what, err)
	}
	if !bytes.Equal(before, read(t, filepath.Join(dir, "bad.db"))) {
		t.Fatalf("%s: the snapshot itself was changed", what)
	}
}

func status(t *testing.T, us tools, dir string, data []byte) result {
	t.Helper()
	write(t, filepath.Join(dir, "bad.db"), data)
	r, err := us.run(t.Context(), dir, "etcdutl", "snapshot", "status", "bad.db")
	if err != nil {
		t.Fatal(err)
	}
	return r
}
