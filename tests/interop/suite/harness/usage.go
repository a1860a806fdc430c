package harness

import (
	"time"

	"mainstay.dev/tests/interop/starter"
)

// CPUTime is [starter.CPUTime].
func CPUTime(pid int) (time.Duration, error) { return starter.CPUTime(pid) }

// Resident is [starter.Resident].
func Resident(pid int) (int, error) { return starter.Resident(pid) }
