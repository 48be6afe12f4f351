package logstore

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/orrery-io/orrery/internal/obs"
)

// Config.OnDiskHang and its timers need a Go runtime that runs. A disk that hangs can take that
// away: a thread that faults in a memory map stays in the kernel, and the next garbage
// collection waits for it with everything else stopped. Such a process keeps its
// connections, its locks and, for the others, its good name. So a timer of the kernel
// stands behind it, which kills the process unless it is put off in time.

// killTimer is a timer of the kernel that kills the process.
type killTimer interface {
	// reset makes it go off after d, instead of when it would have.
	reset(d time.Duration) error
	// disarm ends it.
	disarm() error
}

// inflightWrites remembers which writes to the log are under way.
type inflightWrites struct {
	mu          sync.Mutex
	lastWriteID int
	startTimes  map[int]time.Time
}

func (w *inflightWrites) begin() (end func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.startTimes == nil {
		w.startTimes = map[int]time.Time{}
	}
	w.lastWriteID++
	id := w.lastWriteID
	w.startTimes[id] = time.Now()
	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		delete(w.startTimes, id)
	}
}

// oldestAge is for how long the oldest write has been under way, zero for none.
func (w *inflightWrites) oldestAge() (d time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, t := range w.startTimes {
		d = max(d, time.Since(t))
	}
	return d
}

// StartWatchdog makes the kernel kill the process if the Go runtime or a log write hangs for
// timeout (Linux only). A zero timeout disables it. Once nodeCtx has ended, the timer is no longer
// reset or disarmed, because the process of a failed node must exit.
func (s *Store) StartWatchdog(nodeCtx context.Context, timeout time.Duration, log *slog.Logger) (end func()) {
	if timeout == 0 {
		return func() {}
	}
	a, err := newKillTimer()
	if err != nil {
		log.WarnContext(nodeCtx, "there is no watchdog for a runtime that hangs", obs.Err(err))
		return func() {}
	}
	stop := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() { s.feedWatchdog(nodeCtx, a, timeout, log, stop) })
	return func() {
		close(stop)
		wg.Wait()
	}
}

// feedWatchdog puts the alarm off again and again, as long as writes to the log move, until stop
// is closed.
func (s *Store) feedWatchdog(nodeCtx context.Context, a killTimer, timeout time.Duration, log *slog.Logger, stop <-chan struct{}) {
	tick := time.NewTicker(timeout / 4)
	defer tick.Stop()
	for {
		if s.inflightWrites.oldestAge() < timeout && nodeCtx.Err() == nil {
			if err := a.reset(timeout); err != nil {
				log.ErrorContext(nodeCtx, "the watchdog can't be put off", obs.Err(err))
			}
		}
		select {
		case <-stop:
			if nodeCtx.Err() == nil {
				if err := a.disarm(); err != nil {
					log.ErrorContext(nodeCtx, "the watchdog can't be ended", obs.Err(err))
				}
			}
			return
		case <-tick.C:
		}
	}
}
