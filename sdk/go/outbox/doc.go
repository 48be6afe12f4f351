// Package outbox enqueues jobs in your own PostgreSQL transaction.
//
// [Enqueue] inserts a row into an outbox table, and orrery-relay submits the job after the
// transaction commits. The package imports no database driver. See
// docs/guides/transactional-enqueue.md.
package outbox
