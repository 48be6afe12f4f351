package agenttest

import (
	"encoding/json"
	"fmt"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// rollback is the phase in which a job's compensations run instead of its handler.
type rollback struct {
	job *simJob
	// result is the job's result afterward, or nil if its handler is replayed.
	result *wire.Result
	// remaining holds the steps that are not undone yet, in the order in which they began.
	remaining []*step
	// compensation is the child step that undoes the last of them. It is nil until the first one starts.
	compensation *step
}

// end finishes a job once its unfinished sagas are rolled back.
func (c *cluster) end(j *simJob, result *wire.Result) {
	if len(j.sagas.steps) == 0 || result.ParsedOutcome().Postpones() || c.isHalted {
		c.finish(j, result)
		return
	}
	c.beginRollback(j, result)
}

// beginRollback undoes the unfinished sagas of a job, or only the abandoned ones if result is nil.
func (c *cluster) beginRollback(j *simJob, result *wire.Result) {
	c.suspended = slices.DeleteFunc(c.suspended, func(other *simJob) bool { return other == j })
	j.awaited = nil
	j.dispatch.SuspendedAfter = 0

	r := &rollback{job: j, result: result}
	for _, s := range j.sagas.steps {
		if result != nil || slices.Contains(j.sagas.abandoned, s.saga.Name) {
			r.remaining = append(r.remaining, s)
			c.closeStep(s)
		}
	}
	c.rollbacks = append(c.rollbacks, r)
}

// advanceRollbacks does the next thing that one of the rollbacks needs, and reports whether there was any.
func (c *cluster) advanceRollbacks() bool {
	for _, r := range c.rollbacks {
		if !r.isWaiting() {
			c.advanceRollback(r)
			return true
		}
	}
	return false
}

func (r *rollback) isWaiting() bool {
	if r.job.result != nil {
		return false
	}
	if r.compensation != nil {
		return r.compensation.outcome == nil
	}
	return slices.ContainsFunc(r.remaining, func(s *step) bool {
		return slices.ContainsFunc(s.children, func(child *simJob) bool { return child.result == nil })
	})
}

func (c *cluster) advanceRollback(r *rollback) {
	j := r.job
	failure := r.review()
	for len(r.remaining) > 0 && failure == nil && j.result == nil {
		if last := r.remaining[len(r.remaining)-1]; last.saga.Job != nil {
			c.startCompensation(r, last)
			return
		}
		r.dropLast()
	}

	c.rollbacks = slices.DeleteFunc(c.rollbacks, func(other *rollback) bool { return other == r })
	switch {
	case failure != nil:
		c.finish(j, failure)
	case r.result != nil:
		j.endedByRollback = true
		c.finish(j, r.result)
	default:
		j.sagas.rolledBack = append(j.sagas.rolledBack, j.sagas.abandoned...)
		j.sagas.abandoned = nil
		c.replay(j)
	}
}

// review checks the job's steps before the first compensation, and afterward the outcome of each. It returns the
// result that stops the rollback, or nil.
func (r *rollback) review() *wire.Result {
	if r.job.result != nil {
		return nil // the test has ended
	}
	if r.compensation == nil {
		if doubt := r.doubt(); doubt != "" {
			return r.failure(job.SagaUndecidedKind, "nothing was rolled back, because "+doubt)
		}
		return nil
	}

	last := r.remaining[len(r.remaining)-1]
	if failure := r.compensation.outcome.Error; failure != nil && failure.Kind != job.ResultDiscardedCode {
		return r.failure(job.CompensationFailedKind, fmt.Sprintf("the compensation of step %q failed: %s", last.name, failure.Message))
	}
	last.saga.isUndone = true
	r.job.undone = append(r.job.undone, last.name)
	r.dropLast()
	return nil
}

func (r *rollback) dropLast() {
	last := r.remaining[len(r.remaining)-1]
	r.remaining = r.remaining[:len(r.remaining)-1]
	r.job.sagas.steps = slices.DeleteFunc(r.job.sagas.steps, func(s *step) bool { return s == last })
}

func (r *rollback) failure(kind, message string) *wire.Result {
	if r.result != nil && r.result.Error != nil {
		message += " (the job's own error: " + r.result.Error.Message + ")"
	}
	return failedResult("failed", kind, message)
}

// doubt returns the reason why a node would leave the rollback to an operator, or "".
func (r *rollback) doubt() string {
	if r.result != nil && !r.job.mayRollBackAfter(r.result) {
		return "the handler ended without leaving its saga"
	}

	for _, s := range r.remaining {
		switch {
		case s.saga.Job != nil, s.saga.NoEffect:
		case s.stands() && s.saga.Expected:
			return fmt.Sprintf("step %q has done work for which no compensation is stored", s.name)
		case s.stands() && (s.saga.mayBeLast || s.outcome == nil):
			return fmt.Sprintf("step %q completed, and may have been the last step of its saga", s.name)
		case s.isUnknown():
			const remedies = "mark an error that leaves no work behind with agent.Permanent, or give the step agent.Always or agent.NoEffect"
			return fmt.Sprintf("step %q may have done its work; %s", s.name, remedies)
		}
	}
	return ""
}

// mayRollBackAfter reports whether the job was cancelled, has timed out, or has ended after an error left
// its block or a cancellation overtook it.
func (j *simJob) mayRollBackAfter(result *wire.Result) bool {
	switch failure := result.Error; {
	case result.Outcome == "cancelled", result.Outcome == "timed_out":
		return true
	case failure != nil && failure.Kind == job.DivergedKind:
		return false
	}
	return j.sagas.wasLeft || len(j.sagas.overtaken) > 0
}

func (c *cluster) startCompensation(r *rollback, undone *step) {
	var spec childSpec
	_ = json.Unmarshal(undone.saga.Job, &spec) // the agent has encoded it

	s := r.job.step("compensate: " + undone.name)
	s.kind = job.StepCompensation
	s.count = 1
	r.compensation = s
	c.createChild(s, c.recordChild(s, &spec), &spec)
}
