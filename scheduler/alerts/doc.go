// Package alerts is the leader service that turns health conditions and events into messages, and
// delivers the messages to channels.
//
// An alert's row holds its position in the event feed, its problems and at most one undelivered
// message. One command replaces all three, so every event is counted in exactly one message. A message
// is sent only after it has been committed, and is retried until it is delivered. See
// docs/decisions/0036-alerts.md.
//
//   - service.go: the loop, and saving the state
//   - tracker.go: the problems of one alert, and when they become a message
//   - conditions.go, events.go: the sources of problems
//   - settling.go, late_schedules.go, outages.go: problems that need no message of their own
//   - recovery.go, job_recovery.go: whether a condition that has left the health report has recovered
//   - incidents.go: merging the problems that share a cause; mute.go: muted alerts
//   - subjects.go: giving every schedule and workflow one line in a message
//   - delivery.go: sending and retrying; message.go: the text of a message
package alerts
