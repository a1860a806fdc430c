package twin

import (
	"fmt"
	"net"
	"os"
	"strconv"
	"sync"

	"golang.org/x/sys/unix"
)

// gone is the sender of a connection that no member has open.
const gone = -1

// ports identifies a connection on loopback, as one of its ends sees it.
type ports struct{ local, remote int }

// socket is a file descriptor of a member.
type socket struct {
	owner *member
	fd    int
}

// dialers remembers the sockets of the members from the last search. Connections come in bursts, and a search
// for each would make the judge late, which causes timeouts and so more connections.
type dialers struct {
	mu      sync.Mutex
	sockets map[ports]socket
}

// dialer returns the position of the member that has the other end of a connection. Headers would not do:
// forwarded lease renewals do not name their sender, and TLS hides them.
func (c *cluster) dialer(near net.Conn) int {
	wanted := ports{near.RemoteAddr().(*net.TCPAddr).Port, near.LocalAddr().(*net.TCPAddr).Port}
	d := &c.dialers
	d.mu.Lock()
	defer d.mu.Unlock()
	// The socket may have been closed since, and its ports given to another member.
	if s, ok := d.sockets[wanted]; ok {
		if _, isOpen := s.owner.connections(s.fd)[wanted]; isOpen {
			return s.owner.position
		}
	}
	d.sockets = map[ports]socket{}
	for _, m := range c.members {
		for found, fd := range m.connections(m.descriptors()...) {
			d.sockets[found] = socket{m, fd}
		}
	}
	if s, ok := d.sockets[wanted]; ok {
		return s.owner.position
	}
	return gone
}

func (m *member) descriptors() (fds []int) {
	p := m.process.Load()
	if p == nil {
		return nil
	}
	files, _ := os.ReadDir(fmt.Sprintf("/proc/%d/fd", p.Pid()))
	for _, file := range files {
		fd, _ := strconv.Atoi(file.Name())
		fds = append(fds, fd)
	}
	return fds
}

// connections returns those of a member's file descriptors that are TCP connections.
func (m *member) connections(fds ...int) map[ports]int {
	p := m.process.Load()
	if p == nil || !p.Running() {
		return nil
	}
	process, err := unix.PidfdOpen(p.Pid(), 0)
	if err != nil {
		return nil
	}
	defer unix.Close(process)
	found := map[ports]int{}
	for _, fd := range fds {
		copied, err := unix.PidfdGetfd(process, fd, 0)
		if err != nil {
			continue
		}
		other, _ := unix.Getpeername(copied)
		if remote, ok := other.(*unix.SockaddrInet4); ok {
			own, _ := unix.Getsockname(copied)
			if local, ok := own.(*unix.SockaddrInet4); ok {
				found[ports{local.Port, remote.Port}] = fd
			}
		}
		_ = unix.Close(copied)
	}
	return found
}
