package local

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/wire"
)

const (
	// maxSleep bounds how long Run waits while there are schedules: the clock may be set.
	maxSleep = time.Second
	// scheduleRefreshInterval is how often the agent asks whether its schedules have changed. The leader says so
	// by itself, but that may be lost.
	scheduleRefreshInterval = 30 * time.Second
	// startupWait is how long a new process waits for its schedules before it goes by those on its
	// disk: they may have been paused or changed while it did not run.
	startupWait = time.Second
)

// Config is what a Runner is made of. Everything must be set.
type Config struct {
	// Dir is a folder that this process has claimed. Size is how many bytes of ticks it takes.
	Dir      string
	MaxBytes int64
	// Slots is how many attempts run at once.
	Slots int
	// Execute runs an attempt in the caller's goroutine, and calls its End.
	Execute func(context.Context, *Attempt)
	// SupersededCause is the cause with which the context of an attempt ends when the next tick
	// cancels it.
	SupersededCause error
	// Send gives a message to the connection, if there is one. It doesn't block.
	Send func(...wire.Message)
	Log  *slog.Logger
}

// Runner executes the local schedules of one agent.
type Runner struct {
	cfg Config
	// calls are run by Run's goroutine, until done is closed.
	calls chan func()
	done  chan struct{}
	// The connection leaves the newest of each kind here, and a token in wake, which has room for
	// one: it never waits for the disk.
	pendingList atomic.Pointer[wire.Schedules]
	pendingAck  atomic.Pointer[wire.TicksAck]
	welcomed    atomic.Bool
	wake        chan struct{}

	schedules []*schedule
	// listVersion is that of the list that they are from; "" before this process has got one.
	listVersion     string
	listRequestedAt time.Time
	openedAt        time.Time
	usedBytes       int64 // bytes of ticks on disk
	running         map[*tickEntry]context.CancelCauseFunc
	// draining means that nothing is decided or begun. idle is closed once nothing runs then.
	draining bool
	idle     chan struct{}
	report   tickReport
	// errorLogged means that the log has said why ticks wait.
	errorLogged bool
}

// Open reads what an earlier process has left in the folder. It starts nothing.
func Open(cfg Config) (*Runner, error) {
	r := &Runner{
		cfg: cfg, calls: make(chan func()), done: make(chan struct{}), wake: make(chan struct{}, 1),
		running: make(map[*tickEntry]context.CancelCauseFunc), idle: make(chan struct{}), openedAt: time.Now(),
	}
	if err := r.load(); err != nil {
		return nil, err
	}
	return r, nil
}

// Run executes and reports ticks until ctx ends. Attempts that still run then are left behind,
// and are lost to the next process.
func (r *Runner) Run(ctx context.Context) {
	defer close(r.done)
	timer := time.NewTimer(0)
	defer timer.Stop()
	for idle := r.idle; ; {
		select {
		case <-ctx.Done():
			return
		case f := <-r.calls:
			f()
		case <-r.wake:
		case <-timer.C:
		}
		r.logErrorOnce(errors.Join(r.processReceived(), r.advance(ctx)))
		r.sendPending()
		if r.draining && len(r.running) == 0 && idle != nil {
			close(idle)
			idle = nil
		}
		timer.Reset(r.nextWakeIn())
	}
}

// advance decides the ticks that are due, and begins the attempts that may.
func (r *Runner) advance(ctx context.Context) error {
	if r.draining || r.startupWaitLeft() > 0 {
		return nil
	}
	var errs []error
	for _, s := range r.schedules {
		errs = append(errs, r.enqueueDueTicks(s, now()))
	}
	return errors.Join(append(errs, r.fillSlots(ctx))...)
}

// startupWaitLeft returns how much longer this process waits for its schedules.
func (r *Runner) startupWaitLeft() time.Duration {
	if r.listVersion != "" {
		return 0
	}
	return startupWait - time.Since(r.openedAt)
}

// nextWakeIn returns how long there is nothing to do.
func (r *Runner) nextWakeIn() time.Duration {
	if len(r.schedules) == 0 {
		return scheduleRefreshInterval
	}
	if left := r.startupWaitLeft(); left > 0 {
		return left
	}
	wait, from := maxSleep, now()
	if r.draining || r.errorLogged {
		return wait
	}
	for _, s := range r.schedules {
		if at := s.nextFireTime(); at != 0 {
			wait = min(wait, min(max(at.Sub(from), 0), job.Minute).Duration())
		}
		for _, e := range s.unfinished {
			if e.NotBefore > from {
				wait = min(wait, min(e.NotBefore.Sub(from), job.Minute).Duration())
			}
		}
	}
	return wait
}

func (r *Runner) logErrorOnce(err error) {
	if err != nil && !r.errorLogged {
		r.cfg.Log.Error("local schedules wait", "error", err)
	}
	r.errorLogged = err != nil
}

// runOnLoop runs f in Run's goroutine, unless that has ended.
func (r *Runner) runOnLoop(f func()) {
	ran := make(chan struct{})
	select {
	case r.calls <- func() { f(); close(ran) }:
		<-ran
	case <-r.done:
	}
}

// Drain has nothing begin any more, and returns a channel that is closed when nothing runs.
func (r *Runner) Drain() <-chan struct{} {
	r.runOnLoop(func() { r.draining = true })
	return r.idle
}

// Idle returns the channel that Drain and Abort return. Unlike them, it never blocks.
func (r *Runner) Idle() <-chan struct{} { return r.idle }

// Abort is Drain that also ends the contexts of the attempts.
func (r *Runner) Abort(cause error) <-chan struct{} {
	r.runOnLoop(func() {
		r.draining = true
		for _, cancel := range r.running {
			cancel(cause)
		}
	})
	return r.idle
}

// Receive takes a welcome, a list of schedules, or the answer to a report. It doesn't block.
func (r *Runner) Receive(m *wire.Message) {
	switch {
	case m.Welcome != nil:
		r.welcomed.Store(true)
	case m.Schedules != nil:
		r.pendingList.Store(m.Schedules)
	case m.TicksAck != nil:
		r.pendingAck.Store(m.TicksAck)
	}
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

// processReceived handles what Receive has left.
func (r *Runner) processReceived() error {
	if r.welcomed.Swap(false) {
		r.listRequestedAt, r.report.backoff = time.Time{}, 0
	}
	if ack := r.pendingAck.Swap(nil); ack != nil {
		r.handleAck(ack)
	}
	if list := r.pendingList.Swap(nil); list != nil {
		return r.replaceSchedules(list)
	}
	return nil
}

func now() job.Time { return job.TimeOf(time.Now()) }
