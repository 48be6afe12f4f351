package attempts

import (
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/apply/store"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/gate"
	"github.com/orrery-io/orrery/internal/model"
)

// handBack takes back the dispatch of a job whose agent has supplied options instead of starting it. The job
// keeps its ready time, and therefore its place in the queue.
func (a *attemptApplier) handBack(c *command.HandBack, r *command.Result) *job.Error {
	old, err := a.jobs.RequireAttempt(c.Job, c.Fence)
	if err != nil {
		return err
	}
	for _, refund := range c.RateRefunds {
		a.limits.ReturnRate(refund)
	}

	j := withoutLastAttempt(old)
	a.logs.PruneOutput(j) // the next attempt reuses the number of this one
	refusal := a.refusalOf(c, old)
	event, detail := job.JobChanged, fact.TookTaskOptions.Text(old.Agent)
	switch {
	case old.CancelRequested:
		j.State = job.Cancelled
		j.CancelRequested = false
		event, detail = job.JobCancelled, j.CancelReason
	case refusal != nil:
		// The options stay unset, so that a retry cannot run the job without them.
		j.State = job.Failed
		j.Error = refusal
		event, detail = job.JobFailed, refusal.Message
	case c.Refusal.Kind != "":
		// The job has missed its place in its task's order. It takes the options, so that a retry has them.
		takeSpec(j, c.Spec)
		j.State = job.Failed
		j.Error = &c.Refusal
		event, detail = job.JobFailed, c.Refusal.Message
	default:
		takeSpec(j, c.Spec)
		j.State = job.Pending
		if a.SchemaVersion >= gate.HandBackDelay && j.RunAt != old.RunAt && j.RunAt > a.LeaderClock {
			j.State = job.Scheduled
			j.ReadyAt = j.RunAt
		}
	}
	if j.State.Terminal() {
		j.FinishedAt = a.Now
	}

	a.jobs.Store(old, j)
	e := a.Events.EmitJob(event, j)
	e.Fence, e.Agent = old.Fence, old.Agent
	e.Detail = record.TruncateEventDetail(detail)
	if j.Queue != old.Queue {
		e.FromQueue = old.Queue
	}
	r.Job = j.ID
	return nil
}

// takeSpec replaces the spec of j, except for its payload.
func takeSpec(j *model.Job, spec *model.Spec) {
	spec = new(*spec)
	spec.Payload = j.Payload
	spec.PayloadBytes = j.PayloadBytes
	j.Spec = spec
}

// refusalOf returns the error with which j fails instead of taking the options in c, or nil.
func (a *attemptApplier) refusalOf(c *command.HandBack, j *model.Job) *job.Failure {
	if c.Spec == nil {
		return &c.Refusal
	}
	if j.Parent == nil {
		return nil
	}

	if parent := a.jobs.Find(j.Parent.Job); parent != nil {
		if err := store.CheckChildLimits(parent, c.Spec); err != nil {
			return &job.Failure{Kind: command.InvalidOptionError, Message: err.Message}
		}
	}
	return nil
}

// withoutLastAttempt returns a copy of an active job without the changes of its dispatch, other than its state.
func withoutLastAttempt(old *model.Job) *model.Job {
	j := new(*old)
	j.Attempts = nil
	var previous job.Attempt
	if n := len(old.Attempts) - 1; n > 0 {
		j.Attempts = slices.Clone(old.Attempts[:n])
		previous = j.Attempts[n-1]
	}

	j.Fence = previous.Fence
	j.Agent = previous.Agent
	j.RemoteTimeout = 0
	j.PinnedVersion = j.RequiredVersion()
	return j
}
