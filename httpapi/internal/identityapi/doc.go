// Package identityapi serves the routes that manage identities and their tokens.
//
//   - join_tokens.go, enrollment.go: join tokens and the agents that enroll with them
//   - identities.go: identities and their roles
//   - tokens.go: creating, listing and revoking tokens
//   - self.go: the client's own identity and permissions
package identityapi
