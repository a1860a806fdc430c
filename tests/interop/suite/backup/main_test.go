package backup

import (
	"flag"
	"runtime"
	"strconv"
	"testing"
)

// TestMain runs at least four tests at once, unless -parallel says otherwise. They mostly wait for timers.
func TestMain(m *testing.M) {
	if err := flag.Set("test.parallel", strconv.Itoa(max(4, runtime.GOMAXPROCS(0)))); err != nil {
		panic(err)
	}
	m.Run()
}
