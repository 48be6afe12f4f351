package logstore

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/orrery-io/orrery/internal/obs"
)

// Config.OnHang and its timers need a Go runtime that runs. A disk that hangs can take that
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
	mu      sync.Mutex
	nextID  int
	started map[int]time.Time
}

func (w *inflightWrites) begin() (end func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.started == nil {
		w.started = map[int]time.Time{}
	}
	w.nextID++
	id := w.nextID
	w.started[id] = time.Now()
	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		delete(w.started, id)
	}
}

// oldestAge is for how long the oldest write has been under way, zero for none.
func (w *inflightWrites) oldestAge() (d time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, t := range w.started {
		d = max(d, time.Since(t))
	}
	return d
}

// StartWatchdog has the kernel kill the process when after passes without a sign of life, or with
// a write to the log that doesn't end (Linux only). With zero it does nothing. life is that
// of the node: the alarm of one that has failed stays, because such a process has to end.
func (s *Store) StartWatchdog(life context.Context, after time.Duration, log *slog.Logger) (end func()) {
	if after == 0 {
		return func() {}
	}
	a, err := newKillTimer()
	if err != nil {
		log.WarnContext(life, "there is no watchdog for a runtime that hangs", obs.Err(err))
		return func() {}
	}
	stop := make(chan struct{})
	var watching sync.WaitGroup
	watching.Go(func() { s.feedWatchdog(life, a, after, log, stop) })
	return func() {
		close(stop)
		watching.Wait()
	}
}

// feedWatchdog puts the alarm off again and again, as long as writes to the log move, until stop
// is closed.
func (s *Store) feedWatchdog(life context.Context, a killTimer, after time.Duration, log *slog.Logger, stop <-chan struct{}) {
	tick := time.NewTicker(after / 4)
	defer tick.Stop()
	for {
		if s.writes.oldestAge() < after && life.Err() == nil {
			if err := a.reset(after); err != nil {
				log.ErrorContext(life, "the watchdog can't be put off", obs.Err(err))
			}
		}
		select {
		case <-stop:
			if life.Err() == nil {
				if err := a.disarm(); err != nil {
					log.ErrorContext(life, "the watchdog can't be ended", obs.Err(err))
				}
			}
			return
		case <-tick.C:
		}
	}
}
