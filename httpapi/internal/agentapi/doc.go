// Package agentapi serves agents and their twins.
//
// Main files:
//
//   - agents.go: list, get and the WebSocket endpoint
//   - hello.go: the IDs, labels, queues and job types that an agent may claim
//   - actions.go: labels, cordon, drain, restart and shutdown
//   - groups.go, overview.go: fleet summaries
//   - selector.go: selects agents
//   - twins.go: desired and reported state
package agentapi
