package api

import "github.com/orrery-io/orrery/api/job"

// RolloutTag is added to the tags of every run of a workflow that has a step with an "agents" field.
const RolloutTag = "rollout"

// RolloutTargets lists the agents that a step with an "agents" field works on.
type RolloutTargets struct {
	// UnreachableAfter is how long the step, or its rollback, waits for an offline agent whose work has started.
	UnreachableAfter job.Duration `json:"unreachable_after,omitempty"`
	// Step is the ID of the step.
	Step string `json:"step"`
	// Targets holds the targets, in their planned order. The list is empty until the step starts.
	Targets []RolloutTarget `json:"targets"`
}

// RolloutTarget is the status of one agent in a rollout.
type RolloutTarget struct {
	// Agent is the agent's ID.
	Agent string `json:"agent"`
	// State is one of pending, waiting (for the agent to connect) or running; afterward succeeded, failed, unreachable,
	// skipped or unknown.
	State TargetState `json:"state"`
	// Batch is the batch in which the target last started or, if it is pending, is expected to start. Batches
	// are numbered from 1.
	Batch int64 `json:"batch,omitempty"`
	// Job is the target's job, if the step runs one job per agent.
	Job job.ID `json:"job,omitempty"`
	// Run is the target's child run, if the step runs several steps or a workflow per agent.
	Run job.ID `json:"run,omitempty"`
	// Error is why the target has not succeeded.
	Error *job.RunError `json:"error,omitempty"`
	// Rollback is one of running, restored or failed. Absent unless a rollback has reached the target and had something to undo.
	Rollback RollbackState `json:"rollback,omitempty"`
	// RollbackJob is the job that restores the target, if its rollback is a single job.
	RollbackJob job.ID `json:"rollback_job,omitempty"`
	// RollbackRun is the child run that restores the target, if its rollback is not a single job.
	RollbackRun job.ID `json:"rollback_run,omitempty"`
	// RollbackError is why the target could not be restored.
	RollbackError *job.RunError `json:"rollback_error,omitempty"`
}

// TargetState is the state of a [RolloutTarget] or a [CallTarget].
type TargetState string

// Target states. When a rollout or call has ended, no target is pending, waiting or running.
const (
	TargetPending TargetState = "pending"
	// TargetWaiting means that the rollout has set the target aside until its agent connects.
	TargetWaiting   TargetState = "waiting"
	TargetRunning   TargetState = "running"
	TargetSucceeded TargetState = "succeeded"
	// TargetFailed means that the target's work failed or was cancelled.
	TargetFailed TargetState = "failed"
	// TargetUnreachable means that no work started, because the agent was offline.
	TargetUnreachable TargetState = "unreachable"
	// TargetSkipped means that no work started, for example because the agent was offline or a newer
	// rollout with the same lock had changed it.
	TargetSkipped TargetState = "skipped"
	// TargetUnknown means that the work may have started, but its outcome is not known.
	TargetUnknown TargetState = "unknown"
)

// RollbackState is the progress of the rollback of a [RolloutTarget].
type RollbackState string

// Rollback states.
const (
	RollbackRunning  RollbackState = "running"
	RollbackRestored RollbackState = "restored"
	RollbackFailed   RollbackState = "failed"
)
