package servers

import (
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
)

// StartStore starts a member of Mainstay, on which several API servers can keep their objects.
func StartStore(mainstay string) (*Server, error) {
	return launch("http", nil, func(s *Server, port string) error {
		return s.spawn(mainstay, "etcd", "--data-dir=store", "--listen-client-urls="+s.URL, "--advertise-client-urls="+s.URL, "--listen-peer-urls=http://127.0.0.1:0")
	})
}

// StartWith runs the command of an API server with the flags that Start gives. `files` are written into
// its directory first. If the server exits before it is ready, the error contains its log.
func StartWith(command []string, files map[string]string) (*Server, error) {
	return launch("https", files, func(s *Server, port string) error {
		common := slices.DeleteFunc(slices.Clone(commonFlags), func(flag string) bool {
			name, _, _ := strings.Cut(flag, "=")
			if name == "--authorization-mode" && slices.ContainsFunc(command, func(own string) bool { return strings.HasPrefix(own, "--authorization-config=") }) {
				return true
			}
			return slices.ContainsFunc(command, func(own string) bool { return strings.HasPrefix(own, name+"=") })
		})
		return s.spawn(command[0], "mainstay", slices.Concat(command[1:], common, []string{"--secure-port=" + port})...)
	})
}

func launch(scheme string, files map[string]string, spawn func(s *Server, port string) error) (*Server, error) {
	s, port := newServer(scheme, nil)
	var err error
	if s.directory, err = os.MkdirTemp("", "judge-"); err != nil {
		return nil, err
	}
	err = s.writeCredentials()
	for name, content := range files {
		err = errors.Join(err, os.WriteFile(s.File(name), []byte(content), 0o600))
	}
	if err = errors.Join(err, spawn(s, port)); err == nil {
		err = s.awaitReady()
	}
	if err != nil {
		s.Stop()
		return nil, err
	}
	return s, nil
}

// Accompany runs another program in the server's directory, until the server stops.
func (s *Server) Accompany(program string, flags ...string) error {
	return s.spawn(program, filepath.Base(program), flags...)
}

// Terminate asks a server started by StartWith to stop, and does not wait for it.
func (s *Server) Terminate() error { return s.processes[0].Signal(syscall.SIGTERM) }

// Restart kills a server started by StartWith, and runs its command again. It does not wait until the server listens.
func (s *Server) Restart() error {
	s.processes[0].Kill()
	old := s.processes[0].Cmd
	s.processes = nil
	s.client.CloseIdleConnections()
	return s.spawn(old.Path, old.Args[0], old.Args[1:]...)
}

// HasExited reports whether a server started by StartWith has ended.
func (s *Server) HasExited() bool { return !s.processes[0].Running() }

// Client returns an HTTP client that trusts the server.
func (s *Server) Client() *http.Client { return s.client }

// File is the path of a file in the server's directory.
func (s *Server) File(name string) string { return filepath.Join(s.directory, name) }
