// Package scheduler takes the leader's decisions about jobs: which waiting one goes to
// which agent, when an attempt is given up for lost, whether a failed job runs again and
// when, what has come due and what has expired. It is one of the leader's services.
//
// It runs on the leader only, for one term at a time. Lead loads what a term needs
// to know, follows the change feed, and proposes commands; nothing that it knows
// is durable, and nothing is true before the state machine has applied it. What
// lives here is soft: the sessions of the agents, their leases, what they hold, and
// windows on the waiting work. A new leader rebuilds it from the state machine and
// from what the agents say when they come Up.
//
//	agents ── Deliver ─▶ inbox ─┐                  ┌─▶ record loop ── Propose ─▶ log
//	                            ├─▶ term (a mutex) ┤                              │
//	feed  ◀── Subscribe ── events                  └─▶ dispatch loop ─ Propose ──▶│
//	  ▲                                                                           │
//	  └────────────────────────────── state machine ◀─────────────────────────────┘
//
// Waiting work is grouped by its demand, which is a queue and a type; a group has a
// bounded window in memory on the jobs that come first, and the rest of it stays in the
// database (window.go). Agents that serve the same queues and types form a class, which
// knows its agents with credit and its groups with work (match.go). Jobs may require more of an
// agent: those that are it form a pool, which is a class beside their own (pool.go); their
// selectors are evaluated outside the mutex unless they are trivial (selection.go). Whatever changes
// either of the two wakes the class, and the dispatch loop decides all that can be
// decided, in one proposal (dispatch.go). A submission for which an agent is free is
// dispatched by the very entry that records it (prepare.go).
//
// Groups with selectors or keys share a memory budget, and take turns when they exceed it (spill.go).
//
// Before a group's first job is dispatched the gates are asked (gate.go). They admit it,
// or answer with what it waits for; then the group rests until that is lifted. Which of the
// agents with credit gets the job is up to the placement (placement.go). What the gates
// answer is also what people are told who ask why a job waits (explain.go).
//
// How far an attempt has come between the leader and its agent is its phase (phase.go).
//
// # One holder
//
// An attempt belongs to one agent until the log says otherwise. Three things end it
// without a result, and each only when the agent, if it obeys the protocol, can no
// longer be executing it or has been told in the same ordered stream to drop it:
//
//   - its lease has run out (lease.go): the agent has cancelled its work before;
//   - the agent itself said what it has, had seen the dispatch by then, and did not
//     name the attempt;
//   - the same of a dispatch that was not acknowledged in time (attempt.go).
//
// What an agent could not know when it made a list is not missing from it. So whatever
// gives attempts or vouches for those before carries a number that only grows, over
// sessions and terms, and each list says how far the agent had seen them (lease.go).
//
// A lease is renewed, an agent welcomed and a result refused only after a majority has
// confirmed that this node leads, asked after the agent's message was read (confirm.go).
// The moment at which the message came is not known: it may have waited in a socket
// while this process was stopped.
//
// # At most once
//
// A job with MaxAttempts 1 is executed at most once. Whenever the dispatch of such
// an attempt was sent and the agent did not explicitly reject it, the handler may
// have begun: not having been acknowledged proves nothing, because the
// acknowledgement, or the agent's whole process, may have been lost after the
// handler began. So a lost attempt and a revoked one both end the job as failed
// with the kind "lost". It waits again only if the agent rejected the dispatch, or
// if this leader knows that it never reached the agent: because it was not sent, or
// because the agent's node says so when it ends the session or announces it again
// (lease.go). A dispatch that was lost on its way to a session that is open is sent
// again.
package scheduler
