package model

import "github.com/orrery-io/orrery/api/job"

// RunPhase is the position of a run in its lifecycle. A pause is not a phase: it suspends any of them.
type RunPhase uint8

// Run phases. The numeric values are stored and must not change.
const (
	// RunPhaseNew means that the run has not started. It may be waiting for its concurrency key.
	RunPhaseNew RunPhase = 0
	// RunPhaseRetryQueued and RunPhaseRollbackQueued mean that the run had ended, and needs its concurrency key again.
	RunPhaseRetryQueued    RunPhase = 1
	RunPhaseRollbackQueued RunPhase = 2
	// RunPhaseRunning means that the run executes its main steps.
	RunPhaseRunning RunPhase = 3
	// RunPhaseStopping means that the run starts no more main steps, and waits for those in progress.
	RunPhaseStopping RunPhase = 4
	// RunPhaseRecovering means that the run had ended, and repeats the incomplete rollbacks of its child runs.
	RunPhaseRecovering RunPhase = 5
	// RunPhaseCompensating means that the run rolls back its own steps.
	RunPhaseCompensating RunPhase = 6
	// RunPhaseFinishing means that the run executes the workflow's finally steps.
	RunPhaseFinishing RunPhase = 7
	// RunPhaseEnded means that the run has reached its Outcome.
	RunPhaseEnded RunPhase = 8
)

// RunPhaseEvent is an event that can move a run to another phase.
type RunPhaseEvent uint8

// Run phase events.
const (
	OnRunStarted     RunPhaseEvent = iota // the main steps start, or continue in a retry
	OnRunStopped                          // a failure, cancellation or timeout stops the main steps
	OnRollbackDue                         // the steps in progress have ended, and completed steps must be compensated
	OnWorkEnded                           // only the finally steps are left
	OnRunEnded                            // the finally steps have ended, or the run ends without them
	OnRetryQueued                         // a retry must wait for the concurrency key
	OnRollbackQueued                      // a requested rollback must wait for the concurrency key
	OnRecoveryDue                         // a requested rollback starts, or a retry repeats a failed one
	numRunPhaseEvents
)

// runPhaseTransitions maps a phase and an event to the next phase. Events without an entry are ignored.
// A missing entry reads as zero, which is unambiguous because no event leads back to RunPhaseNew.
var runPhaseTransitions = [RunPhaseEnded + 1][numRunPhaseEvents]RunPhase{
	RunPhaseNew:            {OnRunStarted: RunPhaseRunning, OnRunEnded: RunPhaseEnded},
	RunPhaseRetryQueued:    {OnRunStarted: RunPhaseRunning, OnRecoveryDue: RunPhaseRecovering, OnRunEnded: RunPhaseEnded},
	RunPhaseRollbackQueued: {OnRecoveryDue: RunPhaseRecovering, OnRunEnded: RunPhaseEnded},
	RunPhaseRunning: {
		OnRunStopped:  RunPhaseStopping,
		OnRollbackDue: RunPhaseCompensating,
		OnWorkEnded:   RunPhaseFinishing,
		OnRunEnded:    RunPhaseEnded,
	},
	RunPhaseStopping: {
		OnRunStopped:  RunPhaseStopping,
		OnRollbackDue: RunPhaseCompensating,
		OnWorkEnded:   RunPhaseFinishing,
		OnRunEnded:    RunPhaseEnded,
	},
	RunPhaseRecovering:   {OnRollbackDue: RunPhaseCompensating, OnWorkEnded: RunPhaseFinishing, OnRunEnded: RunPhaseEnded},
	RunPhaseCompensating: {OnWorkEnded: RunPhaseFinishing, OnRunEnded: RunPhaseEnded},
	RunPhaseFinishing:    {OnRunEnded: RunPhaseEnded},
	RunPhaseEnded: {
		OnRunStarted:     RunPhaseRunning,
		OnRetryQueued:    RunPhaseRetryQueued,
		OnRecoveryDue:    RunPhaseRecovering,
		OnRollbackQueued: RunPhaseRollbackQueued,
		OnRunEnded:       RunPhaseEnded,
	},
}

// AdvancePhase applies an event to the run. It returns false if the current phase ignores the event.
func (s *RunStatus) AdvancePhase(e RunPhaseEvent) bool {
	next := runPhaseTransitions[s.Phase][e]
	if next == 0 {
		return false
	}
	s.Phase = next
	s.updateState()
	return true
}

// SetPause records when and by whom the run was paused. Zero ends the pause.
func (s *RunStatus) SetPause(at job.Time, by string) {
	s.PausedAt = at
	s.PausedBy = by
	if at == 0 {
		s.PausedByParent = false
		s.PausedByUser = false
	}
	s.updateState()
}

// End moves the run to RunPhaseEnded with the given outcome.
func (s *RunStatus) End(outcome job.RunState, now job.Time) {
	s.Outcome = outcome
	s.FinishedAt = now
	s.Deadline = 0
	s.StopLevel = 0
	s.StopReason = ""
	s.QueuedRetry = nil
	s.Recovery = nil
	s.SetPause(0, "")
	s.AdvancePhase(OnRunEnded)
}

// updateState derives the state that clients see.
func (s *RunStatus) updateState() {
	switch {
	case s.Phase == RunPhaseEnded:
		s.State = s.Outcome
	case s.Phase < RunPhaseRunning: // the run is new, or its retry or rollback is queued
		s.State = job.RunPending
	case s.PausedAt != 0:
		s.State = job.RunPaused
	case s.Phase == RunPhaseRunning:
		s.State = job.RunRunning
	case s.Phase == RunPhaseStopping:
		s.State = job.RunStopping
	case s.Phase == RunPhaseFinishing:
		s.State = job.RunFinishing
	default: // RunPhaseRecovering or RunPhaseCompensating
		s.State = job.RunCompensating
	}
}

// IsRollback reports whether the run is rolling back its own steps or those of its child runs.
func (p RunPhase) IsRollback() bool { return p == RunPhaseRecovering || p == RunPhaseCompensating }

// IsCleanup reports whether the run executes only steps that a cancellation does not stop.
func (p RunPhase) IsCleanup() bool { return p.IsRollback() || p == RunPhaseFinishing }

// RollbackRule decides whether a run rolls back once its main steps have ended.
type RollbackRule uint8

// Rollback rules. The numeric values are stored and must not change.
const (
	// RollbackByPolicy follows the workflow's on_failure setting.
	RollbackByPolicy RollbackRule = 0
	// RollbackNever applies to the retry of a completed run. A rollback would undo work that the user wanted to keep.
	RollbackNever RollbackRule = 1
	// RollbackAlways applies from a user's request for a rollback until that rollback starts.
	RollbackAlways RollbackRule = 2
)
