// Package batches cancels the jobs of batches that were cancelled. It is one of the leader's
// services.
//
// The rest of a batch needs nobody: its jobs are counted, its end is recorded and its
// callbacks are made where the jobs end, in the state machine. But a batch may have a
// million jobs, and one entry of the log must stay small; so to cancel it only closes it, and
// this service cancels its jobs and the batches in it, many at a time.
//
//	CancelBatch ──▶ log ──▶ cancelling ──▶ list what has not ended ──▶ Cancel, Cancel, … ──▶ log
//
// A job that is asked to stop twice is asked once, and one that has ended refuses it. So a new
// leader begins with every batch that is being cancelled from its first job on, and does no
// harm.
package batches
