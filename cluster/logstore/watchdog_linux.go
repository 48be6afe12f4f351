package logstore

import (
	"fmt"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// kernelTimer is a POSIX timer that sends SIGKILL. It keeps running while the process is stopped by
// a signal, but not while the system is suspended.
type kernelTimer struct{ id int32 }

// sigevent is the kernel's struct sigevent, 64 bytes on every architecture.
type sigevent struct {
	value  uintptr
	signo  int32
	notify int32
	_      [64 - 8 - unsafe.Sizeof(uintptr(0))]byte
}

const sigevSignal = 0 // SIGEV_SIGNAL: send a signal to the process

func newKillTimer() (killTimer, error) {
	t := &kernelTimer{}
	event := sigevent{signo: int32(unix.SIGKILL), notify: sigevSignal}
	_, _, errno := unix.Syscall(unix.SYS_TIMER_CREATE, unix.CLOCK_MONOTONIC,
		uintptr(unsafe.Pointer(&event)), uintptr(unsafe.Pointer(&t.id)))
	if errno != 0 {
		return nil, fmt.Errorf("create a timer: %w", errno)
	}
	return t, nil
}

func (t *kernelTimer) reset(d time.Duration) error {
	when := unix.ItimerSpec{Value: unix.NsecToTimespec(d.Nanoseconds())}
	_, _, errno := unix.Syscall6(unix.SYS_TIMER_SETTIME, uintptr(t.id), 0, uintptr(unsafe.Pointer(&when)), 0, 0, 0)
	if errno != 0 {
		return fmt.Errorf("set a timer: %w", errno)
	}
	return nil
}

func (t *kernelTimer) disarm() error {
	_, _, errno := unix.Syscall(unix.SYS_TIMER_DELETE, uintptr(t.id), 0, 0)
	if errno != 0 {
		return fmt.Errorf("delete a timer: %w", errno)
	}
	return nil
}
