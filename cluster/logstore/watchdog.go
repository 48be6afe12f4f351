package logstore

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/orrery-io/orrery/internal/telemetry/obs"
)

// The watchdog is a kernel timer that kills the process unless the timer is reset regularly. It is
// a fallback for Config.OnDiskHang, which depends on Go timers.
//
// A hung disk can keep Go timers from firing. A thread that reads a memory-mapped page from that
// disk blocks in the kernel. The next garbage collection then stops all goroutines and waits for
// the blocked thread. The frozen process keeps its connections and file locks, so it still appears
// alive to other nodes.

// killTimer is a kernel timer that kills the process when it expires.
type killTimer interface {
	// reset makes the timer expire after d, or never if d is zero.
	reset(d time.Duration) error
	// disarm deletes the timer.
	disarm() error
}

// StartWatchdog makes the kernel kill the process if the Go runtime hangs for longer
// than the timeout (Linux only). A zero timeout disables the watchdog. A running node is killed only if
// dispensable last returned true, which means that the cluster can continue without the node.
//
// The caller cancels nodeCtx when the node fails, which includes a hung write to the log. The
// watchdog then stops resetting the kernel timer, so the process is killed unless it exits or stops
// the watchdog in time.
//
// The returned function stops the watchdog and deletes the timer. If mustExit is true, the timer
// stays armed instead, so that the kernel kills the process if it hangs while exiting.
func StartWatchdog(nodeCtx context.Context, timeout time.Duration, dispensable func() bool,
	log *slog.Logger,
) (end func(mustExit bool)) {
	if timeout == 0 {
		return func(bool) {}
	}

	timer, err := newKillTimer()
	if err != nil {
		log.WarnContext(nodeCtx, "cannot start the watchdog that detects a hung process", obs.Err(err))
		return func(bool) {}
	}

	stop := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() { feedWatchdog(nodeCtx, timer, timeout, dispensable, log, stop) })
	return func(mustExit bool) {
		close(stop)
		wg.Wait()
		if mustExit {
			return
		}
		if err := timer.disarm(); err != nil {
			log.ErrorContext(nodeCtx, "cannot disarm the watchdog timer", obs.Err(err))
		}
	}
}

// feedWatchdog resets the timer regularly until the node fails or stop is closed. It leaves the timer
// armed.
func feedWatchdog(nodeCtx context.Context, timer killTimer, timeout time.Duration,
	dispensable func() bool, log *slog.Logger, stop <-chan struct{},
) {
	reset := func(d time.Duration) {
		if err := timer.reset(d); err != nil {
			log.ErrorContext(nodeCtx, "cannot reset the watchdog timer", obs.Err(err))
		}
	}

	defer reset(timeout)
	tick := time.NewTicker(timeout / 4)
	defer tick.Stop()
	for {
		if dispensable() {
			reset(timeout)
		} else {
			reset(0)
		}

		select {
		case <-stop:
			return
		case <-nodeCtx.Done():
			return
		case <-tick.C:
		}
	}
}
