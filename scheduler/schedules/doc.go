// Package schedules decides what becomes of the planned times of schedules: a job, or
// missed, skipped, queued, paused. It is one of the leader's services.
//
// What a schedule plans is a function of its row (package cron); what has become of it
// is in the row's cursor: every planned time up to it has been decided. Two loops
// (loop.go) take the schedules that have come due, by the wall clock, decide by their
// rows as they are applied here (decide.go), and propose the decisions. Apply refuses
// one that is not behind the cursor or was made for another definition, so it does no
// harm that a leader before, or this one, has proposed it already and does not know what
// became of it: the row is looked at again.
//
//	          due ──▶ decide ──▶ Tick{planned, action, next} ──▶ log
//	           ▲                                                  │
//	plans ─────┘◀── the row, once the decision is applied ────────┘
//
// A loop builds at most a few megabytes of jobs and runs before it proposes them and waits, so the
// memory and disk limits apply between proposals. Due schedules take turns (plan.go). Those that were
// rejected for lack of disk space wait in a queue of their own and do not hold up smaller ones.
//
// A row says when its next tick is, so a term begins without making any rule.
package schedules
