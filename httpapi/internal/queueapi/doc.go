// Package queueapi serves queues and job statistics.
//
// Main files:
//
//   - queues.go: list, pause, resume, retention and delete
//   - stats.go: counts and throughput by job type
package queueapi
