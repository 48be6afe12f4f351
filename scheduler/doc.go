// Package scheduler assigns pending jobs to agents and tracks their attempts. It also decides when
// an attempt is lost, whether a failed job is retried, and when delayed jobs become ready or
// expire. The leader's other services are in its subpackages.
//
// The scheduler runs only on the leader, for one term at a time. [Scheduler.Lead] loads the state,
// follows the change feed and proposes commands. All of its state is soft: a new leader rebuilds it
// from the state machine and from the sessions that the nodes announce.
//
//	agents ── Deliver ─▶ inbox ─┐                   ┌─▶ proposeLoop ── Propose ─▶ log
//	                            ├─▶ term (one mutex)┤                              │
//	feed ──── Subscribe ────────┘                   └─▶ dispatchLoop ─ Propose ──▶ │
//	  ▲                                                                            │
//	  └─────────────────────────────── state machine ◀─────────────────────────────┘
//
// # Components
//
// A leaderTerm (term.go) wires these components together. Each owns its state and declares what it
// depends on; none refers to the term. They share the term's mutex.
//
//   - dispatchMatcher (match.go) pairs ready jobs with agents, using the next six components.
//   - readyGroups (ready_groups.go, group.go, agent_class.go) groups pending jobs by queue, type
//     and constraints, and links the groups to the classes of agents that serve them. Each group
//     keeps only its first jobs in memory (internal/window).
//   - dispatchGates (gate*.go) block groups during pauses, after a restore and on a full disk.
//   - limiters (limiters.go, limits.go) enforce concurrency and rate limits, and count the jobs of
//     tenants for the fair queue (fair_queue.go).
//   - placement (placement.go, pool.go, selection.go, spread.go, sticky.go) applies selectors and
//     placement strategies.
//   - creditTracker (credit.go, circuit_breaker.go) limits how many jobs each agent receives.
//   - rejectBackoffs (reject.go) keeps a job away from agents that failed to take it.
//   - groupLoader (refill.go, spill.go) reads pending jobs from the database, and evicts groups
//     that exceed the memory budget.
//   - agentRegistry, leaseManager, attemptTable and messageSequencer (agent_registry.go, lease.go,
//     attempt_table.go, sequence.go) track agents and their attempts.
//   - reportProposer (report_buffer.go, logs.go) limits the logs and other reports that wait to be
//     committed.
//   - outcomePolicy (retry.go) and whenFullEnforcer (when_full.go) decide on retries and on
//     cancellations for full limits.
//   - dueJobProcessor (due.go) makes delayed jobs ready and expires jobs.
//   - waitExplainer (explain.go, dry_run.go) reports why a job waits.
//
// The term itself handles feed events (feed.go), timers (timers.go) and agent messages (inbox.go,
// session.go, heartbeat.go, attempt.go, result.go, cancel.go), and proposes dispatches
// (dispatch.go). If an agent is free, a job is dispatched by the entry that submits it
// (prepare.go). Handlers collect messages and proposals under the mutex, and execute them after
// releasing it (effects.go).
//
// # One agent at a time
//
// An attempt belongs to one agent until the log ends it. Without a result, the leader ends it only
// when an agent that follows the protocol can no longer be executing it, or has been told in the
// same ordered stream to drop it:
//
//   - The lease has expired, so the agent has already stopped its work (lease.go).
//   - The agent has seen the dispatch, and lists its attempts without this one (heartbeat.go).
//   - The same holds for a dispatch that was not acknowledged in time (attempt.go).
//
// Sequence numbers show which dispatches an agent had seen when it made a list (sequence.go).
//
// The leader renews a lease, welcomes an agent or rejects a result only after a majority has
// confirmed its leadership (confirm.go). It asks after reading the agent's message, because the
// message may have waited in a socket while this process was paused.
//
// # At most once
//
// A job with MaxAttempts 1 is executed at most once. After its dispatch was sent, the handler may
// have started even without an acknowledgement, because the acknowledgement or the agent's process
// may have been lost. A lost or revoked attempt therefore fails the job with the kind "lost". The
// job becomes pending again only if the agent rejected the dispatch, or if the leader knows that
// it never arrived: it was not sent, or the agent's node reports that. A dispatch that was lost on
// its way to an open session is sent again.
package scheduler
