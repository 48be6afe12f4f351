package agent

// Hooks holds callbacks for agent events, for use in health checks and metrics. Any field may be
// nil.
//
// Except for Stuck, the hooks run one at a time, in the order of their events, on a separate goroutine.
// A slow hook delays later hooks, but never heartbeats or jobs. A panic in one of these hooks is logged.
// If the queued calls retain more than 64 MiB, the agent drops the oldest and logs a warning. Before
// [Agent.Run] returns, it waits up to one second for the queued calls.
type Hooks struct {
	// Connected is called each time the node at addr accepts the agent, including after a
	// reconnect.
	Connected func(addr string)
	// Disconnected is called with the reason when an established connection is closed.
	Disconnected func(addr string, why error)
	// Recorded is called when the cluster acknowledges the result of an attempt. If accepted is
	// false, the result arrived too late and was discarded.
	Recorded func(j *RawJob, accepted bool)
	// Dropped is called instead of Recorded when the cluster no longer expects an attempt's result.
	// There are two possible reasons:
	//   - The cluster has stored the result, but the acknowledgement was lost or delayed.
	//   - The cluster has given up on the attempt.
	Dropped func(j *RawJob)
	// Stuck is called, in its own goroutine, if a cancelled handler is still running although the
	// agent's lease is about to expire. The cluster can then start the job on another agent.
	// This also applies after Run has returned [ErrHandlerStuck].
	//
	// Go cannot kill a goroutine. If your handlers might ignore their context and must never overlap
	// with a retry, call os.Exit here. Without this hook, the agent only logs an error.
	Stuck func(j *RawJob)
}
