// Package rolloutapi starts a rollout in one request. It generates a workflow with an agents step
// and starts a run of that workflow. A rollout has no other state, so package runapi serves
// everything that follows.
//
// Main files:
//
//   - rollouts.go: the routes, and the checks against the cluster's state
//   - request.go: decodes a request and applies its defaults
//   - definition.go: generates the workflow
package rolloutapi
