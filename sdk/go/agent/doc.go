// Package agent turns a Go program into an agent (worker) that executes jobs for an Orrery cluster.
//
//	a, err := agent.New(agent.Config{Addrs: []string{"http://127.0.0.1:7700"}, Slots: 16})
//	if err != nil {
//		return err
//	}
//	agent.Handle(a, SendEmail, func(ctx context.Context, j *agent.Job[Email]) (Receipt, error) {
//		j.Logf("sending to %s", j.Args.To)
//		return send(ctx, j.Args)
//	})
//	return a.Run(ctx) // runs until ctx is done, then shuts down gracefully
//
// SendEmail is a [task.Definition], which also enqueues the jobs.
// To test handlers without a cluster, use package agenttest.
//
// # Delivery guarantees
//
// A job runs at least once, and its outcome is recorded exactly once. Because a job can run more
// than once, handlers should be idempotent. Each attempt has a higher fencing token than the
// attempts before it, and the cluster rejects reports from older attempts. A handler can use the
// token, [RawJob.Fence], to protect its writes to other systems.
//
// The agent holds a lease on its jobs and renews the lease with heartbeats. If the connection
// drops, handlers keep running. Their results stay in memory until the cluster acknowledges them.
// Set [Config.Outbox] to store the results on disk as well. Once unacknowledged results occupy 64
// MiB, the agent starts no more jobs and returns its queued jobs to the cluster.
//
// If the agent cannot renew its lease, it cancels its handlers with the cause [ErrLeaseLost]. It
// does so shortly before the lease expires. The handlers are therefore cancelled before another
// agent can receive the same jobs.
//
// # Results, errors and retries
//
// A handler that returns a nil error completes the job, even if its context has been cancelled,
// unless that has interrupted a durable step. An
// error fails the attempt, and the job is retried according to its retry policy. A panic fails the
// attempt and records the stack trace. To change how an error is handled:
//
//   - Wrap it with [Permanent] to fail the job without further retries.
//   - Wrap it with [RetryAfter] to choose the retry delay.
//   - Wrap it with [MayStillRun] if the work may continue elsewhere.
//   - Return an [*Error] to set the error's kind.
//   - Return [Snooze] to postpone the job without counting a failure.
//
// When a handler returns an error, the recorded outcome depends on the [context.Cause] of its
// context:
//
//	Cause                      Outcome
//	nil                        failed, or snoozed
//	ErrTimeout                 timed_out
//	ErrCancelled               cancelled
//	ErrLeaseLost, ErrDropped   none; the cluster decides what happens to the job
//	ErrStopped                 none; the cluster counts the attempt as lost
//
// An [Error] of kind "upload_failed" is recorded as a failure even after ErrStopped.
//
// After ErrTimeout, ErrCancelled or ErrStopped, a handler may clean up for as long as its lease
// lasts (see [RawJob.Lease]). After ErrLeaseLost or ErrDropped, the handler must stop immediately.
//
// # Long-running jobs
//
// [RawJob.Checkpoint] saves progress, so that a retry can resume where the previous attempt stopped.
// [Step] retries a function and records its final outcome. [Sleep], [WaitFor] and [Race] suspend a job
// without occupying a slot, and the handler is later replayed from the beginning with the recorded
// outcomes. [Invoke], [Map] and [Detach] run child jobs, which you define with package task. [Saga] undoes
// the steps of a job that fails or is cancelled. [AllowCleanup] lets a cancelled job run more steps, and
// [Job.ContinueAsNew] lets a job run forever.
//
// # Middleware
//
// [Agent.Use] wraps all handlers in middleware. [LogTo] logs each attempt, and you can build
// metrics and tracing on [Observe]. You do not need middleware to recover from panics.
//
// # Graceful shutdown
//
// When the context passed to [Agent.Run] is done, the agent drains. It stops accepting jobs, and
// jobs that have not started go back to the cluster. Running handlers have [Config.DrainTimeout] to
// finish. To cancel the handlers immediately, for example on a second Ctrl-C, call [Agent.Close].
package agent
