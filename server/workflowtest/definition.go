package workflowtest

import (
	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/workflow"
)

// Definition is a parsed workflow, returned by [Parse] and [Load]. Only the Name field and the
// ValidateInput method are stable. The other fields and methods may change.
type Definition = workflow.Definition

// Transition describes one state change of a workflow run. It also lists the jobs and the child
// workflow runs that must be started or cancelled. The fields of Transition are not stable and may
// change.
type Transition = workflow.Transition

// StoredRun is a workflow run in the form that a node stores. Only the fields shared with [job.Run]
// are stable. The other fields and methods may change.
type StoredRun = model.Run

// Template is the job that a step submits. Only the fields shared with [job.Template] are stable.
// The other fields and methods may change.
type Template = model.Template

// Message is an input for [Simulator.Send]. Only the fields Kind, By, Step, Name, Payload, Text,
// Approve and Terminate are stable. The other fields and methods may change.
type Message = model.RunMessage

// The values of a [Message]'s Kind.
const (
	// MessageSignal delivers a signal. Message.Name is the signal's name, and Message.Payload is
	// its payload.
	MessageSignal = model.RunSignal
	// MessageVote approves the step Message.Step if Message.Approve is true, and rejects it
	// otherwise. Message.Text holds the reason, and Message.Payload holds the approval's form data.
	MessageVote = model.RunVote
	// MessagePause, MessageResume and MessageCancel take a reason in Text. If Message.Terminate is
	// true, MessageCancel terminates the run, which skips its compensations and finally steps.
	MessagePause  = model.RunPause
	MessageResume = model.RunResume
	MessageCancel = model.RunCancel
	// MessageRetry resumes a failed run. If Message.Step is set, that step and the steps that follow it run again.
	MessageRetry = model.RunRetry
)

// Parse parses a workflow definition in YAML or JSON. If the definition is invalid, Parse returns
// nil and the problems.
func Parse(text []byte, o Options) (*Definition, []api.WorkflowProblem) {
	return workflow.Parse(text, workflow.ParseOptions{ParseSubmission: o.Submission})
}
