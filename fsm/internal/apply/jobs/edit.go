package jobs

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/apply/store"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
)

// editWaitingJob changes a scheduled or pending job, or the pin of a job that can be retried. It leaves
// r.AffectedCount at 0 if nothing changed.
func (a *Controller) editWaitingJob(c *command.EditJob, r *command.Result) *job.Error {
	old, err := a.jobs.RequireAtRev(c.Job, c.ExpectedRev)
	if err != nil {
		return err
	}
	if err := cmp.Or(checkEditable(old, &c.Change), checkOwnedJobEdit(old, &c.Change)); err != nil {
		return err
	}
	if old.Collected != nil && c.Change.SetsPayload() {
		return job.Errorf(job.Conflict, "job_collecting", "cannot change the payload of job %d while it is collecting payloads", c.Job).
			WithHint("promote the job first to stop collecting and finalize its payload")
	}
	if c.Change.SetsPayload() {
		if cause := old.CheckPayloadChange(); cause != nil {
			return cause
		}
	}
	r.Job = old.ID
	j := new(*old)
	changes := a.applyJobChange(j, &c.Change)
	if err := a.checkMayResubmit(old, j.Spec); err != nil || len(changes) == 0 {
		return err
	}
	if len(j.Payload)+len(j.PayloadBytes) > len(old.Payload)+len(old.PayloadBytes) {
		if exceeded := a.quotas.CheckStoredBytes(j.Namespace, store.StorageNewInput); exceeded != nil {
			return exceeded
		}
	}
	changedInput := c.Change.SetsPayload() || j.Queue != old.Queue
	a.assignResponsibility(j, changedInput)
	if d := record.StartDeadline(j); d != 0 && j.ReadyAt >= d {
		return job.Errorf(job.Conflict, "expires_before", "job %d would expire at %s, before its new run time", j.ID, d).
			WithHint("choose an earlier run time, or submit a new job")
	}
	a.jobs.Store(old, j)
	if changedInput {
		a.audit.RecordChangedJob(j, a.Actor)
	}
	e := a.Events.EmitJob(job.JobChanged, j)
	e.Detail = record.TruncateEventDetail(strings.Join(changes, ", "))
	if j.Queue != old.Queue {
		e.FromQueue = old.Queue
	}
	r.AffectedCount = 1
	return nil
}

// checkEditable rejects a change that j's state or progress does not allow.
func checkEditable(j *model.Job, c *job.JobChange) *job.Error {
	action := model.ActChange
	if c.SetsOnlyPin() {
		action = model.ActRepin
	}
	if err := store.CheckAction(j, action); err != nil {
		return err.WithHint("only scheduled or pending jobs can be edited; cancel the job or wait for it to finish")
	}
	keepsPin := j.HasSavedProgress() || j.Parent != nil && j.Parent.Pinned
	if c.PinnedVersion != "" && c.PinnedVersion != job.Unpinned && !keepsPin {
		return job.Errorf(job.Conflict, "job_has_no_progress", "cannot pin job %d because it has no saved steps or checkpoint", j.ID).
			WithHint("any version can start the job; to choose a version, cordon the agents of the other versions")
	}
	return nil
}

// checkOwnedJobEdit rejects a change to the payload or queue of a job that executes a workflow step.
// Otherwise the job could execute something other than what the run computed and an approver saw.
// It also protects the payload of a child job.
func checkOwnedJobEdit(j *model.Job, c *job.JobChange) *job.Error {
	if j.Parent != nil && c.SetsPayload() {
		return job.Errorf(job.Conflict, "job_owned_by_parent", "cannot change the payload of job %d because its parent, job %d, waits for the result", j.ID, j.Parent.Job)
	}
	if j.RunStep == nil {
		return nil
	}
	field := "payload"
	if !c.SetsPayload() {
		if c.Queue == "" || c.Queue == j.Queue {
			return nil
		}
		field = "queue"
	}
	return job.Errorf(job.Conflict, "job_owned_by_run", "cannot change the %s of job %d because it executes %s of run %d", field, j.ID, model.DescribeStep(j.RunStep.Step), j.RunStep.Run).
		WithHint("you can change only the priority, start time and pinned version of a job that executes a step; for other changes, cancel the run and start a new run")
}

// unpin removes the pin of j, which must be a copy. A pin from a later dispatch then needs saved progress again.
func unpin(j *model.Job) {
	j.PinnedVersion = ""
	if j.Parent != nil {
		j.Parent = new(*j.Parent)
		j.Parent.Pinned = false
	}
}

// applyJobChange applies c to j, which must be a copy. It returns a description of
// each field that changed.
func (a *Controller) applyJobChange(j *model.Job, c *job.JobChange) (changes []string) {
	addChange := func(format string, args ...any) { changes = append(changes, fmt.Sprintf(format, args...)) }
	if c.Priority != nil && *c.Priority != j.Priority {
		addChange("priority %d (was %d)", *c.Priority, j.Priority)
		j.MutableSpec().Priority = *c.Priority
	}
	if c.Queue != "" && c.Queue != j.Queue {
		addChange("queue %s (was %s)", c.Queue, j.Queue)
		j.MutableSpec().Queue = c.Queue
	}
	if c.SetsPayload() {
		addChange("payload replaced")
		own := j.MutableSpec()
		own.Payload, own.PayloadBytes = c.Payload, c.PayloadBytes
	}
	if was := cmp.Or(j.PinnedVersion, job.Unpinned); c.PinnedVersion != "" && c.PinnedVersion != was {
		addChange("pinned version %s (was %s)", c.PinnedVersion, was)
		j.PinnedVersion = c.PinnedVersion
		if c.PinnedVersion == job.Unpinned {
			unpin(j)
		}
	}
	at := c.RunAt
	if c.Delay > 0 {
		at = a.LeaderClock.Add(c.Delay)
	}
	switch {
	case at == 0:
	case len(j.WaitingFor) > 0: // ReadyAt is not set until the dependencies are satisfied
		if at != j.RunAt {
			addChange("runs no earlier than %s", at)
			j.MutableSpec().RunAt = at
		}
	case at > a.LeaderClock:
		if at != j.ReadyAt {
			addChange("runs at %s", at)
			j.State, j.MutableSpec().RunAt, j.ReadyAt = job.Scheduled, at, at
		}
	case j.State == job.Scheduled && (j.Paused == nil || j.ReadyAt > a.Now):
		addChange("runs now")
		j.MutableSpec().RunAt = at
		a.jobs.MakeReadyUnlessPaused(j)
	}
	return changes
}

// checkMayResubmit authorizes an edit or retry. The actor must be allowed both to act on the
// existing job (old) and to submit the resulting spec (next).
func (a *Controller) checkMayResubmit(old *model.Job, next *model.Spec) *job.Error {
	p := a.PrincipalNamed(a.Actor)
	if err := p.CheckOwned(access.JobTarget(old.Namespace, old.Spec), old.CreatedBy); err != nil {
		return err
	}
	return p.CheckJobOfType(old.Namespace, next, "", a.TypeDefaults(old.Namespace, next.Type))
}

// assignResponsibility makes the actor the creator of the edited or retried job j, if the actor
// changed its payload or queue, or if its creator may no longer submit it.
func (a *Controller) assignResponsibility(j *model.Job, changedInput bool) {
	if j.CreatedBy == a.Actor {
		return
	}
	if changedInput || a.PrincipalNamed(j.CreatedBy).CheckJobOfType(j.Namespace, j.Spec, "", a.TypeDefaults(j.Namespace, j.Type)) != nil {
		j.MutableSpec().CreatedBy = a.Actor
	}
}
