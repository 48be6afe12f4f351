package local

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// maxEarlierErrorBytes limits the error message of an attempt that has been retried. When a new
// attempt starts, the previous attempt's message is truncated to this size.
const maxEarlierErrorBytes = 1 << 10

// Attempt is one execution of a tick's job.
type Attempt struct {
	ScheduleName string
	PlannedAt    job.Time
	Spec         *job.Spec
	// Number is the attempt number, starting at 1. SnoozeCount and FailureCount count the earlier
	// attempts that were snoozed or failed.
	Number, SnoozeCount, FailureCount int
	// LastCheckpoint is the most recent checkpoint that an earlier attempt saved, if any.
	LastCheckpoint []byte

	runner    *Runner
	tickEntry *tickEntry
	finished  bool // accessed only by Run's goroutine
}

// SaveCheckpoint writes a checkpoint to disk. The job's next attempt receives it in LastCheckpoint.
func (a *Attempt) SaveCheckpoint(data []byte) error {
	err := errors.New("the attempt has already finished")
	a.runner.runOnLoop(func() {
		if !a.finished {
			a.tickEntry.Checkpoint = slices.Clone(data)
			err = a.runner.saveTick(a.tickEntry)
		}
	})
	return err
}

// Finish saves the result and the log lines of the attempt. A nil result means that the attempt was
// interrupted and counts as lost.
func (a *Attempt) Finish(result *wire.Result, lines []wire.LogLine) {
	r, e := a.runner, a.tickEntry
	r.runOnLoop(func() {
		a.finished = true
		r.cancelByRunningTick[e](nil)
		delete(r.cancelByRunningTick, e)
		e.Tick.Job.LogLines = lines
		r.finishAttempt(e, result)
	})
}

// startRunnableAttempts starts attempts while slots are free, oldest tick first.
func (r *Runner) startRunnableAttempts(ctx context.Context) error {
	for len(r.cancelByRunningTick) < r.cfg.MaxConcurrentAttempts {
		var oldest *tickEntry
		for _, s := range r.schedules {
			e := r.nextRunnable(s, r.now())
			if e == nil || !r.cfg.IsHandlerReady(e.Spec.Type) {
				continue
			}
			if oldest == nil || e.plannedAt < oldest.plannedAt {
				oldest = e
			}
		}
		if oldest == nil {
			return nil
		}
		if err := r.startAttempt(ctx, oldest); err != nil {
			return err
		}
	}
	return nil
}

// nextRunnable returns the schedule's first tick whose job may start, or nil.
//
// While the disk quota is exceeded, only the oldest unacknowledged tick may start. Blocking that
// tick too would cause a deadlock: space is freed only when finished ticks are reported, and ticks
// are reported in order.
func (r *Runner) nextRunnable(s *schedule, now job.Time) *tickEntry {
	if r.isBlockedByDispatchedJob(s) {
		return nil
	}
	for _, e := range s.unfinishedTicks {
		if isDue := r.cancelByRunningTick[e] == nil && e.NotBefore <= now; isDue && (!r.diskQuotaExceeded() || e == s.unackedTicks[0]) {
			return e
		}
		if s.Row.Overlap != job.OverlapAllow {
			break
		}
	}
	return nil
}

// startAttempt records a new attempt on disk and then starts it.
func (r *Runner) startAttempt(ctx context.Context, e *tickEntry) error {
	j := e.Tick.Job
	before, number := *j, 1
	j.Attempts = slices.Clone(j.Attempts[max(0, len(j.Attempts)+1-wire.MaxTickAttempts):])
	j.LogLines = nil
	if last := e.lastAttempt(); last != nil {
		number = last.Number + 1
		if f := last.Error; f != nil {
			text := strings.ToValidUTF8(f.Message[:min(len(f.Message), maxEarlierErrorBytes)], "")
			last.Error = &wire.Failure{Kind: f.Kind, Message: text, ExitCode: f.ExitCode, HTTPStatus: f.HTTPStatus}
		}
	}
	j.Attempts = append(j.Attempts, wire.TickAttempt{Number: number, StartedUnixMillis: int64(max(r.now(), 0))})
	if err := r.saveTick(e); err != nil {
		*j = before
		return err
	}
	ctx, r.cancelByRunningTick[e] = context.WithCancelCause(ctx)
	go r.cfg.ExecuteAttempt(ctx, &Attempt{
		ScheduleName: e.schedule.Row.Name, PlannedAt: e.plannedAt, Spec: e.Spec, Number: number, SnoozeCount: e.SnoozeCount, LastCheckpoint: e.Checkpoint,
		FailureCount: e.FailureCount, runner: r, tickEntry: e,
	})
	return nil
}

