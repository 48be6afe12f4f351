package local

import (
	"context"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// Dispatch is a job of a local schedule that the cluster has sent to the agent: a retry, a manual run
// or a backfill. The cluster does not know which ticks are running, so the agent keeps the two apart.
type Dispatch struct {
	ScheduleName, Type string
	Timeout            job.Duration
	// Cancel is called when a tick supersedes the job.
	Cancel context.CancelCauseFunc
}

type dispatchedJob struct {
	Dispatch
	remoteDeadline job.Time // zero until the job starts
	started        bool
	turn           chan struct{} // closed when started is set
}

// AwaitTurn blocks until the overlap policy of the named schedule lets a dispatched job start. It does not
// wait if the schedule is not local, and fails if ctx ends first.
// The caller must call release with the result, or nil for a lost attempt, even after an error.
func (r *Runner) AwaitTurn(ctx context.Context, j Dispatch) (release func(*wire.Result), err error) {
	d := &dispatchedJob{Dispatch: j, turn: make(chan struct{})}
	r.runOnLoop(func() { r.dispatchedJobs = append(r.dispatchedJobs, d) })
	select {
	case <-d.turn:
	case <-r.loopExited:
	case <-ctx.Done():
		err = context.Cause(ctx)
	}
	return func(result *wire.Result) {
		r.runOnLoop(func() {
			r.dispatchedJobs = slices.DeleteFunc(r.dispatchedJobs, func(other *dispatchedJob) bool { return other == d })
			heldUntil := r.mayRunUntil(result, d.remoteDeadline)
			if s := r.scheduleNamed(d.ScheduleName); s != nil && (heldUntil != 0 || d.remoteDeadline != 0) {
				s.HeldUntil = max(s.HeldUntil, heldUntil)
				r.saveHold(s)
			}
		})
	}, err
}

// startDispatchedJobs starts the dispatched jobs that no running tick excludes.
func (r *Runner) startDispatchedJobs() {
	for _, d := range r.dispatchedJobs {
		if !d.started && !r.runsExclusiveTick(d.ScheduleName) {
			d.started = true
			d.remoteDeadline = r.remoteDeadline(d.Type, d.Timeout)
			if s := r.scheduleNamed(d.ScheduleName); s != nil && d.remoteDeadline != 0 {
				r.saveHold(s)
			}
			close(d.turn)
		}
	}
}

func (r *Runner) runsExclusiveTick(scheduleName string) bool {
	for e := range r.cancelByRunningTick {
		if row := &e.schedule.Row; row.Name == scheduleName && row.Overlap != job.OverlapAllow {
			return true
		}
	}
	s := r.scheduleNamed(scheduleName)
	return s != nil && s.isHeld(r.now())
}

func (r *Runner) scheduleNamed(name string) *schedule {
	for _, s := range r.schedules {
		if s.Row.Name == name {
			return s
		}
	}
	return nil
}

// isBlockedByDispatchedJob reports whether a dispatched job keeps the ticks of s from starting.
func (r *Runner) isBlockedByDispatchedJob(s *schedule) bool {
	return s.Row.Overlap != job.OverlapAllow && slices.ContainsFunc(r.dispatchedJobs, func(d *dispatchedJob) bool { return d.ScheduleName == s.Row.Name })
}

func (r *Runner) supersedeDispatchedJobs(s *schedule) {
	for _, d := range r.dispatchedJobs {
		if d.started && d.ScheduleName == s.Row.Name {
			d.Cancel(r.cfg.SupersededCause)
		}
	}
}
