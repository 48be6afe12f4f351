// Package backend connects request handlers to the replicated state. Reads use the local state
// machine, on any node. Writes are proposed to the cluster.
//
// Main files:
//
//   - resources.go: finds, changes and updates the resource in the path
//   - propose.go: proposes commands
//   - replay.go: gives a resent request its original result
//   - read.go: catching up before a read; follow.go: ending waits and streams on a stale node
//   - jobs.go: finds, awaits and responds with a job; periods.go: its attempts on a timeline
//   - watch.go: wakes requests that wait for a job, batch or run
//   - audit.go: records requests in the audit log
//   - restore.go: invalidates stream positions after a restore
package backend
