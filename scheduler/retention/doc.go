// Package retention is the leader service that deletes expired data: finished jobs, batches and
// runs, agents that have long been offline, unused sticky keys and the oldest events in the feed.
// It works in small steps with pauses between them.
//
//   - retention.go has the loops that sweep jobs and trim the feed.
//   - rules.go determines how long a job is kept.
//   - block_cache.go and pages.go cache expiry times, so that sweeps can skip unexpired rows.
//   - batches.go and runs.go determine when batches and runs expire.
//   - orphans.go deletes the descendants of deleted runs.
//   - uptime.go advances the history while the cluster is idle.
package retention
