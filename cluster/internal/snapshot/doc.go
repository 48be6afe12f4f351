// Package snapshot stands between Raft and the state machine: it hands over what is
// committed, and makes the database what Raft takes for snapshots.
//
// The local database is the snapshot. What Raft calls a snapshot is a marker here, a row in
// that database which says up to which entry it is complete on disk, so that the log before
// it may go. Only when another node needs a snapshot is the database copied, while work goes
// on, and streamed. See Store for the rules that keep markers, copies and the log in step.
package snapshot
