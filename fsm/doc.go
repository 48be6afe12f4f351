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
// # Snapshots
//
// The local database is the Raft snapshot. These rules keep it consistent with the log:
//
//   - The [SnapshotMarker] is stored in SQLite, in the same transaction as the rows of a flush, and
//     is fsynced. The rows may be newer than the marker, but never older; Open and InstallSnapshot reject a
//     database whose applied index is below its marker.
//   - Barriers and no-op entries advance Raft's index without reaching Apply, so MarkSnapshot raises
//     the applied index to the marker's. For the same reason, nodes compare hashes only at a
//     VerifyState command.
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
//   - entries.go: Apply, which passes each entry to internal/apply
//   - rules.go, errors.go: the rules and errors that callers share with apply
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
//   - internal/apply: what each command checks and stores
//   - query: lists, searches and the scheduler's indexes
//   - feed: the event feed
//   - backupfile: the backup file format
//   - integrity: hashing and consistency checks
//   - internal/requestlog: deduplication of requests
//   - internal/tables: the tables in memory; internal/rowcache: their cache
//   - internal/expiry: the indexes that retention uses
//   - internal/segment: compressed storage of completed jobs
//   - internal/tally: what jobs require of the other tables, for checking a database
//   - database: SQLite connections, transactions and files
//   - command: the commands and the encoding of log entries
//   - record: stored rows and columns; schema: migrations
//
// Most tests check the layers through a whole Machine, with the harness in internal/machinetest.
// Storage tests are here. Tests of commands and queries are in internal/apply/featuretest.
package fsm
