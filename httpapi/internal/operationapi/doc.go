// Package operationapi serves the routes that change many jobs.
//
// Main files:
//
//   - operations.go: bulk operations, which the leader runs in the background
//   - retry_preview.go: counts the jobs that a bulk retry would skip
//   - dead_letters.go: lists the dead-letter queue
//   - dead_letter_actions.go: retries and purges dead letters
package operationapi
