// Package snapshot implements Raft's FSM and snapshot store on top of the SQLite state machine.
//
// The local database is the snapshot. A Raft snapshot is only a marker: a row that records the log
// index up to which the database is durable, so that earlier entries can be deleted. The database
// is copied only when another node needs it, and writes continue during the copy.
//
// # Invariants
//
//   - The marker is written in the same SQLite transaction as the flush that it describes.
//   - A sink distinguishes a local snapshot from a received one by its caller: Persist recognizes
//     this package's sink type. It never inspects the bytes. Raft closes a sink more than once, so
//     Close is idempotent. Restore reaches the received file through raft.ReadCloserWrapper.
//   - Barriers and no-op entries advance Raft's snapshot index but never reach the state machine.
//     Setting a marker therefore raises the applied index to at least the marker's index.
//   - Snapshot returns raft.ErrNothingNewToSnapshot unless something was applied after the marker.
//     Raft's own check underflows on an empty log.
//   - While a copy is being sent, and for a grace period afterward, the log is truncated only up to
//     the entry before the copy's marker. Raft reads the entry at the marker next.
//   - A local snapshot that overlaps an installation would move Raft's latest snapshot backward.
//     Snapshot therefore records an epoch, Restore advances it, and closing a local snapshot of an
//     earlier epoch fails. Restore waits only for local snapshots that were closed but not
//     released.
//   - After an installation, the marker is at least the announced index, and the applied index is
//     at least the marker and at least its previous value. A violation stops the node.
//
// Package fsm installs a received database as a new generation directory and switches to it by
// atomically replacing a CURRENT file. Renaming a database next to an old -wal file is not safe:
// SQLite can show the old content and still pass quick_check.
//
// # Files
//
//   - applier.go: applying entries and installing received databases.
//   - store.go: markers, copies and the log entries that copies need.
//   - backup_file.go: passing a backup to raft.Restore without copying it.
//   - disk_shortage.go: reporting that a snapshot does not fit on the disk.
package snapshot
