// Package auth authenticates requests and checks the permissions defined in package access.
//
// Main files:
//
//   - auth.go: bearer tokens, and the origin and Host checks
//   - issued.go: tokens that the cluster issued, and their revocation
//   - session.go: the dashboard's token cookie
package auth
