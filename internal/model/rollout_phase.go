package model

// RolloutPhase is the position of a rollout in its cycle of batches and gates.
type RolloutPhase uint8

// Rollout phases. The numeric values are stored and must not change.
const (
	// RolloutReady means that there is no work for the gate to check, so a batch can begin.
	RolloutReady RolloutPhase = 1
	// RolloutInBatch means that targets have started. The gate must pass before the next batch.
	RolloutInBatch RolloutPhase = 2
	// RolloutInGate means that the steps between two batches have started, and have not completed.
	RolloutInGate RolloutPhase = 3
	// RolloutRetried means that the run was retried before the gate had checked the latest batch. One batch of
	// failed targets may run again before the gate, which might never pass otherwise.
	RolloutRetried RolloutPhase = 4
	// RolloutInRerun means that the batch that RolloutRetried allows has begun.
	// Targets that have not run before cannot join it.
	RolloutInRerun RolloutPhase = 5
	// RolloutPaused means that no targets are left, but the rollout exceeded a budget and paused its run. It ends
	// when the run resumes.
	RolloutPaused RolloutPhase = 6
	// RolloutPausedReady is like RolloutPaused, but there is no work for the gate to check after a retry.
	RolloutPausedReady RolloutPhase = 7
)

// IsPaused reports whether the rollout needs only an operator's acceptance of its failures.
func (p RolloutPhase) IsPaused() bool { return p == RolloutPaused || p == RolloutPausedReady }

// RolloutEvent is an event that can move a rollout to another phase. See rolloutTransitions.
type RolloutEvent uint8

// Rollout events.
const (
	OnTargetStarted RolloutEvent = iota
	// OnBatchEmptied means that every target has left the current batch without doing any work.
	OnBatchEmptied
	// OnBatchDue means that a target needs a new batch. OnRerunDue replaces it if the target has run before.
	OnBatchDue
	OnRerunDue
	OnGatePassed
	// OnPaused means that the rollout has paused its run after the last target.
	OnPaused
	OnRetried
	numRolloutEvents
)

// rolloutTransitions maps a phase and an event to the next phase. Events without an entry are ignored.
var rolloutTransitions = [...][numRolloutEvents]RolloutPhase{
	RolloutReady: {OnTargetStarted: RolloutInBatch, OnPaused: RolloutPausedReady},
	RolloutInBatch: {
		OnBatchEmptied: RolloutReady,
		OnBatchDue:     RolloutInGate,
		OnRerunDue:     RolloutInGate,
		OnPaused:       RolloutPaused,
		OnRetried:      RolloutRetried,
	},
	RolloutInGate:  {OnGatePassed: RolloutReady},
	RolloutRetried: {OnBatchDue: RolloutInGate, OnRerunDue: RolloutInRerun, OnPaused: RolloutPaused},
	RolloutInRerun: {
		OnBatchDue: RolloutInGate,
		OnRerunDue: RolloutInGate,
		OnPaused:   RolloutPaused,
		OnRetried:  RolloutRetried,
	},
	RolloutPaused:      {OnRetried: RolloutRetried},
	RolloutPausedReady: {OnRetried: RolloutReady},
}

// AdvancePhase applies an event to the rollout's phase.
func (r *Rollout) AdvancePhase(e RolloutEvent) {
	if next := rolloutTransitions[r.Phase][e]; next != 0 {
		r.Phase = next
	}
}
