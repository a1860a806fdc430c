package starter

import (
	"fmt"
	"os"
	"slices"
	"syscall"
)

// Owner releases what it holds when it ends, as a test does.
type Owner interface{ Cleanup(func()) }

// Cleanups is an [Owner] for code that has no test. Its ports are also released when it is garbage-collected.
type Cleanups []func()

// Cleanup adds a function for [Cleanups.Run].
func (c *Cleanups) Cleanup(release func()) { *c = append(*c, release) }

// Run calls the functions, the last one first.
func (c *Cleanups) Run() {
	for _, release := range slices.Backward(*c) {
		release()
	}
	*c = nil
}

// KeepPort returns a port of 127.0.0.1 that the system gives to no other listener and no outgoing connection until
// the owner ends. The port is bound, but refuses connections. A server with SO_REUSEADDR, which nearly all set, can
// listen on it, and do so again after a restart.
func KeepPort(owner Owner) (int, error) {
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		return 0, err
	}
	held := os.NewFile(uintptr(fd), "port")
	owner.Cleanup(func() { held.Close() })
	if err := syscall.Bind(fd, &syscall.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}); err != nil {
		return 0, err
	}
	bound, err := syscall.Getsockname(fd)
	if err != nil {
		return 0, err
	}
	return bound.(*syscall.SockaddrInet4).Port, syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1)
}

// KeepAddress is [KeepPort] with HOST:PORT as its result. It panics if the system has no port left.
func KeepAddress(owner Owner) string {
	port, err := KeepPort(owner)
	if err != nil {
		panic(fmt.Sprint("no port can be reserved: ", err))
	}
	return fmt.Sprint("127.0.0.1:", port)
}
