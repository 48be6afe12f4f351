//go:build unix

package fsm_test

import (
	"syscall"
	"time"
)

// cpuTime returns the CPU time that the process has used on all cores. On a shared machine, it is
// more reliable than wall-clock time.
func cpuTime() time.Duration {
	var r syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &r); err != nil {
		return 0
	}
	return time.Duration(r.Utime.Nano() + r.Stime.Nano())
}
