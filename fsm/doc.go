// Package fsm is the replicated state machine. It applies Raft log entries to rows in memory and
// writes those rows to SQLite in the background.
//
//	Apply ──▶ tables (dirty rows, cache) ──▶ flush ──▶ SQLite ◀── Query
//	  └─────▶ feed (ring of events) ──▶ subscriptions
//
// Rows are immutable. Apply stores a new version in a table, where reads by key see it immediately.
// A flush writes the latest version of each changed row, together with the applied index, in one
// transaction. The Raft log provides durability: after a crash, unflushed entries are applied again,
// and entries that SQLite already has are skipped.
//
// # Components
//
// Each resource has a component that owns its rules, such as batchApplier or scheduleApplier. Its
// struct lists the tables and the other components that it may use, and its commands method lists its
// handlers. All components share only an entryContext: the log index, the time, the actor and the
// events. They are connected once, when the state is loaded, so applying an entry allocates none of them.
//
// A handler returns a *job.Error to reject its command. Permission checks that depend on stored rows
// run in the handlers too, so that the state cannot change between a check and its effect. A row that
// cannot be read is not a rejection: it aborts the entry and stops the node (see apply_abort.go).
//
// # Determinism
//
// The code in apply*.go must be a pure function of the state and the log entry. It must not depend
// on clocks, randomness, goroutines or map iteration order. The leader makes every policy decision
// and puts it into the command, and Apply only checks preconditions and stores the result. IDs and
// sequence numbers are assigned by Apply, never by SQLite, and no stored value may depend on when a
// flush happens. A row must be identical after encoding and decoding, so an empty list must be nil.
//
// # Snapshots
//
// The local database is the Raft snapshot. These rules keep it consistent with the log:
//
//   - The [SnapshotMarker] is stored in SQLite, in the same transaction as the rows of a flush, and
//     is fsynced. The rows may be newer than the marker, but never older; Open and InstallSnapshot reject a
//     database whose applied index is below its marker.
//   - Barriers and no-op entries advance Raft's index without reaching Apply, so MarkSnapshot raises
//     the applied index to the marker's. For the same reason, nodes compare hashes only at a Verify
//     command.
//   - The Raft membership is stored in the database, so a node has it without replaying the log.
//   - Terms never decrease. Apply stops at an entry whose term is below the previous one's.
//   - InstallSnapshot rejects a snapshot that is behind this node's applied index.
//   - A backup has no position in any log. InstallSnapshot assigns it one when the cluster restores it
//     through Raft. Open rejects a backup that was copied into the data directory by hand, because
//     the node would diverge from the others.
//
// Package database describes how files are replaced safely.
//
// # Files
//
//   - machine.go, config.go: opening and closing; state.go, meta.go: the state and how it is loaded
//   - entries.go: Apply; apply.go: the steps that every command goes through
//   - apply_components.go: all components and their dependencies
//   - apply_*.go: the commands for one resource or feature, such as apply_submit.go and apply_run.go
//   - dry_run.go: dry runs of submissions
//   - entry_size.go, resident.go: the size checks that precede a proposal
//   - flush.go: writing to SQLite
//   - read.go: reads of single rows and resident tables; events.go: trimming the feed
//   - snapshot.go: creating and installing snapshots
//   - backup.go, restore_dry_run.go, counter_base.go: backups and restores
//   - verify.go, digest_history.go, term_history.go: comparing replicas
//
// # Subpackages
//
// Each subpackage imports only the subpackages listed after it.
//
//   - query: lists, searches and the scheduler's indexes
//   - feed: the event feed
//   - backupfile: the backup file format
//   - integrity: hashing and consistency checks
//   - internal/requestlog: deduplication of requests
//   - internal/tables: the tables in memory; internal/rowcache: their cache
//   - internal/expiry: the indexes that retention uses
//   - internal/segment: compressed storage of completed jobs
//   - database: SQLite connections, transactions and files
//   - command: the commands and the encoding of log entries
//   - record: stored rows and columns; schema: migrations
//
// Most tests are in this package, because they check the layers through a whole Machine.
package fsm
