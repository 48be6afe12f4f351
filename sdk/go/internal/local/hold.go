package local

import (
	"cmp"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// startMargin allows for the disk write between computing a deadline and starting the handler's timeout.
const startMargin = job.Second

// isHeld reports whether starting a job could violate the overlap policy because of remote work.
func (s *schedule) isHeld(now job.Time) bool {
	return s.Row.Overlap != job.OverlapAllow && now < s.HeldUntil
}

// remoteDeadline returns the deadline of an attempt that starts now, or zero if its work stops with the agent.
func (r *Runner) remoteDeadline(jobType string, timeout job.Duration) job.Time {
	defaultTimeout := job.DurationOf(r.cfg.RemoteTimeout(jobType))
	if defaultTimeout == 0 {
		return 0
	}
	return r.now().Add(cmp.Or(timeout, defaultTimeout) + startMargin)
}

// mayRunUntil returns when the remote work of a finished attempt ends at the latest, or zero if there is
// none. A nil result means that the attempt was lost.
func (r *Runner) mayRunUntil(result *wire.Result, remoteDeadline job.Time) job.Time {
	switch {
	case result == nil:
		return remoteDeadline
	case result.MayRunMillis > 0:
		return r.now().Add(job.Duration(result.MayRunMillis))
	}
	return 0
}

// saveHold writes the schedule's hold to disk. After a failure, the hold still applies in this process.
func (r *Runner) saveHold(s *schedule) {
	if s.removed {
		return
	}
	if err := r.saveSchedule(&s.storedSchedule); err != nil {
		r.cfg.Log.Warn("cannot write a schedule's hold to disk; its jobs may overlap if the agent restarts", "schedule", s.Row.Name, "error", err)
	}
}