// finishAttempt records the outcome of a job's current attempt. It then either schedules a retry or
// finishes the job. A nil result records the attempt as lost.
func (r *Runner) finishAttempt(e *tickEntry, result *wire.Result) {
	if result == nil {
		result = &wire.Result{Outcome: job.OutcomeLost.String(), Error: &wire.Failure{
			Kind: "lost", Message: "the agent stopped during the attempt; its outcome is unknown",
		}}
		if e.Spec.MaxAttempts == 1 {
			result.Error.Message += ", and it was not repeated because the job has one attempt; to allow more, set max_attempts"
		}
	}
	last := e.lastAttempt()
	last.FinishedUnixMillis = max(last.StartedUnixMillis, int64(r.now()))
	last.Outcome = result.Outcome
	last.Error = result.Error
	e.Tick.Job.HandlerResult = result.HandlerResult
	if delay, again := e.countOutcomeAndPlanRetry(result); again && !e.superseded {
		e.NotBefore = r.now().Add(delay)
	} else {
		e.markFinished()
	}
	r.saveTickOrWarn(e)
}

// countOutcomeAndPlanRetry increments the job's count of lost, snoozed or failed attempts,
// depending on the result. A completed attempt is not counted. The method returns the delay before
// the next attempt, and whether there should be a next attempt.
//
// It always uses the default limits on lost attempts and snoozes, even if the cluster is configured
// with different limits.
func (e *tickEntry) countOutcomeAndPlanRetry(result *wire.Result) (job.Duration, bool) {
	switch outcome := result.Outcome; {
	case outcome == job.OutcomeCompleted.String():
		return 0, false
	case outcome == job.OutcomeLost.String():
		e.LostAttemptCount++
		return 0, e.Spec.MaxAttempts > 1 && e.LostAttemptCount <= job.DefaultMaxLost
	case outcome == job.OutcomeSnoozed.String() && e.SnoozeCount < job.DefaultMaxSnoozes:
		e.SnoozeCount++
		return max(job.Duration(result.SnoozeMillis), job.Second), true
	}
	e.FailureCount++
	f, filter := result.Error, e.Spec.Retry
	switch result.Outcome { // as in the cluster, a cancelled attempt ignores filter.On, and a snooze over the limit ignores the whole filter
	case job.OutcomeCancelled.String():
		filter.On = nil
	case job.OutcomeSnoozed.String():
		filter = job.Retry{}
	}
	switch {
	case e.FailureCount >= e.Spec.MaxAttempts, f != nil && f.Permanent:
		return 0, false
	case f != nil && !filter.Allows(f.Public()):
		return 0, false
	case f != nil && f.RetryAfterMillis > 0:
		return job.Duration(f.RetryAfterMillis), true
	case e.Spec.Retry.NoJitter:
		return e.Spec.Retry.Delay(e.FailureCount), true
	}
	return job.Duration(float64(e.Spec.Retry.Delay(e.FailureCount)) * (0.75 + 0.5*rand.Float64())), true
}

// supersede cancels a tick's job because a newer tick is replacing it. The job is not retried.
func (r *Runner) supersede(e *tickEntry) {
	if cancel := r.cancelByRunningTick[e]; cancel != nil {
		e.superseded = true
		cancel(r.cfg.SupersededCause)
		return
	}
	r.finishWithoutRunning(e, job.TickSkipped, "superseded by a newer tick before it started")
}

// finishWithoutRunning finishes a tick whose job is not currently running. If the job never
// started, it is removed from the tick. The given action and reason then explain why the tick has
// no job.
func (r *Runner) finishWithoutRunning(e *tickEntry, action job.TickAction, reason string) {
	if e.lastAttempt() == nil {
		e.Tick.Job = nil
		e.Tick.Action = action.String()
		e.Tick.Reason = reason
	}
	e.markFinished()
	r.saveTickOrWarn(e)
}
