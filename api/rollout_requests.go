package api

import "github.com/orrery-io/orrery/api/job"

// RolloutRequest is the body of a request to start or plan a rollout. Set Match, and either Command
// or Workflow. A size is a count, such as "2", or a percentage of the targets, such as "10%".
type RolloutRequest struct {
	Match string `json:"match" doc:"A selector, such as env=prod. Every registered agent that matches is a target, even if it is offline. Use id=* for all agents."`

	Command         []string     `json:"command,omitempty" doc:"The program and arguments to run once on each target. The agents need the exec handler. Set either command or workflow."`
	RollbackCommand []string     `json:"rollback_command,omitempty" doc:"The program and arguments that roll back command. A rollback runs it on every target on which command started, even if command failed."`
	Workflow        string       `json:"workflow,omitempty" doc:"The name of a workflow to run once for each target. Its steps run on the target, and a rollback runs their compensations."`
	Input           any          `json:"input,omitempty" doc:"The input of workflow."`
	Timeout         job.Duration `json:"timeout,omitempty" doc:"The maximum duration of each command. It does not apply to workflows."`
	Queue           string       `json:"queue,omitempty" doc:"The queue for the commands. Every target must serve it. It does not apply to workflows."`

	Target              string       `json:"target,omitempty" doc:"How many of the matching agents are targets, as a count or a percentage. The default is 100%."`
	Batch               []string     `json:"batch,omitempty" doc:"The sizes of the batches, each a count or a percentage. The last size repeats. The default is one batch with all targets."`
	Spread              string       `json:"spread,omitempty" doc:"The name of a label. Each batch is spread across the label's values."`
	Offline             string       `json:"offline,omitempty" enum:"fail,skip,wait" doc:"The policy for a target that is offline before its work starts. The default is fail, which counts the target as unreachable."`
	UnreachableAfter    job.Duration `json:"unreachable_after,omitempty" doc:"How long a target may be offline after its work has started. The default is 5m."`
	Tolerate            string       `json:"tolerate,omitempty" doc:"How many targets may fail in total, as a count or a percentage. The default is 0."`
	TolerateUnreachable string       `json:"tolerate_unreachable,omitempty" doc:"How many targets may be unreachable in total, as a count or a percentage. The default is 0."`
	OnBudgetExceeded    string       `json:"on_budget_exceeded,omitempty" enum:"fail,pause,rollback" doc:"The action when too many targets have failed or are unreachable. With rollback, a failed gate or a cancellation also starts a rollback. The default is rollback if rollback_command is set, and otherwise fail."`
	Lock                string       `json:"lock,omitempty" doc:"The name of a lock. Rollouts with the same lock never work on the same agent concurrently, and an older one skips the agents that a newer one has changed."`

	HealthCommand  []string     `json:"health_command,omitempty" doc:"The program and arguments to run on each target after its command or workflow has succeeded. If the check fails, the target fails."`
	Delay          job.Duration `json:"delay,omitempty" doc:"How long to wait between batches."`
	HealthWorkflow string       `json:"health_workflow,omitempty" doc:"The name of a workflow to run between batches, after the delay. Its input has the fields batch (the number of the finished batch) and agents (the IDs of that batch's agents). If it fails, the rollout fails."`
	Approval       bool         `json:"approval,omitempty" doc:"Whether each batch after the first needs an approval, which is requested after the other gates. The rollout must have more than one batch."`

	Tags           []string `json:"tags,omitempty" doc:"Tags for finding the run." maxItems:"31"`
	IdempotencyKey string   `json:"idempotency_key,omitempty" doc:"Repeating a request with the same key and body returns the original run, for as long as that run is retained. You can also send the key in the Idempotency-Key header." maxLength:"256"`
}

// RollbackRequest is the body of a request to roll back a run.
type RollbackRequest struct {
	Reason string `json:"reason,omitempty" doc:"The reason for the rollback." maxLength:"500"`
	Force  bool   `json:"force,omitempty" doc:"Whether to also roll back the agents that a newer rollout with the same lock has changed. By default, they are reported as not restored."`
}

// RolloutPlan is the result of a rollout's dry run.
type RolloutPlan struct {
	Targets []RolloutTarget `json:"targets" doc:"The targets and their batches, given the agents that are registered and connected now."`
}
