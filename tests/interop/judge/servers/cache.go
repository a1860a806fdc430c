package servers

import (
	"os"
	"path/filepath"
	"syscall"

	"mainstay.dev/tests/interop/judge/cases"
	"mainstay.dev/tests/interop/judge/tree"
)

// Cached is a server whose replies are kept on disk. Several processes may share the server and
// the directory.
type Cached struct {
	Server *Server
	// Directory must be different for each version of the server.
	Directory string
	// Refresh ignores the replies that are on disk.
	Refresh bool
}

// Run returns the replies to a suite's cases, and asks the server only for replies that are not cached.
func (c Cached) Run(suite *cases.Suite) ([][]Reply, error) {
	replies := make([][]Reply, len(suite.Cases))
	setup := cases.Digest(suite.Setup)
	var unknown []*cases.Case
	var indexes []int
	var files []string
	for i, one := range suite.Cases {
		key := cases.Digest([]any{setup, one.Requests})
		file := filepath.Join(c.Directory, key[:2], key[2:])
		if text, err := os.ReadFile(file); c.Refresh || err != nil || tree.Decode(text, &replies[i]) != nil {
			unknown, indexes, files = append(unknown, one), append(indexes, i), append(files, file)
		}
	}
	if unknown == nil {
		return replies, nil
	}
	if err := os.MkdirAll(c.Directory, 0o755); err != nil {
		return nil, err
	}
	lock, err := os.Create(filepath.Join(c.Directory, suite.Resource+".lock"))
	if err != nil {
		return nil, err
	}
	defer lock.Close()
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX); err != nil {
		return nil, err
	}
	fresh, err := c.Server.Run(suite.Setup, unknown)
	if err != nil {
		return nil, err
	}
	for i, own := range fresh {
		if replies[indexes[i]] = own; lasting(own) {
			if err := os.MkdirAll(filepath.Dir(files[i]), 0o755); err != nil {
				return nil, err
			}
			// A file that is read while it is written does not parse, and counts as a cache miss.
			if err := os.WriteFile(files[i], []byte(tree.Text(own)), 0o644); err != nil {
				return nil, err
			}
		}
	}
	return replies, nil
}

// lasting reports whether the replies will be the same next time. Overload is temporary, and a missing
// fixture may be added.
func lasting(replies []Reply) bool {
	for _, reply := range replies {
		if reply.Code == 403 || reply.Code == 429 || reply.Code == 503 || reply.Code == 504 {
			return false
		}
	}
	return replies != nil
}
