// Package operations carries out what is to be done to many jobs: it is one of the leader's
// services.
//
// An operation is a row. It says what to do, to which jobs (a filter, and the newest job that
// there was at the start), and up to which job all were looked at. The service looks at the
// next ones and proposes a step, command.StepOperation: the jobs that fit, with the revisions
// that they had, and the new position. Apply changes the jobs and moves the position, or
// refuses all of it when the operation has another revision than the leader believed. So a
// step that is proposed twice happens once, and another leader goes on exactly where the one
// before was. A job that somebody else has changed between the look and the step is not
// touched, but noted in the row, and looked at again with the next step.
//
//	row ──▶ flush, select the next jobs ──▶ step ──▶ step ──▶ … ──▶ select again
//
// Nobody else must wait for it. Steps are small, and between two of them the service rests
// for several times as long as the one before took, so that it has a part of the log and of
// the database that others hardly notice. Operations take turns, a step each.
package operations
