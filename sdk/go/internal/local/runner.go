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
	// maxLoopSleep bounds how long Run waits while there are schedules: the clock may be set.
	maxSleep = time.Second
	// scheduleRefreshInterval is how often the agent asks whether its schedules have changed. The leader says so
	// by itself, but that may be lost.
	scheduleRefreshInterval = 30 * time.Second
	// initialSyncTimeout is how long a new process waits for its schedules before it goes by those on its
	// disk: they may have been paused or changed while it did not run.
	initialSyncTimeout = time.Second
)

// Config is what a Runner is made of. Everything must be set.
type Config struct {
	// Dir is a directory that this process has locked. MaxTickBytes limits the size of the tick
	// files in it.
	Dir      string
	MaxBytes int64
	// Slots is how many attempts run at once.
	Slots int
	// ExecuteAttempt runs an attempt in the caller's goroutine and calls its Finish method.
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
	// loopFuncs are run by Run's goroutine until loopExited is closed.
	loopFuncs chan func()
	done      chan struct{}
	// Receive stores the latest message of each kind here and signals loopWake, whose capacity is
	// 1, so that the connection never waits for the disk.
	pendingSchedules atomic.Pointer[wire.Schedules]
	pendingAck       atomic.Pointer[wire.TicksAck]
	welcomed         atomic.Bool
	wake             chan struct{}

	schedules []*schedule
	// schedulesVersion is that of the list that they are from; "" before this process has got one.
	schedulesVersion     string
	schedulesRequestedAt time.Time
	openedAt             time.Time
	usedBytes            int64
	running              map[*tickEntry]context.CancelCauseFunc
	// draining stops new ticks and attempts. drained is closed once the running attempts have
	// finished.
	draining bool
	idle     chan struct{}
	report   tickReport
	// errorLogged means that the log has said why ticks wait.
	errorLogged bool
}

// Open reads what an earlier process has left in the folder. It starts nothing.
func Open(cfg Config) (*Runner, error) {
	r := &Runner{
		cfg: cfg, loopFuncs: make(chan func()), done: make(chan struct{}), wake: make(chan struct{}, 1),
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
		case f := <-r.loopFuncs:
			f()
		case <-r.wake:
		case <-timer.C:
		}
		r.logErrorOnce(errors.Join(r.processReceived(), r.processDueTicks(ctx)))
		r.sendRequestsAndReports()
		if r.draining && len(r.running) == 0 && idle != nil {
			close(idle)
			idle = nil
		}
		timer.Reset(r.nextWakeIn())
	}
}

// processDueTicks decides the ticks that are due, and begins the attempts that may.
func (r *Runner) processDueTicks(ctx context.Context) error {
	if r.draining || r.initialSyncRemaining() > 0 {
		return nil
	}
	var errs []error
	for _, s := range r.schedules {
		errs = append(errs, r.enqueueDueTicks(s, now()))
	}
	return errors.Join(append(errs, r.fillSlots(ctx))...)
}

// initialSyncRemaining returns how much longer this process waits for its schedules.
func (r *Runner) initialSyncRemaining() time.Duration {
	if r.schedulesVersion != "" {
		return 0
	}
	return initialSyncTimeout - time.Since(r.openedAt)
}

// nextWakeIn returns how long there is nothing to do.
func (r *Runner) nextWakeIn() time.Duration {
	if len(r.schedules) == 0 {
		return scheduleRefreshInterval
	}
	if left := r.initialSyncRemaining(); left > 0 {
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
		for _, e := range s.unfinishedTicks {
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
	case r.loopFuncs <- func() { f(); close(ran) }:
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
		r.pendingSchedules.Store(m.Schedules)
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
		r.schedulesRequestedAt, r.report.backoff = time.Time{}, 0
	}
	if ack := r.pendingAck.Swap(nil); ack != nil {
		r.handleAck(ack)
	}
	if list := r.pendingSchedules.Swap(nil); list != nil {
		return r.replaceSchedules(list)
	}
	return nil
}

func now() job.Time { return job.TimeOf(time.Now()) }
