// Package stepstest implements the job type conformance.steps with the Go SDK, for the conformance
// cases and for random trees of child jobs. See docs/reference/agent-conformance.md.
package stepstest
