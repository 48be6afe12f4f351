package api

import "github.com/orrery-io/orrery/api/job"

// RolloutRequest is the body of a request to start or plan a rollout. Set Match, and either Command
// or Workflow. A size is a count, such as "2", or a percentage of the targets, such as "10%".
type RolloutRequest struct {
	// Match is a selector, such as env=prod. Every registered agent that matches is a target, even if it is
	// offline. Use id=* for all agents.
	Match string `json:"match"`

	// Command holds the program and arguments to run once on each target. The agents need the exec handler.
	// Set either command or workflow.
	Command []string `json:"command,omitempty"`
	// RollbackCommand holds the program and arguments that roll back command. A rollback runs it on every
	// target on which command started, even if command failed.
	RollbackCommand []string `json:"rollback_command,omitempty"`
	// Workflow is the name of a workflow to run once for each target. Its steps run on the target, and a
	// rollback runs their compensations.
	Workflow string `json:"workflow,omitempty"`
	// Input is the input of workflow.
	Input any `json:"input,omitempty"`
	// Timeout is the maximum duration of each command. It does not apply to workflows.
	Timeout job.Duration `json:"timeout,omitempty"`
	// Queue is the queue for the commands. Every target must serve it. It does not apply to workflows.
	Queue string `json:"queue,omitempty"`

	// Target is how many of the matching agents are targets: a count, chosen at random, or a percentage, chosen by ID. The default is 100%.
	Target string `json:"target,omitempty"`
	// Batch holds the sizes of the batches, each a count or a percentage. The last size repeats. The default
	// is 1, and then 25%.
	Batch []string `json:"batch,omitempty"`
	// Spread is the name of a label. Each batch is spread across the label's values.
	Spread string `json:"spread,omitempty"`
	// Offline is the policy for a target that is offline before its work starts. The default is fail, which
	// counts the target as unreachable.
	Offline string `json:"offline,omitempty" enum:"fail,skip,wait"`
	// UnreachableAfter is how long a target may be offline after its work has started. The default is 5m.
	UnreachableAfter job.Duration `json:"unreachable_after,omitempty"`
	// Tolerate is how many targets may fail in total, as a count or a percentage. The default is 0.
	Tolerate string `json:"tolerate,omitempty"`
	// TolerateUnreachable is how many targets may be unreachable in total, as a count or a percentage. The
	// default is 0.
	TolerateUnreachable string `json:"tolerate_unreachable,omitempty"`
	// OnBudgetExceeded is the action when too many targets have failed or are unreachable. With rollback, a
	// failed gate or a cancellation also starts a rollback. The default is rollback if rollback_command is
	// set, and otherwise fail.
	OnBudgetExceeded string `json:"on_budget_exceeded,omitempty" enum:"fail,pause,rollback"`
	// Lock is the name of a lock. Rollouts with the same lock never work on the same agent concurrently, and
	// an older one skips the agents that a newer one has changed.
	Lock string `json:"lock,omitempty"`

	// HealthCommand holds the program and arguments to run on each target after its command or workflow has
	// succeeded. The check is tried up to 10 times, about 3 seconds apart, before the target fails.
	HealthCommand []string `json:"health_command,omitempty"`
	// Delay is how long to wait between batches.
	Delay job.Duration `json:"delay,omitempty"`
	// HealthWorkflow is the name of a workflow to run between batches, after the delay. Its input has the
	// fields batch (the number of the finished batch) and agents (the IDs of that batch's agents). If it
	// fails, the rollout fails.
	HealthWorkflow string `json:"health_workflow,omitempty"`
	// Approval reports whether each batch after the first needs an approval, which is requested after the
	// other gates. The rollout must have more than one batch.
	Approval bool `json:"approval,omitempty"`

	// Tags for finding the run.
	Tags []string `json:"tags,omitempty" maxItems:"31"`
	// Repeating a request with the same key and body returns the original run, for as long as that run is
	// retained. You can also send the key in the Idempotency-Key header.
	IdempotencyKey string `json:"idempotency_key,omitempty" maxLength:"256"`
}

// RollbackRequest is the body of a request to roll back a run.
type RollbackRequest struct {
	// Reason is the reason for the rollback.
	Reason string `json:"reason,omitempty" maxLength:"500"`
	// Force reports whether to also roll back the agents that a newer rollout with the same lock has changed.
	// By default, they are reported as not restored.
	Force bool `json:"force,omitempty"`
}

// RolloutPlan is the result of a rollout's dry run.
type RolloutPlan struct {
	// Targets holds the targets and their batches, given the agents that are registered and connected now.
	Targets []RolloutTarget `json:"targets"`
}
