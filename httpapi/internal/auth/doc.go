// Package auth authenticates requests and checks the permissions defined in package access.
//
// Main files:
//
//   - auth.go: bearer tokens, and the origin and Host checks
//   - issued.go: tokens that the cluster issued, and their revocation
//   - usage.go: when each issued token was last used
//   - session.go, cookie.go: signing in and out, and the dashboard's session cookie
//   - local_sessions.go: sessions that work without a quorum
//   - sso.go: single sign-on for the dashboard and the CLI
package auth
