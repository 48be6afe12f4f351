package jobs

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/apply/store"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

// createFailureHandler creates the handler for a job's oldest unhandled failure, and removes that failure
// in the same step. A command that is repeated, for example by a new leader, therefore does nothing.
func (a *SubmissionApplier) createFailureHandler(c *command.CreateFailureHandler) *job.Error {
	old := a.jobs.Find(c.Job)
	if old == nil || !old.AwaitsFailureHandler() || old.Relations.UnhandledFailures[0].Rev != c.FailureRev {
		return nil
	}

	j := new(*old)
	relations := model.CopyRelations(old)
	failed := relations.UnhandledFailures[0].Failed
	relations.UnhandledFailures = relations.UnhandledFailures[1:]
	model.SetRelations(j, relations)

	if !a.Catalog.InDeletedNamespace(j.Namespace, j.ID) {
		j.FailureHandler = a.insertFailureHandler(c, old, &failed)
	}
	if j.State.Terminal() { // a job that was retried in the meantime gets a new revision when it next changes
		j.Rev = a.NextRev(old.ID, old.Rev)
	}
	a.jobs.Put(old, j)
	return nil
}

// insertFailureHandler stores a failure handler and returns its ID. As with a batch's callback, no quota
// rejects it, and it is created in the failed state if its creator may no longer submit it.
func (a *SubmissionApplier) insertFailureHandler(c *command.CreateFailureHandler, source *model.Job, failed *job.FailedJob) job.ID {
	j := a.jobs.NewJob(source.Namespace, &c.Spec)
	j.FailureOf = failed
	j.Initiators = source.Initiators
	j.UnvalidatedInput = c.Rejection != nil
	j.Error = c.Rejection

	// A denial replaces a rejection, whose message may describe a schema that the creator may not see.
	creator := a.PrincipalNamed(j.CreatedBy)
	if denied := creator.CheckJob(j.Namespace, j.Spec); denied != nil {
		j.Error = store.DenialOf(j, creator, denied)
	}
	if j.Error != nil {
		j.State = job.Failed
		j.FinishedAt = a.Now
	}

	a.jobs.Insert(j)
	a.Events.EmitJob(job.JobSubmitted, j)
	a.audit.RecordNewJob(j, nil)
	if j.Error != nil {
		a.Events.EmitJob(job.JobFailed, j).Detail = record.TruncateEventDetail(j.Error.Message)
	}
	return j.ID
}
