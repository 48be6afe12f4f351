package fsm

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

// Each workflow run has an inbox. Appending a message to the inbox emits an event, which wakes the
// leader. The leader processes the inbox and proposes a transition. If another transition of the
// same run is applied first, the proposed transition is rejected.

// maxInboxMessages is the maximum number of client messages that a workflow run can receive between
// two transitions. Step results do not count toward the limit. They need no limit, because each
// started step produces only one result.
const maxInboxMessages = 1000

// A large step output is "spilled": it is stored in a separate row instead of in the run's inbox
// (see model.SpilledPayloadItemRef). The more messages the inbox holds, the smaller the outputs
// that are spilled:
//
//	messages in the inbox             spill outputs larger than
//	any number                        maxInboxOutputBytes
//	at least minInboxLengthToSpill    maxInlineOutputBytes
//	at least backlogInboxLength       maxBacklogOutputBytes
const (
	maxInboxOutputBytes   = 256 << 10
	minInboxLengthToSpill = 8
	maxInlineOutputBytes  = 1 << 10
	backlogInboxLength    = 2048
	maxBacklogOutputBytes = 128
)

func shouldSpillOutput(output, messages int) bool {
	return output > maxInboxOutputBytes || output > maxInlineOutputBytes && messages >= minInboxLengthToSpill || output > maxBacklogOutputBytes && messages >= backlogInboxLength
}

// minInboxLengthToShorten keeps the inbox of a workflow run from growing too large. Once the inbox
// holds this many messages, new step results are truncated.
//
// A run can have thousands of steps and loop items in flight. Each result can carry 4 KiB of error
// text, plus a 4 KiB summary of the job's durable steps.
const minInboxLengthToShorten = 256

// ErrNoRun returns the error for a run that does not exist.
func ErrNoRun(id job.ID) *job.Error {
	return job.Errorf(job.NotFound, "run_not_found", "run %d not found", id)
}

// requireRun returns a run in the command's namespace, or a rejection if there is none.
func (a *entryApplier) requireRun(id job.ID) (*model.Run, error) {
	r, err := a.findRun(id)
	if err == nil && (r == nil || r.Namespace != a.namespace || a.tables.InDeletedNamespace(r.Namespace, id)) {
		err = reject(ErrNoRun(id))
	}
	return r, err
}

// startRun creates a workflow run, or returns the existing run for a repeated idempotency key.
func (a *entryApplier) startRun(c *command.StartRun, r *command.Result) error {
	key := record.RunIdempotencyKey(a.namespace, c.IdempotencyKey)
	if c.IdempotencyKey != "" {
		owner, err := a.tables.IdempotencyAndDedupKeys.Get(context.Background(), key)
		if err != nil {
			return err
		}
		if owner.ID != 0 && !a.tables.InDeletedNamespace(a.namespace, owner.ID) {
			if err := a.checkMayShareRunKey(c.IdempotencyKey, owner.ID); err != nil {
				return err
			}
			if !owner.MatchesBody(c.BodyHash) {
				return reject(errIdempotencyKeyReused(c.IdempotencyKey))
			}
			r.Job, r.Existing = owner.ID, true
			return nil
		}
	}
	if missing := a.checkWorkflowExists(a.namespace, &c.Spec); missing != nil {
		return reject(missing)
	}
	if exceeded := a.checkQuotas(a.namespace, 0, 1); exceeded != nil {
		return reject(exceeded)
	}
	link, err := a.admitRunToChain(c)
	if err != nil {
		return err
	}
	a.countSubmissions(a.namespace, 1)
	run := a.newRun(&c.Spec, c.IdempotencyKey)
	run.Chain, run.CreatedBy = link, cmp.Or(c.CreatedBy, a.actor)
	if err := cmp.Or(a.addStartInitiators(run, c), a.claimRunKey(run, c.BodyHash)); err != nil {
		return err
	}
	a.storeRun(nil, run)
	a.events.emitRun(job.RunSubmitted, run, run.Workflow)
	r.Job = run.ID
	return a.applyInlineTransition(c.FirstTransition, run.ID, r)
}

// claimRunKey stores the idempotency key of a new run, if it has one. A run of a deleted namespace may
// still hold the key. That run loses it, so that deleting the old run does not delete the new run's key.
func (a *entryApplier) claimRunKey(r *model.Run, bodyHash []byte) error {
	if r.IdempotencyKey == "" {
		return nil
	}
	key := record.RunIdempotencyKey(r.Namespace, r.IdempotencyKey)
	owner, err := a.tables.IdempotencyAndDedupKeys.Get(context.Background(), key)
	var old *model.Run
	if owner.ID != 0 {
		old, err = a.findRun(owner.ID)
	}
	if err != nil {
		return err
	}
	if old != nil {
		next := new(*old)
		next.IdempotencyKey = ""
		a.storeRun(old, next)
	}
	a.tables.IdempotencyAndDedupKeys.Put(key, r.ID, bodyHash)
	return nil
}

