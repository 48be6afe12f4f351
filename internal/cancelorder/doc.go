// Package cancelorder orders the cancellation of many jobs, so that cancelling one does not start another.
//
// The end of a job can release its dependents, the next job with its ordering key, its parent and the next job
// of its schedule. It can also free a slot or a lock for any job. A [Plan] therefore cancels each job after the
// jobs that may be waiting for it. The dashboard's pages/cancel-order.js applies the same rules.
package cancelorder
