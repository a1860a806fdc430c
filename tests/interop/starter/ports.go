package starter

import (
	"os"
	"syscall"
)

// soReusePort is SO_REUSEPORT, which package syscall does not define.
const soReusePort = 15

// ReservePort binds a port of 127.0.0.1 but does not listen on it, so that other tests and outgoing connections
// cannot use it. Only servers with --socket-reuse-port can. The port is released when the file is closed or
// garbage-collected.
func ReservePort() (int, *os.File, error) {
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		return 0, nil, err
	}
	held := os.NewFile(uintptr(fd), "port")
	if err := syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, soReusePort, 1); err != nil {
		return 0, nil, err
	}
	if err := syscall.Bind(fd, &syscall.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}); err != nil {
		return 0, nil, err
	}
	bound, err := syscall.Getsockname(fd)
	if err != nil {
		return 0, nil, err
	}
	return bound.(*syscall.SockaddrInet4).Port, held, nil
}

// KeepPort returns a port of 127.0.0.1 that the system gives to nobody else until the test ends. A server with
// SO_REUSEADDR can listen on it, and do so again after a restart.
func KeepPort(t interface{ Cleanup(func()) }) (int, error) {
	port, held, err := ReservePort()
	if err != nil {
		return 0, err
	}
	t.Cleanup(func() { held.Close() })
	return port, syscall.SetsockoptInt(int(held.Fd()), syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1)
}

// FreePorts returns distinct ports of 127.0.0.1 that are free now, for servers that can neither choose a port nor
// share one. Another process may take a port before its server does.
func FreePorts(count int) (ports []int, err error) {
	for range count {
		port, held, err := ReservePort()
		if err != nil {
			return nil, err
		}
		defer held.Close()
		ports = append(ports, port)
	}
	return ports, nil
}