// applyInlineTransition applies a transition that the leader computed in advance and attached to
// the current command. An outdated transition is skipped. A transition is outdated if the workflow
// run advanced or received other messages after the leader computed it.
func (a *entryApplier) applyInlineTransition(c *command.AdvanceRun, id job.ID, r *command.Result) error {
	if c == nil {
		return nil
	}
	run, err := a.findRun(id)
	if err != nil || run == nil || run.TransitionCount != c.ExpectedTransitionCount || len(run.Inbox) != c.Transition.ConsumedMessageCount || a.reopensRunWithoutWorkflow(run, c) {
		return err
	}
	c.Run = id
	for i := range c.Transition.ChangedItems {
		c.Transition.ChangedItems[i].Run = id
	}
	for i := range c.JobsToSubmit {
		c.JobsToSubmit[i].RunStep.Run = id
	}
	for i := range c.RunsToStart {
		if ref := c.RunsToStart[i].Parent; ref != nil {
			ref.Run = id
		} else {
			c.RunsToStart[i].Cause.ID = id.String()
		}
	}
	for i := range c.MessagesToRuns {
		if of := c.MessagesToRuns[i].NewParentStep; of != nil {
			of.Run = id
		}
	}
	var own command.Result
	if err := a.advanceRun(c, &own); err != nil {
		return err
	}
	r.Run, r.Transitioned, r.Dispatched = id, true, own.Dispatched
	return nil
}

// newRun allocates an ID and returns a new run without storing it.
func (a *entryApplier) newRun(spec *model.RunSpec, key string) *model.Run {
	a.lastIssuedID++
	state := job.RunRunning
	if spec.ConcurrencyKey != "" {
		state = job.RunPending
	}
	return &model.Run{
		ID: a.lastIssuedID, Namespace: a.namespace, RunSpec: *spec, RunStatus: model.RunStatus{State: state},
		CreatedAt: a.now, CreatedBy: a.actor, IdempotencyKey: key,
	}
}

// storeRun stores next as the new version of the workflow run old. It also updates the counters in
// the run's workflow, schedule and chain. For a new run, old is nil. For a deleted run, next is
// nil.
func (a *entryApplier) storeRun(old, next *model.Run) {
	run := cmp.Or(next, old)
	if old == nil || next == nil || old.State != next.State {
		if w := a.workflowOf(run); w != nil {
			w = new(*w)
			if old != nil {
				model.AdjustRunCount(w, old, -1)
			}
			if next != nil {
				model.AdjustRunCount(w, next, 1)
			}
			a.tables.Workflows.Put(w.Key(), w)
		}
	}
	if run.Cause.Kind == record.RunCauseSchedule && old != nil && next != nil && old.State.Ended() != next.State.Ended() {
		a.updateScheduleOpenJobs(model.KeyOf(run.Namespace, run.Cause.Name), run.ID, next.State.Ended(), func(s *model.Schedule) { a.recordRunResult(s, next) })
	}
	a.countInChain(old, next)
	a.countRetainingRun(old, next)
	a.recordRunHistory(old, next)
	a.tables.StoredBytes.Add(run.Namespace, -record.StoredRunSize(old), old != nil && !old.State.Ended())
	a.tables.StoredBytes.Add(run.Namespace, record.StoredRunSize(next), next != nil && !next.State.Ended())
	switch {
	case next == nil:
		a.tables.Runs.Remove(old.ID)
	case old == nil:
		a.tables.Runs.Insert(next.ID, next)
	default:
		a.tables.Runs.Put(next.ID, next)
	}
}

// workflowOf returns the workflow that r belongs to, or nil if the workflow was deleted.
func (a *entryApplier) workflowOf(r *model.Run) *model.Workflow {
	if w, _ := a.tables.Workflows.Peek(model.KeyOf(r.Namespace, r.Workflow)); w != nil && w.OwnsRun(r) {
		return w
	}
	return nil
}

// reopensRunWithoutWorkflow reports whether c would reopen a finished run whose workflow no longer
// exists. This can happen if the workflow was deleted after the leader computed c.
func (a *entryApplier) reopensRunWithoutWorkflow(r *model.Run, c *command.AdvanceRun) bool {
	return r.State.Ended() && !c.Transition.Status.State.Ended() && a.workflowOf(r) == nil
}

