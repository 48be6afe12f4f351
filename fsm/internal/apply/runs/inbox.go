package runs

import (
	"cmp"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/apply/entry"
	"github.com/orrery-io/orrery/fsm/internal/apply/store"
	"github.com/orrery-io/orrery/fsm/internal/tables"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/gate"
	"github.com/orrery-io/orrery/internal/model"
)

// Inbox delivers messages from clients, jobs and other runs to workflow runs.
type Inbox struct {
	*entry.Context
	items *tables.RunItemTable

	runs   *store.Runs
	quotas *store.Quotas
	locks  *rolloutLocker
}

func (a *Inbox) commands() []entry.Handler {
	return []entry.Handler{entry.WithResult(a.sendRunMessage)}
}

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
//	at least BacklogInboxLength       MaxBacklogOutputBytes
const (
	maxInboxOutputBytes   = 256 << 10
	minInboxLengthToSpill = 8
	maxInlineOutputBytes  = 1 << 10
	BacklogInboxLength    = 2048
	MaxBacklogOutputBytes = 128
)

func shouldSpillOutput(output, messages int) bool {
	switch {
	case messages >= BacklogInboxLength:
		return output > MaxBacklogOutputBytes
	case messages >= minInboxLengthToSpill:
		return output > maxInlineOutputBytes
	}
	return output > maxInboxOutputBytes
}

// MinInboxLengthToShorten keeps the inbox of a workflow run from growing too large. Once the inbox
// holds this many messages, new step results are truncated.
//
// A run can have thousands of steps and loop items in flight. Each result can carry 4 KiB of error
// text, plus a 4 KiB summary of the job's durable steps.
const MinInboxLengthToShorten = 256

// Append appends a message to the inbox of a run. It does nothing if the run was deleted.
func (a *Inbox) Append(id job.ID, msg *model.RunMessage, text string) {
	old := a.runs.Find(id)
	if old == nil || isRedundantMessage(old.Inbox, msg) {
		return
	}

	next := new(*old)
	if msg.Force && msg.Kind == model.RunCompensate {
		// A forced rollback may overwrite the work of every rollout that exists now. See rolloutLocker.mayUndo.
		next.MayUndoThrough = *a.LastID
	}

	msg.At = cmp.Or(msg.At, a.Now) // a signal forwarded from another run keeps its original timestamp
	if msg.Kind == model.RunStepEnded && shouldSpillOutput(len(msg.Payload), len(old.Inbox)) {
		msg = a.spillOutput(old, *msg)
	}
	if msg.Kind == model.RunStepEnded && len(old.Inbox) >= MinInboxLengthToShorten {
		msg = trimRunMessage(*msg)
	}
	if msg.Kind == model.RunRetry || msg.Kind == model.RunCompensate {
		next.ReopenedBy = cmp.Or(msg.By, old.ReopenedBy)
	}

	next.Inbox = append(old.Inbox, *msg) // safe without a copy, because older versions never read past their own length
	next.NoteInboxMessage(msg)
	a.runs.Grow(next, record.InboxMessageSize(msg))
	a.Events.EmitRun(job.RunNotified, next, text)
}

// trimRunMessage returns a copy of m with a truncated error message, at most one warning and no summary of the
// job's durable steps. The omitted parts are used only for display.
func trimRunMessage(m model.RunMessage) *model.RunMessage {
	m.JobSteps = nil
	if len(m.Warnings) > 1 {
		m.Warnings = []model.RunWarning{m.Warnings[0]}
	}
	if m.Error != nil {
		m.Error = new(*m.Error)
		m.Error.Message = record.TruncateEventDetail(m.Error.Message)
	}
	return &m
}

// isRedundantMessage reports whether a new cancel or pause message would only repeat a message that
// is already in the inbox. It returns false for all other kinds.
//
// A repeat is not redundant if the run may have resumed in between. For example, a new pause is
// redundant if the inbox holds [pause], but not if it holds [pause, resume].
func isRedundantMessage(inbox []model.RunMessage, m *model.RunMessage) bool {
	if m.Kind != model.RunCancel && m.Kind != model.RunPause {
		return false
	}

	for i := range slices.Backward(inbox) {
		switch inbox[i].Kind {
		case m.Kind:
			escalates := m.Terminate && !inbox[i].Terminate
			otherSender := m.Kind == model.RunPause && m.Run != inbox[i].Run // a user's pause outlasts the parent's
			if !escalates && !otherSender {
				return true
			}
		case model.RunResume, model.RunRetry, model.RunCompensate, model.RunRecover, model.RunAdmit:
			return false
		default:
		}
	}
	return false
}

// countsTowardInboxLimit reports whether a kind of message counts toward maxInboxMessages. The
// remaining kinds cannot flood the inbox:
//   - A step finishes only once.
//   - A workflow run is admitted only once.
//   - Redundant cancellations and pauses are dropped.
func countsTowardInboxLimit(kind model.RunMessageKind) bool {
	switch kind {
	case model.RunSignal, model.RunVote, model.RunResume, model.RunRetry, model.RunCompensate, model.RunRecover:
		return true
	default:
		return false
	}
}

// inboxFull reports whether another client message with a payload of size bytes would exceed the
// inbox's limits.
func inboxFull(inbox []model.RunMessage, size int) bool {
	count := 0
	for i := range inbox {
		if countsTowardInboxLimit(inbox[i].Kind) {
			count++
			size += len(inbox[i].Payload)
		}
	}
	isTooLarge := count > 0 && size > job.MaxRunSignalBytes // the first message is accepted whatever its size
	return count >= maxInboxMessages || isTooLarge
}

