package model

//go:generate go run ../cmd/msgpgen step_ledger.go

import (
	"slices"

	"github.com/orrery-io/orrery/api/job"
)

// StepLedger is the bookkeeping for a job's steps and children that clients do not see.
type StepLedger struct {
	// ResultBytes counts toward job.MaxHistoryBytes.
	ResultBytes int `msg:"r,omitempty"`
	// RowBytes is the size of the job's rows in the tables job_steps and job_children.
	RowBytes int `msg:"b,omitempty"`
	// Children counts toward job.MaxChildren. Descendants is set only in the root of a tree.
	Children    int `msg:"c,omitempty"`
	Descendants int `msg:"d,omitempty"`
	// Cancellations lists the children that the job no longer waits for, and has yet to cancel.
	Cancellations []Cancellation `msg:"x,omitempty"`
	// Digests holds the first artifact digests in the job's rows, so that the job refers to them.
	Digests []string `msg:"g,omitempty"`
}

// Cancellation is the range of a step's children from Next to End, exclusive.
type Cancellation struct {
	Step   string `msg:"s"`
	Next   int    `msg:"n,omitempty"`
	End    int    `msg:"e"`
	Reason string `msg:"r"`
}

// HistoryLimitErrorKind is the kind of the error of a child whose result did not fit into its parent's history.
const HistoryLimitErrorKind = "history_too_large"

// EditSteps replaces j.Steps and j.Ledger with copies, and returns j. The caller may then modify the
// child steps and cancellations, and append to the other lists. Call it only on a new version of a job.
func (j *Job) EditSteps() *Job {
	var l StepLedger
	if j.Ledger != nil {
		l = *j.Ledger
	}
	l.Cancellations, l.Digests = slices.Clone(l.Cancellations), slices.Clip(l.Digests)
	j.Steps, j.Ledger = CopyDurableSteps(j), &l
	j.Steps.ChildSteps = slices.Clone(j.Steps.ChildSteps)
	return j
}

// CancellingChildren reports whether the job has children that it has yet to cancel.
func (j *Job) CancellingChildren() bool { return j.Ledger != nil && len(j.Ledger.Cancellations) > 0 }

// ChildDeadline returns the earliest time at which one of the job's child steps times out, or zero.
func (j *Job) ChildDeadline() (at job.Time) {
	for i := 0; j.Steps != nil && i < len(j.Steps.ChildSteps); i++ {
		if s := &j.Steps.ChildSteps[i]; s.State == job.ChildStepWaiting {
			at = EarlierDeadline(at, s.Until)
		}
	}
	return at
}

// EarlierDeadline returns the earlier of two deadlines, where zero means none.
func EarlierDeadline(a, b job.Time) job.Time {
	if a == 0 || b == 0 {
		return max(a, b)
	}
	return min(a, b)
}

// AwaitingStep returns the step of j that is waiting for the given child, or nil. j may be nil.
func (j *Job) AwaitingStep(child *job.Parent) *job.ChildStep {
	if j == nil {
		return nil
	}
	if s := j.Steps.ChildStep(child.Step); s != nil && s.State == job.ChildStepWaiting && child.Index < s.Children.Created {
		return s
	}
	return nil
}

// CheckStepKind returns an error if a handler has reached a stored step as another kind of step.
func CheckStepKind(name string, stored, reached job.StepKind) *job.Error {
	if stored == reached {
		return nil
	}
	return job.Errorf(job.Conflict, "step_changed", "step %q was recorded with the kind %s, but now has the kind %s", name, stored, reached).
		WithHint("give the new step another name, or pin the handler's jobs to its version")
}

// ErrMapInputsChanged returns the error for a map whose results belong to other inputs.
func ErrMapInputsChanged(name string) *job.Error {
	return job.Errorf(job.Conflict, "step_changed", "the inputs of step %q differ from those of an earlier attempt", name).
		WithHint("compute the inputs in a step, so that every attempt gets the same ones")
}

// CheckChildStep returns an error unless a handler's request matches the stored step s. A step that a
// retry has reopened has no inputs yet.
func CheckChildStep(s *job.Step, kind job.StepKind, count int, digest string) *job.Error {
	if err := CheckStepKind(s.Name, s.Kind, kind); err != nil {
		return err
	}
	if c := s.Children; c == nil || c.Count == 0 && s.At == 0 {
		return nil
	}
	if s.Children.Count != count || s.Children.Digest != digest {
		return ErrMapInputsChanged(s.Name)
	}
	return nil
}
