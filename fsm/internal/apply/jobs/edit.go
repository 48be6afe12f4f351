package jobs

import (
	"bytes"
	"cmp"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/apply/store"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/gate"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/jsonscan"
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
	if c.Change.SetsPayload() {
		if old.Collected != nil {
			return fact.JobCollecting.Reject(c.Job)
		}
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
	payloadGrew := len(j.Payload)+len(j.PayloadBytes) > len(old.Payload)+len(old.PayloadBytes)
	if payloadGrew {
		if exceeded := a.quotas.CheckStoredBytes(j.Namespace, store.StorageNewInput); exceeded != nil {
			return exceeded
		}
	}

	changedInput := c.Change.SetsPayload() || j.Queue != old.Queue
	a.assignResponsibility(j, changedInput)
	if deadline := record.StartDeadline(j); deadline != 0 && j.ReadyAt >= deadline {
		return fact.ExpiresBeforeStart.Reject(j.ID, deadline)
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
		return fact.NotEditable.Wrap(err)
	}

	keepsPin := j.HasSavedProgress() || j.Parent != nil && j.Parent.Pinned
	if c.PinnedVersion != "" && c.PinnedVersion != job.Unpinned && !keepsPin {
		return fact.NothingToPin.Reject(j.ID)
	}
	return nil
}

// checkOwnedJobEdit rejects a change to the payload or queue of a job that executes a workflow step.
// Otherwise the job could execute something other than what the run computed and an approver saw.
// It also protects the payload of a child job.
func checkOwnedJobEdit(j *model.Job, c *job.JobChange) *job.Error {
	if j.Parent != nil && c.SetsPayload() {
		return fact.EditOfChild.Reject(j.ID, j.Parent.Job)
	}
	if j.RunStep == nil {
		return nil
	}

	var field string
	switch {
	case c.SetsPayload():
		field = "payload"
	case c.Queue != "" && c.Queue != j.Queue:
		field = "queue"
	default:
		return nil
	}
	return fact.EditOfStepJob.Reject(field, j.ID, j.RunStep.Step, j.RunStep.Run)
}

// unpin removes the pin of j, which must be a copy. It also clears Parent.Pinned, so that a child, like any other
// job, keeps the pin from a later dispatch only if it has saved progress.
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
	if c.Priority != nil {
		j.MarkSet(model.FieldPriority)
	}
	if c.Queue != "" {
		j.MarkSet(model.FieldQueue)
	}

	if c.Priority != nil && *c.Priority != j.Priority {
		changes = append(changes, fact.PriorityChanged.Text(*c.Priority, j.Priority))
		j.MutableSpec().Priority = *c.Priority
	}
	if c.Queue != "" && c.Queue != j.Queue {
		changes = append(changes, fact.QueueChanged.Text(c.Queue, j.Queue))
		j.MutableSpec().Queue = c.Queue
	}
	if c.SetsPayload() {
		changes = append(changes, fact.PayloadReplaced.Text())
		a.replacePayload(j, c.Payload, c.PayloadBytes)
	}
	if oldPin := cmp.Or(j.PinnedVersion, job.Unpinned); c.PinnedVersion != "" && c.PinnedVersion != oldPin {
		changes = append(changes, fact.PinChanged.Text(c.PinnedVersion, oldPin))
		j.PinnedVersion = c.PinnedVersion
		if c.PinnedVersion == job.Unpinned {
			unpin(j)
		}
	}
	return append(changes, a.applyRunTimeChange(j, c)...)
}

// applyRunTimeChange is the part of applyJobChange that changes when j runs.
func (a *Controller) applyRunTimeChange(j *model.Job, c *job.JobChange) (changes []string) {
	runAt := c.RunAt
	if c.Delay > 0 {
		runAt = a.LeaderClock.Add(c.Delay)
	}

	switch {
	case runAt == 0: // no change was requested
	case len(j.WaitingFor) > 0: // ReadyAt is not set until the dependencies are satisfied
		if runAt != j.RunAt {
			changes = append(changes, fact.RunsNoEarlier.Text(runAt))
			j.MutableSpec().RunAt = runAt
		}
	case runAt > a.LeaderClock:
		if runAt != j.ReadyAt {
			changes = append(changes, fact.RunsAt.Text(runAt))
			j.State = job.Scheduled
			j.MutableSpec().RunAt = runAt
			j.ReadyAt = runAt
		}
		// The requested time has passed. A paused job that is already due has nothing to change.
	case j.State == job.Scheduled && (j.Paused == nil || j.ReadyAt > a.Now):
		changes = append(changes, fact.RunsNow.Text())
		j.MutableSpec().RunAt = runAt
		a.jobs.MakeReadyUnlessPaused(j)
	}
	return changes
}

// checkMayResubmit authorizes an edit or retry. The actor must be allowed both to act on the
// existing job (old) and to submit the resulting spec (next).
func (a *Controller) checkMayResubmit(old *model.Job, next *model.Spec) *job.Error {
	caller := a.PrincipalNamed(a.Actor)
	if err := caller.CheckOwned(access.TargetOfJob(old), old.CreatedBy); err != nil {
		return err
	}
	return caller.CheckJobOfType(old.Namespace, next, "", a.TypeDefaults)
}

// assignResponsibility makes the actor the creator of the edited or retried job j, if the actor
// changed its payload or queue, or if its creator may no longer submit it.
func (a *Controller) assignResponsibility(j *model.Job, changedInput bool) {
	if j.CreatedBy == a.Actor {
		return
	}
	if changedInput || a.PrincipalNamed(j.CreatedBy).CheckJobOfType(j.Namespace, j.Spec, "", a.TypeDefaults) != nil {
		j.MutableSpec().CreatedBy = a.Actor
	}
}

// replacePayload edits the payload of j, which must be a copy.
func (a *Controller) replacePayload(j *model.Job, payload job.JSON, payloadBytes []byte) {
	old := *j.Spec
	spec := j.MutableSpec()
	spec.Payload = payload
	spec.PayloadBytes = payloadBytes
	spec.PayloadVersion = nextPayloadVersion(&old, spec, a.SchemaVersion)
}

// nextPayloadVersion returns the PayloadVersion of the spec that replaces old. Reformatting is no change.
func nextPayloadVersion(old, next *model.Spec, clusterVersion int) uint32 {
	isSame := bytes.Equal(jsonscan.Canonical(old.Payload), jsonscan.Canonical(next.Payload)) && bytes.Equal(old.PayloadBytes, next.PayloadBytes)
	if isSame || clusterVersion < gate.PayloadVersions {
		return old.PayloadVersion
	}
	return old.PayloadVersion + 1
}
