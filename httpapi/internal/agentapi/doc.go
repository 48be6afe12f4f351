// Package agentapi serves agents and their twins.
//
// Main files:
//
//   - agents.go: list, get and the WebSocket endpoint
//   - actions.go: labels, cordon, drain, restart and shutdown
//   - groups.go: fleet summaries
//   - selector.go: selects agents
//   - twins.go: desired and reported state
package agentapi
