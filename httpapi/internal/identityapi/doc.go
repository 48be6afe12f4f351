// Package identityapi serves the routes that manage identities and their tokens.
//
//   - identities.go: identities and their roles
//   - tokens.go: creating, listing and revoking tokens
//   - self.go: the client's own identity and permissions
package identityapi
