package fsm

import (
	"cmp"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

// appendToInbox appends a message to the inbox of a run. It does nothing if the run was deleted.
func (a *entryApplier) appendToInbox(id job.ID, m *model.RunMessage, text string) {
	old := a.findRun(id)
	if old == nil || isRedundantMessage(old.Inbox, m) {
		return
	}
	next := new(*old)
	if m.Force {
		next.MayUndoThrough = a.lastIssuedID
	}
	m.At = cmp.Or(m.At, a.now) // a signal forwarded from another run keeps its original timestamp
	if m.Kind == model.RunStepEnded && shouldSpillOutput(len(m.Payload), len(old.Inbox)) {
		m = a.spillOutput(old, *m)
	}
	if m.Kind == model.RunStepEnded && len(old.Inbox) >= minInboxLengthToShorten {
		m = trimRunMessage(*m)
	}
	if m.Kind == model.RunRetry || m.Kind == model.RunCompensate {
		next.ReopenedBy = cmp.Or(m.By, old.ReopenedBy)
	}
	next.Inbox = append(old.Inbox, *m) //nolint:gocritic // versions share the array, and none reads past its own length
	next.NoteInboxMessage(m)
	a.tables.Runs.PutGrown(id, next, record.InboxMessageSize(m)) // Put would scan the whole inbox for each message
	a.events.emitRun(job.RunNotified, next, text)
}

// trimRunMessage returns a copy of m with a truncated error message and without the summary of the
// job's durable steps. The summary is safe to omit because it is used only for display.
func trimRunMessage(m model.RunMessage) *model.RunMessage {
	m.JobSteps = nil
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
	n := 0
	for i := range inbox {
		if countsTowardInboxLimit(inbox[i].Kind) {
			n, size = n+1, size+len(inbox[i].Payload)
		}
	}
	return n >= maxInboxMessages || n > 0 && size > job.MaxRunSignalBytes
}

// spillOutput moves m's payload to a separate row and returns a message that refers to that row.
func (a *entryApplier) spillOutput(run *model.Run, m model.RunMessage) *model.RunMessage {
	m.SpilledPayloadRow = 1
	for i := len(run.Inbox) - 1; i >= 0 && m.SpilledPayloadRow == 1; i-- {
		m.SpilledPayloadRow = run.Inbox[i].SpilledPayloadRow + 1
	}
	ref := model.SpilledPayloadItemRef(run.ID, m.SpilledPayloadRow)
	a.tables.RunItems.Put(ref, &model.RunItem{StepRef: ref, State: job.StepCompleted, Output: m.Payload})
	m.Payload = nil
	return &m
}

// sendRunMessage appends a client message, such as a signal or cancellation, to a run's inbox.
func (a *entryApplier) sendRunMessage(c *command.SendRunMessage, r *command.Result) *job.Error {
	old, err := a.requireRun(c.Run)
	if err != nil {
		return err
	}
	if c.Message.Kind == model.RunResume && c.Message.Run == 0 { // a user sent it, not the parent
		if err := a.checkParentNotPaused(old); err != nil {
			return err
		}
	}
	if isStaleVote(old, &c.Message) {
		return job.Errorf(job.Conflict, "no_pending_approval", "the request of step %s was decided or replaced before the vote arrived", c.Message.Step).
			WithHint("review the run again with `orrery run show %d`", old.ID)
	}
	if countsTowardInboxLimit(c.Message.Kind) && inboxFull(old.Inbox, len(c.Message.Payload)) {
		return job.Errorf(job.Overloaded, "run_busy", "run %d has too many unprocessed messages", old.ID).
			WithHint("try again shortly")
	}
	if err := a.admitRunMessage(old, &c.Message); err != nil {
		return err
	}
	m := c.Message
	m.By, m.At = a.actor, a.now
	if m.Kind == model.RunAdmit && old.HasRolloutLock() {
		a.takeRolloutLock(old, &m)
	}
	r.Job = old.ID
	a.appendToInbox(old.ID, &m, m.Kind.String())
	return nil
}

// isStaleVote reports whether m is a vote for an attempt that is no longer waiting.
func isStaleVote(r *model.Run, m *model.RunMessage) bool {
	if m.Kind != model.RunVote || m.AttemptID == 0 {
		return false
	}
	st := r.Step(m.Step)
	return st == nil || st.State != job.StepWaiting || st.AttemptID != m.AttemptID
}
