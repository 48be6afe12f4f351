// Package batches is the leader service that cancels the jobs of canceled batches.
//
// The state machine counts a batch's jobs, finishes it and submits its callbacks. But a batch can
// have a million jobs and a log entry must stay small, so canceling a batch only closes it. This
// service then cancels its open jobs and nested batches, one page at a time.
//
// Cancellation is idempotent, so a new leader restarts each canceled batch from its first job.
// service.go contains the whole package.
package batches
