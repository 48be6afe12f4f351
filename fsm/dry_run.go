package fsm

import (
	"context"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

// DryRunResult describes the effect that a submission would have if it were applied.
type DryRunResult struct {
	// ExistingJob is the ID of the existing job that the submission would return instead of
	// creating a new job, or zero. DedupOutcome describes how the submission would be merged into
	// that job. DedupOutcome is zero if the job matched by idempotency key.
	ExistingJob  job.ID
	DedupOutcome job.DedupOutcome
	// Job is the job that would be created, without an ID. It is nil if ExistingJob is set.
	Job *model.Job
}

// DryRunSubmit predicts the result of applying a submission at time now, based on this node's
// state. If the submission would be rejected, it returns that error. It does not change any state.
func (m *Machine) DryRunSubmit(ctx context.Context, namespace string, c *command.Submit, now job.Time) (*DryRunResult, error) {
	m.liveStore.SwapMu.RLock()
	defer m.liveStore.SwapMu.RUnlock()
	m.liveStore.ApplyMu.Lock() // hold the lock so that the dry run does not see a partly applied entry
	defer m.liveStore.ApplyMu.Unlock()
	if err := ctx.Err(); err != nil {
		return nil, context.Cause(ctx)
	}
	a := newEntryApplier(m.state) // Apply also uses its own applier without holding ApplyMu
	a.begin(0, now)
	a.namespace = namespace
	own := *c
	r, err := a.submissions.dryRunSubmit(&own)
	if err != nil {
		return nil, m.liveStore.HandleReadError(err)
	}
	return r, nil
}

// dryRunSubmit is like submitJob, but stores nothing.
func (a *submissionApplier) dryRunSubmit(c *command.Submit) (_ *DryRunResult, err error) {
	defer catchAbort(&err)
	switch first, rejection := a.checkSubmission(c, 0); {
	case rejection != nil:
		return nil, rejection
	case first != 0:
		return &DryRunResult{ExistingJob: first}, nil
	}
	predecessor := job.ID(0)
	if c.Spec.Deduplicates() {
		switch m := a.dedup.findDuplicate(&c.Spec); {
		case m.outcome == job.DedupCollected:
			if _, fits := collectedPayloadSize(m.existingJob, c.Spec.Payload); fits {
				return &DryRunResult{ExistingJob: m.existingID, DedupOutcome: m.outcome}, nil
			}
		case m.outcome != 0:
			return &DryRunResult{ExistingJob: m.existingID, DedupOutcome: m.outcome}, nil
		default:
			predecessor = m.existingID
		}
	}
	a.jobs.resolveDelays(c)
	j := a.jobs.newJobWithoutID(a.namespace, &c.Spec)
	waits, failed := a.dependencies.pending(j.Spec, record.JobsToWaitFor(j.Spec, predecessor, c.CompletedDeps))
	switch j.WaitingFor = jobIDs(waits); {
	case failed != nil:
		a.dependencies.failByDependency(j, failed)
	case len(waits) > 0:
		j.State, j.ReadyAt = job.Scheduled, 0
	}
	a.dedup.startDebounceOrCollect(j)
	return &DryRunResult{Job: j}, nil
}
