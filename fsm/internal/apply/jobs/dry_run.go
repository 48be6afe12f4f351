package jobs

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/apply/entry"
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

// DryRunSubmit is like submitJob, but stores nothing.
func (a *SubmissionApplier) DryRunSubmit(c *command.Submit) (_ *DryRunResult, err error) {
	defer entry.CatchAbort(&err)
	existing, rejection := a.CheckSubmission(c, 0)
	if rejection != nil {
		return nil, rejection
	}
	if existing != 0 {
		return &DryRunResult{ExistingJob: existing}, nil
	}

	predecessor := job.ID(0)
	if c.Spec.Deduplicates() {
		match := a.Dedup.FindDuplicate(&c.Spec)
		merges := match.Outcome != 0
		if !merges {
			predecessor = match.ExistingID
		}
		if match.Outcome == job.DedupCollected {
			_, merges = collectedPayloadSize(match.existingJob, c.Spec.Payload)
		}
		if merges {
			return &DryRunResult{ExistingJob: match.ExistingID, DedupOutcome: match.Outcome}, nil
		}
	}

	a.jobs.ResolveDelays(c)
	j := a.jobs.NewJobWithoutID(a.Namespace, &c.Spec)
	waits, failed := a.dependencies.unsatisfied(j.Spec, record.JobsToWaitFor(j.Spec, predecessor, c.CompletedDeps))
	j.WaitingFor = jobIDs(waits)
	switch {
	case failed != nil:
		a.dependencies.failByDependency(j, failed)
	case len(waits) > 0:
		j.State = job.Scheduled
		j.ReadyAt = 0
	}
	a.Dedup.startDebounceOrCollect(j)
	if j.OrderingKey != "" {
		j.JobAhead = a.dependencies.order.lastJob(j)
		holdBack(j)
	}
	return &DryRunResult{Job: j}, nil
}
