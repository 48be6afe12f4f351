package model

import (
	"slices"

	"github.com/orrery-io/orrery/api/job"
)

//go:generate go run ../cmd/msgpgen run_transition.go

// RunTransition holds the changes to a run that result from evaluating it once. The jobs and child
// runs that the transition starts or stops are passed separately.
type RunTransition struct {
	// ConsumedMessageCount is the number of inbox messages that the transition consumed.
	ConsumedMessageCount int       `msg:"n,omitempty"`
	Status               RunStatus `msg:"h"`
	// ChangedSteps are the new and changed steps. Each replaces the run's step with the same ID. A
	// step without a state is removed.
	ChangedSteps []RunStep `msg:"s,omitempty"`
	// ChangedItems are the RunItem rows to store or remove, such as the loop items that have finished.
	ChangedItems []RunItem `msg:"i,omitempty"`
	// RunEnded is set if the transition ended the run. It causes the run's waiters to be notified.
	// A run can end more than once, for example if it is retried.
	RunEnded bool `msg:"e,omitempty"`
}

// ApplyTransition returns a copy of the run with the transition applied.
func ApplyTransition(run *Run, transition *RunTransition) *Run {
	next := new(*run)
	next.TransitionCount++
	next.RunStatus = transition.Status
	next.HasItemRows = run.HasItemRows || len(transition.ChangedItems) > 0

	consumed := min(transition.ConsumedMessageCount, len(run.Inbox))
	next.Inbox = nilIfEmpty(slices.Clone(run.Inbox[consumed:]))
	next.CancelInInbox = false
	next.TerminateInInbox = false
	for i := range next.Inbox {
		next.NoteInboxMessage(&next.Inbox[i])
	}

	if len(transition.ChangedSteps) > 0 {
		next.mergeSteps(transition.ChangedSteps)
	}
	return next
}

// mergeSteps replaces r.Steps with a copy that includes the changes.
func (r *Run) mergeSteps(changes []RunStep) {
	r.Steps = append(make([]RunStep, 0, len(r.Steps)+len(changes)), r.Steps...)

	// find stays valid, because the appends do not reallocate r.Steps and no appended step is looked up.
	find := r.StepFinder(len(changes))
	for _, changed := range changes {
		old := find(changed.ID)
		if old == nil {
			r.Steps = append(r.Steps, changed)
			continue
		}
		if changed.AttemptID == old.AttemptID {
			changed.Unsent = old.Unsent // the leader may have claimed the request after it computed the transition
		}
		*old = changed
	}

	r.Steps = nilIfEmpty(slices.DeleteFunc(r.Steps, func(s RunStep) bool { return s.Cleared() }))
}

// WakeImmediately is the WakeAt value of a run that can advance now. It is a fixed time that is in
// the past on every clock.
//
// Using the time of the run's last transition instead could delay the run. After a clock adjustment
// or a leader change, that time can be in the future.
const WakeImmediately job.Time = 1

// ItemListRunItemNumber is the item number of a special RunItem, whose Output holds the list that a
// foreach step iterates over. The loop's real items are numbered from 1.
//
// The list is not stored in the RunStep, because every transition of the loop writes the whole
// RunStep to the Raft log again.
const ItemListRunItemNumber = 0

// ResultMessage returns the message that reports the result of the finished run r to its parent.
func ResultMessage(r *Run) *RunMessage {
	message := &RunMessage{
		Kind:          RunStepEnded,
		Step:          r.Parent.Step,
		Item:          r.Parent.Item,
		Run:           r.ID,
		Payload:       r.Output,
		OutputOmitted: r.OutputOmitted,
		Error:         r.Error,
		Flags:         r.Flags,
		EventCursor:   r.RunStatus.EventCursor,
		Warnings:      r.Warnings,
	}

	switch r.State {
	case job.RunCompleted:
		message.State = job.StepCompleted
	case job.RunCancelled:
		message.State = job.StepCancelled
	case job.RunTimedOut:
		message.State = job.StepTimedOut
	default:
		message.State = job.StepFailed
	}
	return message
}

// SpilledPayloadItemRef returns a reference to the RunItem row that holds a spilled payload. A
// payload is spilled when it is moved from an inbox message to the Output field of a separate row.
// That row is deleted when the message is consumed.
//
// Spilling is needed because a run and its inbox are stored as one row. If thousands of steps
// finish together, that row cannot hold all of their outputs.
func SpilledPayloadItemRef(run job.ID, spilled int64) job.StepRef {
	return job.StepRef{Run: run, Item: spilled}
}
