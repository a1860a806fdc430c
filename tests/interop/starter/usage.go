package starter

import (
	"fmt"
	"os"
	"strings"
	"syscall"
	"time"
	"unsafe"
)

// CPUTime returns the CPU time that a process has used, in both user and kernel mode, with all its threads,
// including those that have exited.
func CPUTime(pid int) (time.Duration, error) {
	// The number that clock_getcpuclockid returns. This clock counts nanoseconds, and /proc only hundredths of seconds.
	clock := int32(^pid<<3 | 2)
	var used syscall.Timespec
	if _, _, errno := syscall.Syscall(syscall.SYS_CLOCK_GETTIME, uintptr(clock), uintptr(unsafe.Pointer(&used)), 0); errno != 0 {
		return 0, fmt.Errorf("CPU time of process %d: %w", pid, errno)
	}
	return time.Duration(used.Nano()), nil
}

// Resident returns the resident memory of a process in bytes.
func Resident(pid int) (int, error) { return memory(pid, "VmRSS:") }

// Anonymous returns the part of [Resident] that no file backs.
func Anonymous(pid int) (int, error) { return memory(pid, "RssAnon:") }

// Peak returns the maximum of [Resident] since the start, or since [ResetPeak].
func Peak(pid int) (int, error) { return memory(pid, "VmHWM:") }

// ResetPeak sets the peak to what is resident now.
func ResetPeak(pid int) error {
	return os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", pid), []byte("5"), 0)
}

func memory(pid int, name string) (int, error) {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return 0, err
	}
	var kib int
	_, rest, _ := strings.Cut(string(status), name)
	if _, err := fmt.Sscan(rest, &kib); err != nil {
		return 0, fmt.Errorf("process %d has no %s %w", pid, name, err)
	}
	return kib << 10, nil
}
