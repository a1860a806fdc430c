package twin

import (
	"crypto/sha256"
	"debug/buildinfo"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"

	"mainstay.dev/tests/interop/suite/harness"
)

// Server is a binary whose runs can be told from those of other builds.
type Server struct {
	harness.Binary
	id string
}

// OpenServer identifies a binary. A program in Go is taken to be etcd, and any other to be Mainstay.
func OpenServer(path string) (s Server, err error) {
	s.Label = filepath.Base(path)
	if s.Path, err = filepath.Abs(path); err != nil {
		return s, err
	}
	file, err := os.Open(path)
	if err != nil {
		return s, err
	}
	defer file.Close()
	if _, err := buildinfo.Read(file); err != nil {
		s.Prefix = []string{"server"}
	}
	hash := sha256.New()
	_, err = io.Copy(hash, file)
	s.id = fmt.Sprintf("%.8x", hash.Sum(nil))
	return s, err
}

// Journal keeps runs, so that none is played twice. The zero value keeps them in memory.
type Journal struct {
	mu sync.Mutex
	// runs is indexed by schedule and server.
	runs map[[2]string][]*Run
	file *os.File
}

// OpenJournal reads a file with one run in each line, and appends new runs to it.
func OpenJournal(path string) (*Journal, error) {
	file, err := os.OpenFile(path, os.O_CREATE|os.O_APPEND|os.O_RDWR, 0o644)
	if err != nil {
		return nil, err
	}
	j := &Journal{}
	for lines := json.NewDecoder(file); ; {
		run := &Run{}
		if err := lines.Decode(run); errors.Is(err, io.EOF) {
			j.file = file
			return j, nil
		} else if err != nil {
			return nil, errors.Join(fmt.Errorf("%s is not a journal: %w", path, err), file.Close())
		}
		_ = j.add(run)
	}
}

// find returns the nth run of a schedule on a server, or nil.
func (j *Journal) find(schedule, server string, n int) *Run {
	j.mu.Lock()
	defer j.mu.Unlock()
	if runs := j.runs[[2]string{schedule, server}]; n < len(runs) {
		return runs[n]
	}
	return nil
}

func (j *Journal) add(run *Run) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.runs == nil {
		j.runs = map[[2]string][]*Run{}
	}
	key := [2]string{run.Schedule, run.Server}
	if j.runs[key] = append(j.runs[key], run); j.file == nil {
		return nil
	}
	return json.NewEncoder(j.file).Encode(run)
}
