package health

import (
	"fmt"
	"io"
	"net"
	"os"
	"strconv"
	"sync"
	"syscall"
)

// The numbers of two system calls of Linux.
const pidfdOpen, pidfdGetfd = 434, 438

// links passes on the connections between members, and can cut one member off while its clients still reach it.
type links struct {
	sync.Mutex
	// open has both ends of each connection, with the member that it leads to.
	open map[[2]net.Conn]*member
	// apart is the member that is cut off, and pid its process.
	apart *member
	pid   int
}

// front returns the address at which the others reach the member's peer port.
func (c *cluster) front(m *member) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	c.check(err)
	c.Cleanup(func() { listener.Close() })
	go func() {
		for {
			from, err := listener.Accept()
			if err != nil {
				return
			}
			go c.links.pass(from, m)
		}
	}()
	return listener.Addr().String()
}

func (l *links) pass(from net.Conn, m *member) {
	defer from.Close()
	to, err := net.Dial("tcp", m.peer)
	if err != nil {
		return
	}
	defer to.Close()
	ends := [2]net.Conn{from, to}
	l.Lock()
	l.open[ends] = m
	l.closeIfCut(ends)
	l.Unlock()
	go func() { _, _ = io.Copy(to, from); to.Close() }()
	_, _ = io.Copy(from, to)
	l.Lock()
	delete(l.open, ends)
	l.Unlock()
}

// cut separates a member from all others, or nobody for nil.
func (l *links) cut(m *member) {
	l.Lock()
	defer l.Unlock()
	if l.apart = m; m != nil {
		l.pid = m.Pid()
	}
	for ends := range l.open {
		l.closeIfCut(ends)
	}
}

func (l *links) closeIfCut(ends [2]net.Conn) {
	if l.apart != nil && (l.open[ends] == l.apart || hasDialed(l.pid, ends[0])) {
		ends[0].Close()
		ends[1].Close()
	}
}

// hasDialed tells whether the other end of an accepted connection belongs to a process. On loopback, its address does not.
func hasDialed(pid int, accepted net.Conn) bool {
	process, _, errno := syscall.Syscall(pidfdOpen, uintptr(pid), 0, 0)
	if errno != 0 {
		return false
	}
	defer syscall.Close(int(process))
	files, _ := os.ReadDir(fmt.Sprintf("/proc/%d/fd", pid))
	for _, file := range files {
		number, _ := strconv.Atoi(file.Name())
		copied, _, errno := syscall.Syscall(pidfdGetfd, process, uintptr(number), 0)
		if errno != 0 {
			continue
		}
		address, _ := syscall.Getsockname(int(copied))
		syscall.Close(int(copied))
		if own, isTCP := address.(*syscall.SockaddrInet4); isTCP && own.Port == accepted.RemoteAddr().(*net.TCPAddr).Port {
			return true
		}
	}
	return false
}
