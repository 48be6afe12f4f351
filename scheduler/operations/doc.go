// Package operations is the leader service that executes bulk operations on jobs.
//
// An operation's row holds its action, its filter, the newest job at its start, and a cursor. The
// service selects the next matching jobs and proposes a command.StepOperation with their revisions
// and the new cursor. Apply rejects a step if the operation's revision has changed, so a duplicate
// has no effect and a new leader resumes at the same position. A job that changed between selection
// and apply is noted in the row and selected again for the next step.
//
// Steps are small, operations alternate, and each step is followed by a pause several times as
// long, so that other work is barely affected.
//
// service.go schedules the operations and prunes old ones; worker.go executes one operation.
package operations
