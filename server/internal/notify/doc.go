// Package notify sends a node's outbound notifications, and restricts the addresses that they may
// reach.
//
//   - notify.go sends the HTTP request of a workflow's "notify" step.
//   - channel.go sends a message to a channel, in one of the formats of formats.go, pagerduty.go and email.go.
//   - heartbeat.go requests the URL of an external dead man's switch.
package notify
