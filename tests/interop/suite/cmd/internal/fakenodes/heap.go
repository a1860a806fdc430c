package fakenodes

import (
	"runtime"
	"runtime/debug"
	"syscall"
)

// heapOfNode is enough for a node and two minutes of its garbage.
const heapOfNode = 1 << 20

// ReserveHeap gives this process its memory in advance, in huge pages, and collects garbage only when that is used up.
// This one process simulates thousands of machines, and its page faults and GC pauses would count as server latency.
func ReserveHeap(nodes int) {
	heap := make([]byte, max(nodes, 1000)*heapOfNode)
	// The error is ignored: without huge pages, the nodes just run more slowly.
	_ = syscall.Madvise(heap, syscall.MADV_HUGEPAGE)
	for at := 0; at < len(heap); at += syscall.Getpagesize() {
		heap[at] = 1
	}
	debug.SetGCPercent(-1)
	debug.SetMemoryLimit(int64(len(heap) + len(heap)/8))
	runtime.GC()
}
