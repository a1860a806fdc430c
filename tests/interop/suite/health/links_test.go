package health

import (
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
)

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
// The kernel's table can miss a line while it changes; such a connection counts as the process's, and is made again.
func hasDialed(pid int, accepted net.Conn) bool {
	table, _ := os.ReadFile("/proc/net/tcp")
	ends := fmt.Sprintf(":%04X 0100007F:%04X ", accepted.RemoteAddr().(*net.TCPAddr).Port, accepted.LocalAddr().(*net.TCPAddr).Port)
	_, rest, isListed := strings.Cut(string(table), ends)
	if !isListed {
		return true
	}
	line, _, _ := strings.Cut(rest, "\n")
	socket := "socket:[" + strings.Fields(line)[6] + "]"
	files, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", pid))
	for _, file := range files {
		if target, _ := os.Readlink(file); target == socket {
			return true
		}
	}
	return false
}
