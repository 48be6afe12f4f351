// Package cost estimates the memory and disk space that commands use when they are applied. The
// leader uses the estimates to admit commands and to divide them into log entries. Get an
// [Estimator] from fsm.Machine.CostEstimator.
//
// Estimates depend on the contents of this node's cache and differ between nodes, so code that
// applies log entries must never use them.
//
//   - entry.go: the rows that a log entry loads
//   - expansion.go: the bytes that a small command writes
//   - quota.go: each namespace's share of the memory for resident rows
//   - resident.go: the rows that stay in memory
package cost
