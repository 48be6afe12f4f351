// Package health finds the problems that need an operator's attention. It runs on every node, with or
// without a leader, and writes nothing to the log.
//
// A check that cannot decide marks its kind as unchecked. A problem is therefore never reported as
// resolved merely because a node restarted or lost contact with the cluster.
//
// Main files:
//
//   - checker.go: runs the checks and caches their results
//   - findings.go: collects conditions, and limits their number
//   - symptoms.go, error_chain.go: which conditions are related
//   - wording.go: the text of reasons and of the actions in a fix
//   - summary.go, summary_text.go: merge the conditions that share a cause
//   - pages.go: the dashboard page of each condition
//   - cluster.go: quorum and the state of each member
//   - node.go: disk space, backups and certificates
//   - namespace.go: the list of checks for each namespace; offline agents
//   - failures.go: failing attempts and runs, dead letters and expired jobs
//   - subjects.go: the failing jobs of one schedule or workflow step
//   - incident_jobs.go: the links and filters that select the jobs of one incident
//   - circuits.go: job types whose circuit is open
//   - pending.go: pending jobs that are paused, have no agent or have waited too long
//   - fleet.go: finds the agents that can take a job
//   - pins.go: jobs that are pinned to a version that no agent has
//   - schedules.go: schedules that fail, miss ticks or overrun
//   - open_work.go: schedules whose jobs or runs are hung or cannot start
//   - durations.go, hangs.go: how long work usually takes, and which work takes much longer
//   - slots.go: hung jobs by type, and the slots that they hold
//   - approvals.go: runs that wait for an approval
package health
