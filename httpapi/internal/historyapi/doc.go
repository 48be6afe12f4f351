// Package historyapi serves the history of a namespace's jobs.
//
// Main files:
//
//   - history.go: the route, its parameters and its response
package historyapi
