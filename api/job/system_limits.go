package job

// SystemLimit is one of the limits that hold for everybody and that nobody can change: no request
// makes a node, or all of them, work for long. What can be changed is a Setting.
type SystemLimit struct {
	Name string `json:"name"`
	// Value is a number of the unit: bytes, milliseconds, or what Doc says.
	Value int64       `json:"value"`
	Unit  SettingUnit `json:"unit"`
	// Description is a sentence.
	Description string `json:"description"`
}

// SystemLimits lists those of this package. A test sees to it that every constant that bounds what
// users say has its line. Other packages have lists of their own.
func SystemLimits() []SystemLimit {
	return []SystemLimit{
		{"payload", MaxPayload, UnitSize, "The payload of a job, and its result."},
		{"checkpoint", MaxCheckpoint, UnitSize, "What an attempt stores for the next one."},
		{"payload_depth", MaxDepth, UnitCount, "Levels of nesting of JSON, in payloads, results and schemas."},
		{"name", MaxName, UnitSize, "The name of a type, a queue, a schedule or an agent."},
		{"namespace_name", MaxNamespace, UnitSize, "The name of a namespace."},
		{"key", MaxKeyBytes, UnitSize, "An idempotency key, and a correlation id."},
		{"tags", MaxTags, UnitCount, "Tags of a job."},
		{"tag", MaxTag, UnitSize, "One tag."},
		{"metadata", MaxLabels, UnitCount, "Entries of the metadata of a job, and labels of an agent."},
		{"metadata_key", MaxLabelKey, UnitSize, "The key of one of them."},
		{"metadata_value", MaxLabelValue, UnitSize, "The value of one of them."},
		{"priority", MaxPriority, UnitCount, "The highest priority."},
		{"max_attempts", MaxAttempts, UnitCount, "What max_attempts may be, and how many delays the retry policy \"list\" has."},
		{"attempts_kept", MaxAttemptsKept, UnitCount, "Attempts that a job shows; older ones are dropped."},
		{"changes_kept", MaxEventIndexes, UnitCount, "Changes of a job whose events can be listed."},
		{"batch", MaxBatch, UnitCount, "Jobs of one request."},
		{"duration", int64(MaxDuration), UnitDuration, "Every length of time that a user gives."},
		{"slots", MaxSlots, UnitCount, "Jobs that an agent runs at once."},
		{"description", MaxDescription, UnitSize, "The description of a schedule, a type or a namespace."},
		{"schedule_expressions", MaxExpressions, UnitCount, "Expressions of a schedule."},
		{"schedule_exclusions", MaxExclusions, UnitCount, "Exclusions of a schedule."},
		{"schedule_expression", MaxExpression, UnitSize, "One expression or exclusion."},
		{"schedule_open_jobs", MaxOpenJobs, UnitCount, "Open jobs that a schedule lists; all are counted."},
		{"schedule_history", MaxTicksKept, UnitCount, "Entries of the history of a schedule."},
		{"schedule_backfill", MaxBackfill, UnitCount, "Jobs of one backfill."},
		{"schedule_catch_up", MaxCatchUp, UnitCount, "What catch_up.max may be."},
		{"local_schedules", MaxLocalSchedules, UnitCount, "Local schedules of one agent."},
		{"local_schedule", MaxLocalSize, UnitSize, "The definition of one of them."},
		{"type_schema", MaxSchema, UnitSize, "The JSON Schema of a type."},
		{"type_errors", MaxErrorPolicies, UnitCount, "What is said of the errors of a type."},
		{"type_error_match", MaxErrorMatchBytes, UnitSize, "One pattern for errors."},
		{"limit_keys", MaxLimitKeysPerJob, UnitCount, "Keys of limits that a job names, for concurrency and for rate each."},
		{"limit_key", MaxLimitKey, UnitSize, "The key of a limit, and a fairness key."},
		{"limit_key_from", MaxKeyFrom, UnitSize, "An expression that a key is computed from."},
		{"limit_units", MaxUnits, UnitCount, "Units of a limit, and what a job takes of them."},
		{"rate", MaxRatePerSecond, UnitCount, "Units that may start in a second."},
		{"weight", MaxWeight, UnitCount, "The weight of a fairness key."},
		{"unique_by", MaxUniqueBy, UnitCount, "Parts by which jobs are the same."},
		{"unique_pointer", MaxPointer, UnitSize, "One of them that is a JSON pointer."},
		{"collect", MaxCollect, UnitCount, "Payloads that a job collects; together they are no larger than a payload."},
		{"depends_on", MaxDependencies, UnitCount, "Jobs that one waits for."},
		{"dependents", MaxDependents, UnitCount, "Jobs that wait for one."},
		{"batch_depth", MaxBatchDepth, UnitCount, "Batches in each other."},
		{"batch_definition", MaxBatchSpec, UnitSize, "A batch with its callbacks, without its jobs."},
		{"operations", MaxOperations, UnitCount, "Running operations in all namespaces together. Deletions are counted separately."},
		{"operation_errors", MaxOperationErrors, UnitCount, "Jobs that an operation names because they could not be changed."},
		{"operation_step", MaxOperationStepJobs, UnitCount, "Jobs that one step of an operation changes."},
		{"operation_pace", MaxOperationRate, UnitCount, "What per_second may be."},
		{"operation_filter", MaxFilterBytes, UnitSize, "The filter of an operation."},
		{"short_reason", MaxShortReason, UnitSize, "The part of the reason that a bulk or batch cancellation stores in each job."},
		{"steps", MaxSteps, UnitCount, "Steps of a job."},
		{"steps_size", MaxStepsSize, UnitSize, "What the steps of a job return, with the signals that wait for it."},
		{"signals", MaxSignals, UnitCount, "Signals that wait for one job."},
		{"placement", MaxPlacement, UnitSize, "How the agent of a job is chosen."},
		{"workflows", MaxWorkflows, UnitCount, "Workflows in all namespaces together."},
		{"workflow_definition", MaxDefinition, UnitSize, "The definition of a workflow."},
		{"run_output", MaxOutput, UnitSize, "What a step of a run hands on, and what a run returns."},
		{"run_size", MaxRunSize, UnitSize, "A run with all that its steps have handed on."},
		{"run_signal_size", MaxRunSignalBytes, UnitSize, "The payloads of the signals that no step of a run has waited for yet."},
		{"run_signals", MaxRunSignals, UnitCount, "Signals that no step of a run has waited for yet."},
		{"run_depth", MaxRunDepth, UnitCount, "Runs in each other."},
		{"run_chain_depth", MaxChainDepth, UnitCount, "Runs in sequence, each caused by a step or an event of the one before."},
		{"run_chain_recursion", MaxChainRecursion, UnitCount, "Runs of one chain whose workflow is already among their own causes."},
		{"run_chain_open", MaxChainOpen, UnitCount, "Runs that one run has caused and that have not ended."},
		{"run_chain_open_steps", MaxChainOpenSteps, UnitCount, "Steps in all open runs that one run has caused."},
		{"run_chain_runs", MaxChainRuns, UnitCount, "Runs that one run causes, directly or indirectly."},
		{"agent_history", MaxAgentHistory, UnitCount, "Entries of the history of an agent; older ones are dropped."},
		{"twin", MaxTwin, UnitSize, "The desired state of an agent, and the reported one."},
		{"twin_error", MaxTwinError, UnitSize, "What an agent says when it can't be as it is desired."},
	}
}
