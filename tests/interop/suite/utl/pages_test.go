package utl

import (
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"testing"

	bolt "go.etcd.io/bbolt"
)

// TestOverflowPages compares the tools for every value of a page's overflow count, from zero to more pages than
// the file has. The last commit has grown the file, so the two meta pages record different sizes.
func TestOverflowPages(t *testing.T) {
	us, up, dir := ours(t), upstream(t), t.TempDir()
	path := filepath.Join(dir, "db")
	db, err := bolt.Open(path, 0o600, &bolt.Options{PageSize: blockLen})
	if err != nil {
		t.Fatal(err)
	}
	for _, size := range []int{1, 4 * blockLen} {
		err = errors.Join(err, db.Update(func(tx *bolt.Tx) error {
			bucket, err := tx.CreateBucketIfNotExists([]byte("bucket"))
			if err != nil {
				return err
			}
			return bucket.Put([]byte("key"), make([]byte, size))
		}))
	}
	if err := errors.Join(err, db.Close()); err != nil {
		t.Fatal(err)
	}
	data := read(t, path)
	root := rootPage(data)
	for overflow := range len(data)/blockLen + 2 {
		const overflowAt = 12
		binary.LittleEndian.PutUint32(data[root*blockLen+overflowAt:], uint32(overflow))
		if err := os.WriteFile(path, data, 0o600); err != nil {
			t.Fatal(err)
		}
		for _, c := range []call{bbolt("page db --all"), bbolt("page db 6"), bbolt("page-item db " + strconv.FormatUint(root, 10) + " 0")} {
			want, theirs := up.run(t.Context(), dir, c.tool, c.args...)
			got, err := us.run(t.Context(), dir, c.tool, c.args...)
			if err := errors.Join(theirs, err); err != nil {
				t.Fatal(err)
			}
			if want, got := want.normalised(c), got.normalised(c); want != got {
				t.Fatalf("%s with %d overflow pages\nupstream: %sours: %s", c, overflow, short(want), short(got))
			}
		}
	}
}
