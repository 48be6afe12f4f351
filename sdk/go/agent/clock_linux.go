package agent

import (
	"syscall"
	"time"
	"unsafe"
)

// totalSuspendedTime returns how long the machine has been suspended since boot. This is
// CLOCK_BOOTTIME minus CLOCK_MONOTONIC (see clock_gettime(2)).
//
// The order of the two reads matters. If CLOCK_BOOTTIME were read second, any delay between the
// reads would count as suspended time.
func totalSuspendedTime() time.Duration {
	const monotonic, boottime = 1, 7
	boot, hasBoot := clockGettime(boottime)
	mono, hasMono := clockGettime(monotonic)
	if !hasBoot || !hasMono {
		return 0
	}
	return max(boot-mono, 0)
}

func clockGettime(id uintptr) (time.Duration, bool) {
	var ts syscall.Timespec
	_, _, errno := syscall.RawSyscall(syscall.SYS_CLOCK_GETTIME, id, uintptr(unsafe.Pointer(&ts)), 0)
	return time.Duration(ts.Nano()), errno == 0
}
