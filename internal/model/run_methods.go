package model

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api/job"
)

var runMessageKindNames = [...]string{
	"", "step_ended", "signal", "vote", "pause", "resume", "cancel", "retry", "compensate", "event", "admit",
	"drain", "await_signal", "abandon_signal", "signal_sync", "recover", "target_online",
}

// String returns the kind's name as used in events and logs.
func (k RunMessageKind) String() string {
	if int(k) < len(runMessageKindNames) {
		return runMessageKindNames[k]
	}
	return fmt.Sprintf("RunMessageKind(%d)", uint8(k))
}

// HasMessage reports whether the run's inbox holds a message of the given kind.
func (r *Run) HasMessage(kind RunMessageKind) bool {
	return slices.ContainsFunc(r.Inbox, func(m RunMessage) bool { return m.Kind == kind })
}

// HasUnprocessedRetry reports whether r ended unsuccessfully and has a retry in its inbox. The retry
// has been acknowledged, so the run no longer counts as finished.
func (r *Run) HasUnprocessedRetry() bool {
	return r.State.Ended() && r.State != job.RunCompleted && r.HasMessage(RunRetry)
}

// ClientView returns the run as clients must see it. If r has an unprocessed retry, the result is a
// copy that is pending and has no result. Otherwise, it is r.
func (r *Run) ClientView() *Run {
	if !r.HasUnprocessedRetry() {
		return r
	}
	view := new(*r)
	view.State = job.RunPending
	view.Outcome = 0
	view.Error = nil
	view.Reason = ""
	view.FinishedAt = 0
	return view
}

// InheritSchedule copies the name and time of the schedule that started parent, if any, to s.
func (s *RunSpec) InheritSchedule(parent *Run) {
	s.Schedule = parent.Schedule
	s.Tick = parent.Tick
	if s.Schedule != "" && s.Tick == 0 {
		s.ScheduledAt = cmp.Or(parent.ScheduledAt, parent.StartedAt)
	}
}

// Step returns the step with the given ID, or nil if that step has not started.
//
//apigen:public
func (r *Run) Step(id string) *RunStep {
	for i := range r.Steps {
		if r.Steps[i].ID == id {
			return &r.Steps[i]
		}
	}
	return nil
}

// StepLabel returns the text that stands for a step in a list of steps and their states. It is the
// step's ID, except for RecoveryStepID, which users do not know.
func StepLabel(id string) string {
	if id == RecoveryStepID {
		return "child run rollback"
	}
	return id
}

// DescribeStep returns a phrase that refers to a step in a sentence, such as "step a" or "the
// compensation of step a".
func DescribeStep(id string) string {
	if id == RecoveryStepID {
		return "the rollback of a child run"
	}
	if compensated, ok := strings.CutPrefix(id, job.CompensationPrefix); ok {
		return "the compensation of step " + compensated
	}
	return "step " + id
}

// IsSuperseded reports whether the child run r can be deleted before its parent. This is true if r
// has finished and the parent's step has moved on to a later repetition or attempt. It is false if
// a rollback may still need r or a retry may resume it.
func (r *Run) IsSuperseded(parent *Run) bool {
	step := parent.Step(r.Parent.Step)
	stepMovedOn := step != nil && step.Run != r.ID && step.ID != RecoveryStepID
	isIdle := r.State.Ended() && len(r.Inbox) == 0
	isLoopItem := r.Parent.Item > 0
	if !stepMovedOn || !isIdle || isLoopItem {
		return false
	}
	return step.CompensationCount == 0 || !r.Flags.Has(HasUncompensatedWork)
}

// maxLookupsWithoutIndex is the threshold above which StepFinder builds an index. For this many
// lookups or fewer, scanning the steps is cheaper.
const maxLookupsWithoutIndex = 16

// StepFinder returns a function that looks up a step by ID, as Run.Step does. Pass the approximate
// number of lookups that you will make. If the number is large, StepFinder builds an index. The
// returned function is valid only until steps are added or removed.
func (r *Run) StepFinder(lookups int) func(id string) *RunStep {
	if lookups <= maxLookupsWithoutIndex {
		return r.Step
	}

	index := make(map[string]*RunStep, len(r.Steps))
	for i := range r.Steps {
		index[r.Steps[i].ID] = &r.Steps[i]
	}
	return func(id string) *RunStep { return index[id] }
}

// ConcurrencyScope returns the key of the workflow within which r's ConcurrencyKey applies. The key of a
// loop iteration is the lock of a rollout. All workflows share locks, so their scope has no workflow name.
func (r *Run) ConcurrencyScope() Key {
	if r.LoopStep != "" {
		return KeyOf(r.Namespace, "")
	}
	return KeyOf(r.Namespace, r.Workflow)
}

// RunTurnDetail is the detail of the job.RunNotified event that ends a run's wait for its turn.
const RunTurnDetail = "turn"

// ReopensAsPending reports whether a retry or rollback of r must wait for a RunAdmit message. That is the
// case if r has to take turns with other runs, under a concurrency key or a schedule's overlap policy.
func (r *Run) ReopensAsPending() bool { return r.ConcurrencyKey != "" || r.Cause.Kind == "schedule" }

// OwnRetention returns the retention period that overrides the rules for r, or 0.
func (r *Run) OwnRetention() job.Duration {
	if r.RetentionIsDefault {
		return 0
	}
	return r.Retention
}

// HasRolloutLock reports whether r works on a target of a rollout that has a lock.
func (r *Run) HasRolloutLock() bool { return r.LoopStep != "" && r.ConcurrencyKey != "" }

// Root returns the top-level run that contains r, or the highest ancestor that load can find.
func (r *Run) Root(load func(job.ID) (*Run, error)) (*Run, error) {
	if r.Parent == nil {
		return r, nil
	}
	parent, err := load(r.Parent.Run)
	if parent == nil {
		return r, err
	}
	return parent.Root(load)
}

// HasFailedCompensation reports whether the run has a compensation that a retry would repeat. The
// compensation either failed, or was interrupted because the leader aborted the run.
func (r *Run) HasFailedCompensation() bool {
	if r.Error == nil || r.Error.Kind == TerminatedErrorKind {
		return false
	}
	return r.Error.Kind == CompensationFailedErrorKind || r.Flags.Has(RollbackIncomplete)
}

// UndeletableWorkflows returns the workflows that must not be deleted, because r may need them for
// a rollback. A run may need them while it is unfinished. It may also need them after a
// compensation has failed, because a retry would repeat that compensation. In all other cases, or
// if r is nil, the result is nil.
func (r *Run) UndeletableWorkflows() []RetainedWorkflow {
	if r == nil {
		return nil
	}
	if r.State.Ended() && !r.HasFailedCompensation() {
		return nil
	}
	return r.RetainedWorkflows
}