// checkParentNotPaused returns a rejection if the parent of the run r is paused. If the parent's
// own ancestors are paused too, the rejection names the topmost run in that chain of paused runs.
func (a *entryApplier) checkParentNotPaused(r *model.Run) error {
	origin := r
	for origin.Parent != nil {
		parent, err := a.findRun(origin.Parent.Run)
		if err != nil {
			return err
		}
		if parent == nil || parent.PausedAt == 0 {
			break
		}
		origin = parent
	}
	if origin == r {
		return nil
	}
	return reject(job.Errorf(job.Conflict, "parent_paused", "run %d cannot be resumed, because it is part of run %d, which is paused", r.ID, origin.ID).
		WithHint("resume run %d instead", origin.ID))
}

// checkWorkflowExists returns an error if spec refers to a workflow or workflow version that does
// not exist.
func (a *entryApplier) checkWorkflowExists(namespace string, spec *model.RunSpec) *job.Error {
	if w, _ := a.tables.Workflows.Peek(model.KeyOf(namespace, spec.Workflow)); w == nil || spec.Version != 0 && !w.HasVersion(spec.Version) {
		return ErrNoWorkflow(spec.Workflow)
	}
	return nil
}

// claimRequest records that the request of a call or notify step may be sent from now on, or reverses that.
func (a *entryApplier) claimRequest(c *command.ClaimRequest) error {
	old, err := a.requireRun(c.Run)
	if err != nil {
		return err
	}
	if s := old.Step(c.Step); s == nil || s.AttemptID != c.AttemptID || s.Unsent == c.Release {
		return reject(job.Errorf(job.Conflict, "wrong_state", "step %s of run %d has no unsent request for attempt %d", c.Step, c.Run, c.AttemptID))
	}
	next := new(*old)
	next.Steps = slices.Clone(old.Steps)
	next.Step(c.Step).Unsent = c.Release
	a.tables.Runs.Put(next.ID, next)
	return nil
}

// advanceRun applies a transition to a workflow run. It also starts and cancels the jobs and child
// runs that the transition specifies.
func (a *entryApplier) advanceRun(c *command.AdvanceRun, r *command.Result) error {
	old, err := a.requireRun(c.Run)
	if err != nil {
		return err
	}
	if old.TransitionCount != c.ExpectedTransitionCount {
		return reject(job.Errorf(job.Conflict, "run_advanced", "run %d has advanced since this transition was computed", old.ID))
	}
	if a.reopensRunWithoutWorkflow(old, c) {
		return reject(ErrNoWorkflow(old.Workflow))
	}
	if err := a.copyOutputsFromInbox(old, c); err != nil {
		return err
	}
	next := model.ApplyTransition(old, &c.Transition)
	for i := range len(old.Inbox) - len(next.Inbox) {
		if n := old.Inbox[i].SpilledPayloadRow; n != 0 {
			a.tables.RunItems.Remove(model.SpilledPayloadItemRef(old.ID, n))
		}
	}
	for i := range next.Steps {
		if s := &next.Steps[i]; s.State == job.StepWaiting && s.WaitStartLogIndex == 0 {
			s.WaitStartLogIndex = a.index
		}
	}
	for i := range c.Transition.ChangedItems {
		if it := &c.Transition.ChangedItems[i]; it.Removed {
			a.putRunItem(next, it.StepRef, nil)
		} else {
			a.putRunItem(next, it.StepRef, it)
		}
	}
	if err := a.emitStepEvents(next, c.Events); err != nil {
		return err
	}
	r.Job, r.Dispatched = next.ID, len(c.JobsToSubmit) > 0
	find := next.StepFinder(len(c.JobsToSubmit) + len(c.RunsToStart) + len(c.MessagesToRuns) + len(c.StepEndedMessages))
	rejected, err := a.insertStepJobs(next, find, c, r)
	if err != nil {
		return err
	}
	for i := range c.MessagesToRuns {
		a.linkStepToJobOrRun(next, find, c.MessagesToRuns[i].NewParentStep, 0, c.MessagesToRuns[i].Run)
	}
	chain, children, ended, err := a.newChildRuns(next, c)
	if err != nil {
		return err
	}
	ended = slices.Concat(ended, rejected)
	for _, child := range children {
		a.linkStepToJobOrRun(next, find, child.Parent, 0, child.ID)
	}
	for i := range ended {
		a.linkStepToJobOrRun(next, find, &job.StepRef{Run: next.ID, Step: ended[i].Step, Item: ended[i].Item}, 0, 0)
	}
	// Store the parent run before its children. If the parent is the root of its chain, storing a
	// child updates the chain totals in the parent's row. Storing the parent afterward would
	// overwrite the updated totals.
	a.storeRun(old, next)
	for _, child := range children {
		a.storeRun(nil, child)
	}
	a.saveChainTotals(chain)
	for i := range ended {
		if err := a.appendToInbox(next.ID, &ended[i], stepEventDetail(&ended[i])); err != nil {
			return err
		}
	}
	if err := a.cancelJobsAndMessageRuns(next, c); err != nil {
		return err
	}
	if !c.Transition.RunEnded {
		a.events.emitRun(job.RunAdvanced, next, transitionEventDetail(c.Transition.ChangedSteps, next))
		return nil
	}
	text := next.State.String()
	if next.Error != nil {
		text += ": " + next.Error.Message
	}
	a.events.emitRun(job.RunEnded, next, text)
	a.removeLockUse(next)
	if err := a.retainWorkflowForRollback(next); err != nil {
		return err
	}
	return a.notifyParentRun(next)
}

