// Package jobapi serves the routes for existing jobs. Package submitapi creates jobs, and package
// outputapi serves their logs and results.
//
// Main files:
//
//   - read.go: get and list
//   - filter.go: the job filter, which bulk operations also use
//   - actions.go: cancel, promote, release, pause and signal
//   - retry.go: retry, and the preview of a retry
//   - edit.go: patch and delete
//   - explain.go and explain_*.go: why a job is not running
//   - steps.go, tree.go, tree_nodes.go: durable steps and descendants
package jobapi
