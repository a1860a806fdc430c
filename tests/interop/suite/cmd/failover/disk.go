package main

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// forever is the delay of a disk that hangs.
const forever = time.Hour

// disk delays a member's calls of fsync and fdatasync. The kernel reports them through seccomp, because
// etcd does not use the C library, where they could be intercepted.
type disk struct {
	// delay is added to each sync, in nanoseconds.
	delay atomic.Int64
	// delayed counts the syncs that were delayed.
	delayed atomic.Int64
}

// notification and response are the kernel's seccomp_notif and seccomp_notif_resp.
type (
	notification struct {
		id         uint64
		pid, flags uint32
		call       [64]byte
	}
	response struct {
		id    uint64
		value int64
		errno int32
		flags uint32
	}
)

// attach makes the syncs of the calling thread, and of the processes that it starts, wait for the disk.
func (d *disk) attach() error {
	const equals, returns = unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, unix.BPF_RET | unix.BPF_K
	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}, // The number of the call.
		{Code: equals, K: unix.SYS_FSYNC, Jt: 2},
		{Code: equals, K: unix.SYS_FDATASYNC, Jt: 1},
		{Code: returns, K: unix.SECCOMP_RET_ALLOW},
		{Code: returns, K: unix.SECCOMP_RET_USER_NOTIF},
	}
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return err
	}
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	// Like a real sync, the wait is not interrupted by signals.
	flags := unix.SECCOMP_FILTER_FLAG_NEW_LISTENER | unix.SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV
	listener, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, uintptr(flags), uintptr(unsafe.Pointer(&program)))
	if errno != 0 {
		return fmt.Errorf("cannot intercept syncs (it needs Linux 5.19): %w", errno)
	}
	go d.serve(listener)
	return nil
}

// serve lets each sync continue after the delay, until the member has exited.
func (d *disk) serve(listener uintptr) {
	var waiting sync.WaitGroup
	defer unix.Close(int(listener))
	defer waiting.Wait()
	ended := make(chan struct{})
	defer close(ended)
	for {
		poll := []unix.PollFd{{Fd: int32(listener), Events: unix.POLLIN}}
		if _, err := unix.Poll(poll, -1); err != nil {
			continue
		}
		if poll[0].Revents&unix.POLLIN == 0 {
			return
		}
		var call notification
		if _, _, errno := unix.Syscall(unix.SYS_IOCTL, listener, unix.SECCOMP_IOCTL_NOTIF_RECV, uintptr(unsafe.Pointer(&call))); errno != 0 {
			continue
		}
		proceed := func() {
			answer := response{id: call.id, flags: unix.SECCOMP_USER_NOTIF_FLAG_CONTINUE}
			for errno := unix.EINTR; errno == unix.EINTR; {
				_, _, errno = unix.Syscall(unix.SYS_IOCTL, listener, unix.SECCOMP_IOCTL_NOTIF_SEND, uintptr(unsafe.Pointer(&answer)))
			}
		}
		delay := time.Duration(d.delay.Load())
		if delay == 0 {
			proceed()
			continue
		}
		d.delayed.Add(1)
		waiting.Go(func() {
			select {
			case <-time.After(delay):
				proceed()
			case <-ended:
			}
		})
	}
}
