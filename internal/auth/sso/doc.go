// Package sso signs users in at an OpenID Connect provider, using the authorization code flow.
//
// A node stores nothing during a sign-in. The state, the nonce and the PKCE verifier are all derived
// from one random secret that the user's client holds, so any node can finish a sign-in that another
// node started.
//
//   - config.go: the settings and their validation
//   - provider.go: discovery and the code exchange
//   - claims.go: the user's name and groups
package sso
