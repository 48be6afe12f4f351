// Package snapshot implements Raft's FSM and snapshot store on top of the SQLite state machine.
//
// The local database is the snapshot. Taking a Raft snapshot only writes a marker. The marker is a
// row that records the log index up to which the database is durable. Earlier log entries can then
// be deleted. The database is copied only when another node needs it, and writes continue during
// the copy.
//
// # Invariants
//
//   - The marker is written in the same SQLite transaction as the flush that it describes.
//   - Raft uses the same kind of sink for local and received snapshots. A sink is local if Persist
//     was called with it. The bytes written to a sink are never inspected.
//   - Raft closes a sink more than once, so Close is idempotent.
//   - Raft wraps the received file before passing it to Restore. Restore unwraps the file through
//     raft.ReadCloserWrapper.
//   - Barriers and no-op entries advance Raft's snapshot index but never reach the state machine.
//     Setting a marker therefore raises the applied index to at least the marker's index.
//   - If nothing was applied after the marker, Snapshot returns raft.ErrNothingNewToSnapshot.
//     Raft's own check is not enough, because it underflows on an empty log.
//   - After Raft sends a copy of the database, it reads the log entry at that copy's marker. That
//     entry and all later entries are therefore kept during the transfer, and for a grace period
//     afterward.
//   - A local snapshot must not overlap an installation, because it would move Raft's latest
//     snapshot backward. To detect an overlap, Snapshot records the current epoch, and Restore
//     advances the epoch. Closing a local snapshot of an earlier epoch fails. Restore waits only
//     for local snapshots that were closed but not yet released.
//   - After an installation, the marker's index is at least the index that the sender announced.
//     The applied index is at least the marker's index, and has not decreased. A violation stops
//     the node.
//
// The fsm package installs a received database in a new generation directory. It then switches to
// that directory by atomically replacing a file named CURRENT. Renaming the new database over the
// old database would not be safe, because the old -wal file could remain. SQLite could then show
// the old content and still pass quick_check.
//
// # Files
//
//   - applier.go: applying entries and installing received databases.
//   - store.go: markers, and the sinks for local and received snapshots.
//   - copy.go: copies for other nodes, and the log entries that they need.
//   - backup_file.go: passing a backup to raft.Restore without copying it.
//   - disk_shortage.go: reporting that a snapshot does not fit on the disk.
package snapshot
