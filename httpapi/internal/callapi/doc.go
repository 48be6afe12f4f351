// Package callapi serves calls and messages, which reach agents directly and are not stored.
//
// Main files:
//
//   - calls.go: the routes
//   - targets.go and placement.go: the choice of agents
//   - offline.go: fails, skips or waits for offline agents
//   - report.go: the final status of each agent
//   - execute.go: runs a call, with its timeouts and fallback agents
//   - respond.go: returns one reply, all replies or a stream
//   - input.go: streams the request body to the agent
//   - messages.go: one-way messages
//   - workflow_step.go: calls made by workflow runs
package callapi