// insertStepJobs creates the jobs of a transition. It returns a failed step result for each job that
// the namespace has no room for.
func (a *entryApplier) insertStepJobs(run *model.Run, find func(string) *model.RunStep, c *command.AdvanceRun, r *command.Result) (rejected []model.RunMessage, err error) {
	for i := range c.JobsToSubmit {
		s := &c.JobsToSubmit[i]
		if s.RunStep != nil {
			if exceeded := a.checkStepStorage(run, s.RunStep.Step); exceeded != nil {
				rejected = append(rejected, stepFailure(*s.RunStep, exceeded.Code, exceeded.Message))
				r.Dispatched = r.Dispatched && s.Assign == nil
				continue
			}
		}
		id, dispatched, err := a.insertJob(s, 0, run)
		if err != nil {
			return nil, err
		}
		r.Dispatched = r.Dispatched && dispatched == (s.Assign != nil)
		a.linkStepToJobOrRun(run, find, s.RunStep, id, 0)
	}
	return rejected, nil
}

// copyOutputsFromInbox fills in step and item outputs in c.Transition. Each entry of c.OutputRefs
// names an output and the inbox message whose payload becomes that output.
func (a *entryApplier) copyOutputsFromInbox(run *model.Run, c *command.AdvanceRun) error {
	for _, ref := range c.OutputRefs {
		var output *job.JSON
		switch {
		case ref.TargetIndex < 0:
		case ref.TargetIsItem && ref.TargetIndex < len(c.Transition.ChangedItems):
			output = &c.Transition.ChangedItems[ref.TargetIndex].Output
		case !ref.TargetIsItem && ref.TargetIndex < len(c.Transition.ChangedSteps):
			output = &c.Transition.ChangedSteps[ref.TargetIndex].Output
		}
		if output == nil || ref.InboxIndex < 0 || ref.InboxIndex >= len(run.Inbox) {
			return reject(job.Errorf(job.Invalid, "invalid_transition", "a transition of run %d has an invalid output reference: %+v", run.ID, ref))
		}
		m := &run.Inbox[ref.InboxIndex]
		if *output = m.Payload; m.SpilledPayloadRow != 0 {
			row, err := a.tables.RunItems.Get(context.Background(), model.SpilledPayloadItemRef(run.ID, m.SpilledPayloadRow))
			if err != nil {
				return err
			}
			if row != nil {
				*output = row.Output
			}
		}
	}
	return nil
}

// linkStepToJobOrRun records which job or child run executes a step or loop item. It modifies the
// step in place. This is safe because the step belongs to a new version of the workflow run, which
// readers cannot see yet.
func (a *entryApplier) linkStepToJobOrRun(run *model.Run, find func(string) *model.RunStep, ref *job.StepRef, id, child job.ID) {
	if ref == nil {
		return
	}
	if ref.Item > 0 {
		a.putRunItem(run, *ref, &model.RunItem{StepRef: *ref, State: job.StepRunning, Job: id, Child: child})
		return
	}
	if s := find(ref.Step); s != nil {
		s.Job, s.Run = id, child
	}
}

// putRunItem stores an item of a run, or deletes it if item is nil. It updates run.ItemBytes, so run
// must be a new version that has not been stored yet.
func (a *entryApplier) putRunItem(run *model.Run, ref job.StepRef, item *model.RunItem) {
	old, err := a.tables.RunItems.Get(context.Background(), ref)
	if err != nil {
		a.deferredReadErr = err
	}
	run.ItemBytes += record.StoredItemSize(item) - record.StoredItemSize(old)
	if item == nil {
		a.tables.RunItems.Remove(ref)
	} else {
		a.tables.RunItems.Put(ref, item)
	}
}

