// Package operations is the leader service that executes bulk operations on jobs.
//
// An operation's row holds its action, its filter and a cursor. The row also holds the ID of the
// newest job at the time the operation started. An operation proceeds in steps. In each step, the
// service selects the next matching jobs. It then proposes a command.AdvanceOperation that contains
// the revisions of those jobs and the new cursor.
//
// The state machine rejects a step if the operation's revision has changed. A duplicate step
// therefore has no effect, and a new leader can safely resume from the stored cursor.
//
// A job may change between its selection and the time the step is applied. The state machine then
// skips the job and lists it in the operation's row, and the service checks the job again in the
// next step.
//
// The service limits its effect on other work in three ways. It keeps steps small. It interleaves
// concurrent operations. After each step, it pauses for several times the step's duration.
//
// service.go schedules the operations and prunes old ones. worker.go executes one operation.
package operations
