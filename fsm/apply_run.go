package fsm

import (
	"cmp"
	"context"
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
	switch {
	case messages >= backlogInboxLength:
		return output > maxBacklogOutputBytes
	case messages >= minInboxLengthToSpill:
		return output > maxInlineOutputBytes
	}
	return output > maxInboxOutputBytes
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

// findRun returns a run, or nil if it does not exist.
func (a *entryApplier) findRun(id job.ID) *model.Run { return must(a.readRun(id)) }

// readRun is findRun for the functions that also run outside apply, and therefore return read errors.
func (a *entryApplier) readRun(id job.ID) (*model.Run, error) {
	return a.tables.Runs.Get(context.Background(), id)
}

// requireRun returns a run in the command's namespace, or a rejection if there is none.
func (a *entryApplier) requireRun(id job.ID) (*model.Run, *job.Error) {
	r := a.findRun(id)
	if r == nil || r.Namespace != a.namespace || a.tables.InDeletedNamespace(r.Namespace, id) {
		return nil, ErrNoRun(id)
	}
	return r, nil
}

// startRun creates a workflow run, or returns the existing run for a repeated idempotency key.
func (a *entryApplier) startRun(c *command.StartRun, r *command.Result) *job.Error {
	key := record.RunIdempotencyKey(a.namespace, c.IdempotencyKey)
	if c.IdempotencyKey != "" {
		owner := load(a.tables.IdempotencyAndDedupKeys.Get, key)
		if owner.ID != 0 && !a.tables.InDeletedNamespace(a.namespace, owner.ID) {
			if err := a.checkMayShareRunKey(c.IdempotencyKey, owner.ID); err != nil {
				return err
			}
			if !owner.MatchesBody(c.BodyHash) {
				return errIdempotencyKeyReused(c.IdempotencyKey)
			}
			r.Job, r.Existing = owner.ID, true
			return nil
		}
	}
	if err := cmp.Or(a.checkWorkflowExists(a.namespace, &c.Spec), a.checkQuotas(a.namespace, 0, 1)); err != nil {
		return err
	}
	link, err := a.admitRunToChain(c)
	if err != nil {
		return err
	}
	a.countSubmissions(a.namespace, 1)
	run := a.newRun(&c.Spec, c.IdempotencyKey)
	run.Chain, run.CreatedBy = link, cmp.Or(c.CreatedBy, a.actor)
	a.addStartInitiators(run, c)
	a.claimRunKey(run, c.BodyHash)
	a.storeRun(nil, run)
	a.events.emitRun(job.RunSubmitted, run, run.Workflow)
	r.Job = run.ID
	return a.applyInlineTransition(c.FirstTransition, run.ID, r)
}

// claimRunKey stores the idempotency key of a new run, if it has one. A run of a deleted namespace may
// still hold the key. That run loses it, so that deleting the old run does not delete the new run's key.
func (a *entryApplier) claimRunKey(r *model.Run, bodyHash []byte) {
	if r.IdempotencyKey == "" {
		return
	}
	key := record.RunIdempotencyKey(r.Namespace, r.IdempotencyKey)
	if owner := load(a.tables.IdempotencyAndDedupKeys.Get, key); owner.ID != 0 {
		if old := a.findRun(owner.ID); old != nil {
			next := new(*old)
			next.IdempotencyKey = ""
			a.storeRun(old, next)
		}
	}
	a.tables.IdempotencyAndDedupKeys.Put(key, r.ID, bodyHash)
}

// applyInlineTransition applies a transition that the leader computed in advance and attached to
// the current command. An outdated transition is skipped. A transition is outdated if the workflow
// run advanced or received other messages after the leader computed it.
func (a *entryApplier) applyInlineTransition(c *command.AdvanceRun, id job.ID, r *command.Result) *job.Error {
	if c == nil {
		return nil
	}
	run := a.findRun(id)
	isCurrent := run != nil && run.TransitionCount == c.ExpectedTransitionCount && len(run.Inbox) == c.Transition.ConsumedMessageCount
	if !isCurrent || a.reopensRunWithoutWorkflow(run, c) {
		return nil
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
	a.tables.StoredBytes.Add(run.Namespace, -record.StoredRunSize(old), isOpenRun(old))
	a.tables.StoredBytes.Add(run.Namespace, record.StoredRunSize(next), isOpenRun(next))
	switch {
	case next == nil:
		a.tables.Runs.Remove(old.ID)
	case old == nil:
		a.tables.Runs.Insert(next.ID, next)
	default:
		a.tables.Runs.Put(next.ID, next)
	}
}

func isOpenRun(r *model.Run) bool { return r != nil && !r.State.Ended() }

// workflowOf returns the workflow that r belongs to, or nil if the workflow was deleted.
func (a *entryApplier) workflowOf(r *model.Run) *model.Workflow {
	if w := a.tables.Workflows.Row(model.KeyOf(r.Namespace, r.Workflow)); w != nil && w.OwnsRun(r) {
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
func (a *entryApplier) checkParentNotPaused(r *model.Run) *job.Error {
	origin := r
	for origin.Parent != nil {
		parent := a.findRun(origin.Parent.Run)
		if parent == nil || parent.PausedAt == 0 {
			break
		}
		origin = parent
	}
	if origin == r {
		return nil
	}
	return job.Errorf(job.Conflict, "parent_paused", "run %d cannot be resumed, because it is part of run %d, which is paused", r.ID, origin.ID).
		WithHint("resume run %d instead", origin.ID)
}

// checkWorkflowExists returns an error if spec refers to a workflow or workflow version that does
// not exist. A nil spec refers to none.
func (a *entryApplier) checkWorkflowExists(namespace string, spec *model.RunSpec) *job.Error {
	if spec == nil {
		return nil
	}
	if w := a.tables.Workflows.Row(model.KeyOf(namespace, spec.Workflow)); w == nil || spec.Version != 0 && !w.HasVersion(spec.Version) {
		return ErrNoWorkflow(spec.Workflow)
	}
	return nil
}

// claimRequest records that the request of a call or notify step may be sent from now on, or reverses that.
func (a *entryApplier) claimRequest(c *command.ClaimRequest) *job.Error {
	old, err := a.requireRun(c.Run)
	if err != nil {
		return err
	}
	if s := old.Step(c.Step); s == nil || s.AttemptID != c.AttemptID || s.Unsent == c.Release {
		return job.Errorf(job.Conflict, "wrong_state", "step %s of run %d has no unsent request for attempt %d", c.Step, c.Run, c.AttemptID)
	}
	next := new(*old)
	next.Steps = slices.Clone(old.Steps)
	next.Step(c.Step).Unsent = c.Release
	a.tables.Runs.Put(next.ID, next)
	return nil
}

// advanceRun applies a transition to a workflow run. It also starts and cancels the jobs and child
// runs that the transition specifies.
func (a *entryApplier) advanceRun(c *command.AdvanceRun, r *command.Result) *job.Error {
	old, err := a.requireRun(c.Run)
	if err != nil {
		return err
	}
	if old.TransitionCount != c.ExpectedTransitionCount {
		return job.Errorf(job.Conflict, "run_advanced", "run %d has advanced since this transition was computed", old.ID)
	}
	if a.reopensRunWithoutWorkflow(old, c) {
		return ErrNoWorkflow(old.Workflow)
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
	a.emitStepEvents(next, c.Events)
	r.Job, r.Dispatched = next.ID, len(c.JobsToSubmit) > 0
	find := next.StepFinder(len(c.JobsToSubmit) + len(c.RunsToStart) + len(c.MessagesToRuns) + len(c.StepEndedMessages))
	rejected := a.insertStepJobs(next, find, c, r)
	for i := range c.MessagesToRuns {
		a.linkStepToJobOrRun(next, find, c.MessagesToRuns[i].NewParentStep, 0, c.MessagesToRuns[i].Run)
	}
	chain, children, ended := a.newChildRuns(next, c)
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
		a.appendToInbox(next.ID, &ended[i], stepEventDetail(&ended[i]))
	}
	a.cancelJobsAndMessageRuns(next, c)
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
	a.retainWorkflowForRollback(next)
	a.notifyParentRun(next)
	return nil
}

// insertStepJobs creates the jobs of a transition. It returns a failed step result for each job that
// the namespace has no room for.
func (a *entryApplier) insertStepJobs(run *model.Run, find func(string) *model.RunStep, c *command.AdvanceRun, r *command.Result) (rejected []model.RunMessage) {
	for i := range c.JobsToSubmit {
		s := &c.JobsToSubmit[i]
		if s.RunStep != nil {
			if exceeded := a.checkStepStorage(run, s.RunStep.Step); exceeded != nil {
				rejected = append(rejected, stepFailure(*s.RunStep, exceeded.Code, exceeded.Message))
				r.Dispatched = r.Dispatched && s.Assign == nil
				continue
			}
		}
		id, dispatched := a.insertJob(s, 0, run)
		r.Dispatched = r.Dispatched && dispatched == (s.Assign != nil)
		a.linkStepToJobOrRun(run, find, s.RunStep, id, 0)
	}
	return rejected
}

// copyOutputsFromInbox fills in step and item outputs in c.Transition. Each entry of c.OutputRefs
// names an output and the inbox message whose payload becomes that output.
func (a *entryApplier) copyOutputsFromInbox(run *model.Run, c *command.AdvanceRun) *job.Error {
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
			return job.Errorf(job.Invalid, "invalid_transition", "a transition of run %d has an invalid output reference: %+v", run.ID, ref)
		}
		m := &run.Inbox[ref.InboxIndex]
		if *output = m.Payload; m.SpilledPayloadRow != 0 {
			row := load(a.tables.RunItems.Get, model.SpilledPayloadItemRef(run.ID, m.SpilledPayloadRow))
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
	old := load(a.tables.RunItems.Get, ref)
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
func (a *entryApplier) cancelJobsAndMessageRuns(run *model.Run, c *command.AdvanceRun) {
	for _, id := range c.JobsToCancel {
		_ = a.cancelJob(&command.Cancel{Job: id, Reason: fmt.Sprintf("cancelled by run %d", c.Run)}, new(command.Result))
	}
	for i := range c.MessagesToRuns {
		x := &c.MessagesToRuns[i]
		a.reparentRun(run, x)
		a.appendToInbox(x.Run, new(x.Message), x.Message.Kind.String())
	}
}

// reparentRun attaches a finished child run to a new parent step, so that the child can be
// compensated or retried.
func (a *entryApplier) reparentRun(parent *model.Run, x *command.MessageToRun) {
	if x.NewParentStep == nil {
		return
	}
	old := a.findRun(x.Run)
	if old == nil {
		return
	}
	next := new(*old)
	next.Parent, next.ReopenedBy = x.NewParentStep, parent.ReopenedBy
	a.storeRun(old, next)
}

// notifyParentRun sends the outcome of a finished child run to its parent's inbox.
func (a *entryApplier) notifyParentRun(r *model.Run) {
	if r.Parent == nil {
		return
	}
	m := model.ResultMessage(r)
	a.appendToInbox(r.Parent.Run, m, stepEventDetail(m))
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
func (a *entryApplier) deleteRuns(c *command.DeleteRuns, r *command.Result) *job.Error {
	for _, id := range c.Runs {
		run := a.findRun(id)
		if run == nil || !c.AllNamespaces && run.Namespace != a.namespace {
			continue
		}
		if orphan := c.AllNamespaces && a.tables.InDeletedNamespace(run.Namespace, id); !orphan && mayContinue(run) {
			continue
		}
		if run.Parent != nil {
			parent := a.findRun(run.Parent.Run)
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

// mayContinue reports whether r, or the chain that it is the root of, has work left.
func mayContinue(r *model.Run) bool {
	return !r.State.Ended() || r.HasUnprocessedRetry() || copyOrZero(r.ChainTotals).OpenRuns > 0
}
