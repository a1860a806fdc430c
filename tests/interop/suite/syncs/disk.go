// Package syncs delays a process's calls of fsync and fdatasync. The kernel reports them through seccomp,
// because etcd does not use the C library, where they could be intercepted.
package syncs

import (
	"fmt"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Forever is the delay of a disk that hangs.
const Forever = time.Hour

// recheck is the interval at which a waiting sync notices that the delay was shortened.
const recheck = 25 * time.Millisecond

// Disk delays the syncs of one member, across its restarts.
type Disk struct {
	// IsVolatile answers syncs without executing them. It suits tests without power
	// cuts, in which a busy real disk would be a fault of its own.
	IsVolatile bool
	// ReservesNothing fails fallocate, as some file systems do.
	ReservesNothing bool

	// delay is added to each sync, in nanoseconds.
	delay atomic.Int64
	// databaseDelay is added to each sync of the database, and logDelay to each of the write-ahead log.
	databaseDelay, logDelay atomic.Int64

	delayed atomic.Int64
}

// AddDelay changes the delay of all syncs, including those that are waiting.
func (d *Disk) AddDelay(change time.Duration) { d.delay.Add(int64(change)) }

// AddDatabaseDelay is like [Disk.AddDelay] for a disk that has only the directory member/snap.
func (d *Disk) AddDatabaseDelay(change time.Duration) { d.databaseDelay.Add(int64(change)) }

// AddLogDelay is like [Disk.AddDelay] for a disk that has only the directory member/wal.
func (d *Disk) AddLogDelay(change time.Duration) { d.logDelay.Add(int64(change)) }

// delayOf returns the current delay of a sync.
func (d *Disk) delayOf(call *notification) time.Duration {
	delay, database, log := d.delay.Load(), d.databaseDelay.Load(), d.logDelay.Load()
	if database != 0 || log != 0 {
		// This fails only if the member has exited.
		path, _ := os.Readlink(fmt.Sprintf("/proc/%d/fd/%d", call.pid, call.args[0]))
		if strings.Contains(path, "/member/snap") {
			delay += database
		} else if strings.Contains(path, "/member/wal") {
			delay += log
		}
	}
	return time.Duration(delay)
}

// Delayed counts the syncs that were delayed.
func (d *Disk) Delayed() int64 { return d.delayed.Load() }

// notification and response are the kernel's seccomp_notif and seccomp_notif_resp.
type (
	notification struct {
		id         uint64
		pid, flags uint32
		_          [16]byte
		args       [6]uint64
	}
	response struct {
		id    uint64
		value int64
		errno int32
		flags uint32
	}
)

// Attach makes the syncs of the calling thread, and of the processes that it starts, wait for the disk.
func (d *Disk) Attach() error {
	const equals, returns = unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, unix.BPF_RET | unix.BPF_K
	answerFlags := uint32(unix.SECCOMP_USER_NOTIF_FLAG_CONTINUE)
	if d.IsVolatile {
		answerFlags = 0
	}
	reserve := uint32(unix.SECCOMP_RET_ALLOW)
	if d.ReservesNothing {
		reserve = unix.SECCOMP_RET_ERRNO | uint32(unix.EOPNOTSUPP)
	}
	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}, // The number of the call.
		{Code: equals, K: unix.SYS_FSYNC, Jt: 4},
		{Code: equals, K: unix.SYS_FDATASYNC, Jt: 3},
		{Code: equals, K: unix.SYS_FALLOCATE, Jt: 1},
		{Code: returns, K: unix.SECCOMP_RET_ALLOW},
		{Code: returns, K: reserve},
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
	go d.serve(listener, answerFlags)
	return nil
}

// serve lets each sync continue after the delay, until the member has exited.
func (d *Disk) serve(listener uintptr, answerFlags uint32) {
	var waiting sync.WaitGroup
	// The runtime's poller waits for this file, so that no thread blocks.
	_ = unix.SetNonblock(int(listener), true)
	file := os.NewFile(listener, "seccomp")
	defer file.Close()
	events, _ := file.SyscallConn()
	defer waiting.Wait()
	ended := make(chan struct{})
	defer close(ended)
	for {
		poll := []unix.PollFd{{Fd: int32(listener), Events: unix.POLLIN}}
		err := events.Read(func(uintptr) bool { ready, _ := unix.Poll(poll, 0); return ready != 0 })
		if err != nil || poll[0].Revents&unix.POLLHUP != 0 {
			return
		}
		if poll[0].Revents&unix.POLLIN == 0 {
			continue
		}
		var call notification
		if _, _, errno := unix.Syscall(unix.SYS_IOCTL, listener, unix.SECCOMP_IOCTL_NOTIF_RECV, uintptr(unsafe.Pointer(&call))); errno != 0 {
			continue
		}
		proceed := func() {
			answer := response{id: call.id, flags: answerFlags}
			for errno := unix.EINTR; errno == unix.EINTR; {
				_, _, errno = unix.Syscall(unix.SYS_IOCTL, listener, unix.SECCOMP_IOCTL_NOTIF_SEND, uintptr(unsafe.Pointer(&answer)))
			}
		}
		if d.delayOf(&call) == 0 {
			proceed()
			continue
		}
		d.delayed.Add(1)
		waiting.Go(func() {
			d.wait(&call, ended)
			proceed()
		})
	}
}

// wait returns when the current delay has passed, or the member has exited.
func (d *Disk) wait(call *notification, ended <-chan struct{}) {
	for begun := time.Now(); ; {
		left := d.delayOf(call) - time.Since(begun)
		if left <= 0 {
			return
		}
		select {
		case <-time.After(min(left, recheck)):
		case <-ended:
			return
		}
	}
}