// cancelJobsAndMessageRuns cancels the jobs in c.JobsToCancel and delivers c.MessagesToRuns.
// It skips a job that has already finished, because the workflow run has already
// been sent that job's result.
func (a *entryApplier) cancelJobsAndMessageRuns(run *model.Run, c *command.AdvanceRun) error {
	for _, id := range c.JobsToCancel {
		err := a.cancelJob(&command.Cancel{Job: id, Reason: fmt.Sprintf("cancelled by run %d", c.Run)}, new(command.Result))
		if _, rejected := errors.AsType[rejectionError](err); err != nil && !rejected {
			return err
		}
	}
	for i := range c.MessagesToRuns {
		x := &c.MessagesToRuns[i]
		if err := a.reparentRun(run, x); err != nil {
			return err
		}
		if err := a.appendToInbox(x.Run, new(x.Message), x.Message.Kind.String()); err != nil {
			return err
		}
	}
	return nil
}

// reparentRun attaches a finished child run to a new parent step, so that the child can be
// compensated or retried.
func (a *entryApplier) reparentRun(parent *model.Run, x *command.MessageToRun) error {
	if x.NewParentStep == nil {
		return nil
	}
	old, err := a.findRun(x.Run)
	if err != nil || old == nil {
		return err
	}
	next := new(*old)
	next.Parent, next.ReopenedBy = x.NewParentStep, parent.ReopenedBy
	a.storeRun(old, next)
	return nil
}

// notifyParentRun sends the outcome of a finished child run to its parent's inbox.
func (a *entryApplier) notifyParentRun(r *model.Run) error {
	if r.Parent == nil {
		return nil
	}
	m := model.ResultMessage(r)
	return a.appendToInbox(r.Parent.Run, m, stepEventDetail(m))
}

// transitionEventDetail lists the steps that a transition changed, with their new states.
func transitionEventDetail(steps []model.RunStep, r *model.Run) string {
	if len(steps) == 0 {
		return r.State.String()
	}
	var b strings.Builder
	for i := range steps {
		if i > 0 {
			b.WriteString(", ")
		}
		if b.Len() > record.MaxEventDetailBytes {
			break
		}
		b.WriteString(model.StepLabel(steps[i].ID))
		b.WriteByte(' ')
		b.WriteString(steps[i].State.String())
	}
	return b.String()
}

// deleteRuns deletes the listed workflow runs that have finished. It keeps a child run whose parent
// still exists, unless the child is superseded. It also keeps the root of a chain while any run in
// the chain is unfinished, and a run that has an unprocessed retry.
func (a *entryApplier) deleteRuns(c *command.DeleteRuns, r *command.Result) error {
	for _, id := range c.Runs {
		run, err := a.findRun(id)
		if err != nil {
			return err
		}
		if run == nil || !c.AllNamespaces && run.Namespace != a.namespace {
			continue
		}
		if orphan := c.AllNamespaces && a.tables.InDeletedNamespace(run.Namespace, id); !orphan && (!run.State.Ended() || run.HasUnprocessedRetry() || run.ChainTotals != nil && run.ChainTotals.OpenRuns > 0) {
			continue
		}
		if run.Parent != nil {
			parent, err := a.findRun(run.Parent.Run)
			if err != nil {
				return err
			}
			if parent != nil && !run.IsSuperseded(parent) {
				continue // the parent may still read, compensate or retry this run
			}
		}
		if run.IdempotencyKey != "" {
			a.tables.IdempotencyAndDedupKeys.Remove(record.RunIdempotencyKey(run.Namespace, run.IdempotencyKey))
		}
		if run.HasItemRows || slices.ContainsFunc(run.Steps, func(s model.RunStep) bool { return s.Loop != nil }) {
			a.tables.RunItems.RemoveRun(id)
		}
		for i := range run.Inbox {
			if n := run.Inbox[i].SpilledPayloadRow; n != 0 {
				a.tables.RunItems.Remove(model.SpilledPayloadItemRef(id, n))
			}
		}
		a.storeRun(run, nil)
		if !a.predatesNamespace(run.Namespace, id) {
			a.events.emitRun(job.RunDeleted, run, "")
		}
		r.AffectedCount++
	}
	if c.OldestRun != 0 {
		a.pruneRolloutLocks(c.OldestRun)
	}
	r.Jobs = c.Runs // record the IDs, so that a retry of the request gets them too
	return nil
}
