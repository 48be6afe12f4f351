// Package budget limits the work that user-supplied expressions, schemas, patterns and workflow
// definitions may cause.
//
// Work is counted in steps, not in time, so the same input has the same outcome on every node. One
// step represents roughly 100 ns of CPU time and at most about 50 bytes of memory. Callers spend
// steps before they do the work. User-facing text calls steps "work units".
//
// budget.go counts steps. semaphore.go limits how many memory-intensive operations run
// concurrently.
package budget
