package api

import "github.com/orrery-io/orrery/api/job"

// Reason is one statement in the explanation of a job, a batch, a run or a submission.
type Reason struct {
	// Kind classifies the reason, such as queue_paused or finished. Later versions may add kinds.
	Kind ReasonKind `json:"kind"`
	// Subject is the other resource that the reason is about, if any, such as the paused queue.
	Subject *job.Subject `json:"subject,omitempty"`
	job.Advice
}

// Reasonf returns a reason whose text is formatted by [job.Advisef].
func Reasonf(kind ReasonKind, format string, args ...any) Reason {
	return Reason{Kind: kind, Advice: job.Advisef(format, args...)}
}

// About returns a copy of r with the given subject, unless r already has one.
func (r Reason) About(subject job.Subject) Reason {
	if r.Subject == nil {
		r.Subject = &subject
	}
	return r
}

// Prefixed returns a copy of r whose text starts with a formatted prefix.
func (r Reason) Prefixed(format string, args ...any) Reason {
	r.Advice = job.Advisef(format, args...).Append(r.Advice)
	return r
}

// ReasonKind classifies a [Reason].
type ReasonKind string

// Kinds of reason that follow from the state of the work.
const (
	// ReasonFinished means that the job, batch or run has finished.
	ReasonFinished ReasonKind = "finished"
	// ReasonFailure means that an error ended the work, or would end it.
	ReasonFailure ReasonKind = "failure"
	// ReasonNotRetryable means that an automatic or plain retry is not possible, or would not help.
	ReasonNotRetryable ReasonKind = "not_retryable"
	// ReasonReady means that nothing blocks the work, and the leader is about to process it.
	ReasonReady ReasonKind = "ready"
	// ReasonInProgress means that an attempt or a step has started and has not finished.
	ReasonInProgress ReasonKind = "in_progress"
	// ReasonStopping means that the work is being stopped, or is cleaning up.
	ReasonStopping ReasonKind = "stopping"
	// ReasonSaga names the steps of a saga that were undone, stand or have an unknown outcome.
	ReasonSaga ReasonKind = "saga"
	// ReasonPaused means that the job or run itself is paused.
	ReasonPaused ReasonKind = "paused"
	// ReasonNotDue means that the job is delayed, debounced or collecting submissions.
	ReasonNotDue ReasonKind = "not_due"
	// ReasonDependency means that the job is waiting for a job that it depends on.
	ReasonDependency ReasonKind = "dependency"
	// ReasonStepWait means that a step is waiting for a time, a signal, an event or an approval.
	ReasonStepWait ReasonKind = "step_wait"
	// ReasonChildren means that the work is waiting for its own jobs, batches or runs.
	ReasonChildren ReasonKind = "children"
	// ReasonBatchOpen means that the batch has not been closed.
	ReasonBatchOpen ReasonKind = "batch_open"
	// ReasonQueued means that the run is waiting for a lock or its concurrency limit, or that the job or run
	// awaits its turn under its schedule's overlap policy.
	ReasonQueued ReasonKind = "queued"
	// ReasonOrdered means that an earlier job with the same ordering key has not finished.
	ReasonOrdered ReasonKind = "ordered"
	// ReasonJobsBehind means that later jobs with the same ordering key wait for this job.
	ReasonJobsBehind ReasonKind = "jobs_behind"
	// ReasonDeadline means that the run has a timeout.
	ReasonDeadline ReasonKind = "deadline"
	// ReasonDuplicate means that a submission matches an existing job.
	ReasonDuplicate ReasonKind = "duplicate"
	// ReasonRejected means that a submission would be rejected.
	ReasonRejected ReasonKind = "rejected"
	// ReasonUnknown means that the cause cannot be determined.
	ReasonUnknown ReasonKind = "unknown"
)

// Kinds of reason that the leader reports for a job that is ready or running.
const (
	// ReasonClusterPaused means that the cluster was restored in the paused state and has not been resumed.
	ReasonClusterPaused ReasonKind = "cluster_paused"
	// ReasonQueuePaused means that the job's queue is paused.
	ReasonQueuePaused ReasonKind = "queue_paused"
	// ReasonTypePaused means that the job's type is paused.
	ReasonTypePaused ReasonKind = "type_paused"
	// ReasonCircuitOpen means that the circuit breaker of the job's type has stopped dispatch.
	ReasonCircuitOpen ReasonKind = "circuit_open"
	// ReasonKeyPaused means that a limit that applies to the job is paused.
	ReasonKeyPaused ReasonKind = "key_paused"
	// ReasonRestoreDelay means that dispatching is suspended after a restore or recovery. The cluster is
	// waiting for the leases that it granted earlier to expire.
	ReasonRestoreDelay ReasonKind = "restored"
	// ReasonDiskFull means that the cluster has too little disk space to dispatch jobs or store
	// results.
	ReasonDiskFull ReasonKind = "disk_full"
	// ReasonHandlerStuck means that a handler is still running after its timeout or cancellation and the
	// grace period.
	ReasonHandlerStuck ReasonKind = "handler_stuck"
	// ReasonHung means that a job or run is taking much longer than usual.
	ReasonHung ReasonKind = "hung"
	// ReasonSlotsHung means that hung jobs hold most or all of the slots that the job could use.
	ReasonSlotsHung ReasonKind = "slots_hung"
	// ReasonHeld means that the last attempt of the job, or of a job that blocks it, may still be running
	// outside its agent.
	ReasonHeld ReasonKind = "held"
	// ReasonLeaseWait means that the attempt's agent is disconnected, and may still be running it.
	ReasonLeaseWait ReasonKind = "lease_wait"
	// ReasonLimitFull means that one of the job's concurrency limits has been reached. ReasonRateLimited means
	// that one of its rate limits has been reached.
	ReasonLimitFull   ReasonKind = "limit_full"
	ReasonRateLimited ReasonKind = "rate_full"
	// ReasonLockHeld means that a job with saved progress holds a concurrency limit of 1 between its attempts.
	ReasonLockHeld ReasonKind = "lock_held"
	// ReasonLockCycle means that jobs wait for each other's concurrency limits, until one of them is cancelled.
	ReasonLockCycle ReasonKind = "lock_cycle"
	// ReasonFairnessWait means that the job is waiting for its turn, because other tenants or groups of
	// jobs in its queue are served first.
	ReasonFairnessWait ReasonKind = "others_turn"
	// ReasonNoAgent means that no connected agent matches the job's type, queue and selector.
	ReasonNoAgent ReasonKind = "no_agent"
	// ReasonResourcesExceeded means that the job needs more of a resource than any matching agent has.
	ReasonResourcesExceeded ReasonKind = "resources_exceeded"
	// ReasonVersionGone means that no connected agent has the handler version that the job is pinned to.
	ReasonVersionGone ReasonKind = "version_gone"
	// ReasonInvalidSelector means that the job was stored with a selector that this version of Orrery
	// rejects. The condition is permanent.
	ReasonInvalidSelector ReasonKind = "invalid_selector"
	// Each of the remaining kinds describes one agent that matches the job, and explains why that
	// agent cannot receive the job now.
	ReasonAgentDraining  ReasonKind = "agent_draining"
	ReasonAgentCordoned  ReasonKind = "agent_cordoned"
	ReasonAgentThrottled ReasonKind = "agent_throttled"
	ReasonAgentNotReady  ReasonKind = "handler_not_ready"
	ReasonAgentRejected  ReasonKind = "agent_rejected"
	ReasonAgentBusy      ReasonKind = "agent_busy"
	ReasonResourcesBusy  ReasonKind = "resources_busy"
)