// spillOutput moves m's payload to a separate row and returns a message that refers to that row.
func (a *Inbox) spillOutput(run *model.Run, m model.RunMessage) *model.RunMessage {
	// Use the row after the last one that the inbox refers to.
	m.SpilledPayloadRow = 1
	for i := range slices.Backward(run.Inbox) {
		if row := run.Inbox[i].SpilledPayloadRow; row != 0 {
			m.SpilledPayloadRow = row + 1
			break
		}
	}

	ref := model.SpilledPayloadItemRef(run.ID, m.SpilledPayloadRow)
	a.items.Put(ref, &model.RunItem{StepRef: ref, State: job.StepCompleted, Output: m.Payload})
	m.Payload = nil
	return &m
}

func (a *Inbox) removeSpilledOutputs(run job.ID, messages []model.RunMessage) {
	for i := range messages {
		if n := messages[i].SpilledPayloadRow; n != 0 {
			a.items.Remove(model.SpilledPayloadItemRef(run, n))
		}
	}
}

// sendRunMessage appends a client message, such as a signal or cancellation, to a run's inbox.
func (a *Inbox) sendRunMessage(c *command.SendRunMessage, r *command.Result) *job.Error {
	old, err := a.runs.Require(c.Run)
	if err != nil {
		return err
	}

	if c.Message.Kind == model.RunResume && c.Message.Run == 0 { // a user sent it, not the parent
		if err := a.checkParentNotPaused(old); err != nil {
			return err
		}
	}
	if c.Message.Kind == model.RunAdmit && old.AwaitsTurn { // the run ended and was reopened after the leader admitted it
		return fact.RunAdvanced.Reject(old.ID)
	}
	if c.Message.Kind == model.RunVote && isStale(old, &c.Message) {
		return fact.StaleVote.Reject(c.Message.Step, old.ID)
	}
	if c.Message.Kind == model.RunSignal && a.SchemaVersion >= gate.StaleSignals && isStale(old, &c.Message) {
		return fact.StaleSignal.Reject(old.ID)
	}
	if countsTowardInboxLimit(c.Message.Kind) && inboxFull(old.Inbox, len(c.Message.Payload)) {
		return fact.RunBusy.Reject(old.ID)
	}
	if err := a.quotas.AdmitRunMessage(old, &c.Message); err != nil {
		return err
	}

	msg := c.Message
	msg.By = a.Actor
	msg.At = a.Now
	if msg.Kind == model.RunAdmit && old.HasRolloutLock() {
		a.locks.take(old, &msg)
	}
	r.Job = old.ID
	a.Append(old.ID, &msg, msg.Kind.String())
	return nil
}

// isStale reports whether m is for an attempt that is no longer waiting, or is a signal for an attempt that another
// signal in the inbox will end. Votes do not depend on the inbox, because cluster version 1 fixes their outcome.
func isStale(r *model.Run, m *model.RunMessage) bool {
	if m.AttemptID == 0 {
		return false
	}
	for _, queued := range r.Inbox {
		if m.Kind == model.RunSignal && queued.Kind == model.RunSignal && queued.AttemptID == m.AttemptID {
			return true
		}
	}

	step := r.Step(m.Step)
	return step == nil || step.State != job.StepWaiting || step.AttemptID != m.AttemptID
}

// copyOutputs fills in step and item outputs in c.Transition. Each entry of c.OutputRefs
// names an output and the inbox message whose payload becomes that output.
func (a *Inbox) copyOutputs(run *model.Run, c *command.AdvanceRun) *job.Error {
	for _, ref := range c.OutputRefs {
		var output *job.JSON
		switch {
		case ref.TargetIndex < 0: // output stays nil, which is rejected below
		case ref.TargetIsItem && ref.TargetIndex < len(c.Transition.ChangedItems):
			output = &c.Transition.ChangedItems[ref.TargetIndex].Output
		case !ref.TargetIsItem && ref.TargetIndex < len(c.Transition.ChangedSteps):
			output = &c.Transition.ChangedSteps[ref.TargetIndex].Output
		}
		if output == nil || ref.InboxIndex < 0 || ref.InboxIndex >= len(run.Inbox) {
			return fact.InvalidOutputReference.Reject(run.ID, ref)
		}

		msg := &run.Inbox[ref.InboxIndex]
		*output = msg.Payload
		if msg.SpilledPayloadRow != 0 {
			row := entry.Load(a.items.Get, model.SpilledPayloadItemRef(run.ID, msg.SpilledPayloadRow))
			if row != nil {
				*output = row.Output
			}
		}
	}
	return nil
}

// checkParentNotPaused returns a rejection if the parent of the run r is paused. If the parent's
// own ancestors are paused too, the rejection names the topmost run in that chain of paused runs.
func (a *Inbox) checkParentNotPaused(r *model.Run) *job.Error {
	origin := r
	for origin.Parent != nil {
		parent := a.runs.Find(origin.Parent.Run)
		if parent == nil || parent.PausedAt == 0 {
			break
		}
		origin = parent
	}

	if origin == r {
		return nil
	}
	return fact.ParentRunPaused.Reject(r.ID, origin.ID)
}
