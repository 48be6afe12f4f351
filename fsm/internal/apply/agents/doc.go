// Package agents applies the commands for agents, and for the credentials of agents and clients.
//
//   - agent.go, admin.go, twin.go: agents and their desired and reported state
//   - identity.go, session.go, revoked_keys.go, watch_token.go: identities and tokens
//   - enrollment.go: join tokens and enrolled agents
package agents
