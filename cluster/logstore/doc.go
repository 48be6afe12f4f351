// Package logstore stores the Raft log, the term and vote, and a few facts that must survive the
// loss of the database, such as the vote floor and the highest snapshot marker (keys.go).
//
// New entries go to a write-ahead journal, which needs one write and one sync (journal.go,
// journal_format.go). A background goroutine moves them to a bbolt file in batches.
//
// # Invariants
//
// [Store] (store.go) stops the node if a write fails or one of these rules would be broken:
//
//   - Entries are contiguous, and their terms never decrease.
//   - A prefix is deleted only up to the snapshot marker, and only as far as the database is synced
//     and no snapshot transfer needs the entries. Deletion runs in small batches.
//   - A suffix is deleted only if none of it was applied.
//   - A command that has a checksum matches it.
//
// IsMonotonic returns true, so Raft deletes the whole log after it installs a snapshot.
//
// # Hung disks
//
// A node whose disk hangs still sends heartbeats, so Raft never elects another leader. Every write
// therefore has a deadline (pause_aware_timer.go), after which the process must exit. A page fault
// in bbolt's memory map can freeze the entire Go runtime, so on Linux a kernel timer that sends
// SIGKILL backs up the deadline (watchdog.go).
//
// # Pitfalls of raft-boltdb and bbolt
//
//   - Never set NoSync. NoFreelistSync is safe and keeps commits small (file.go).
//   - Without a Timeout, opening a file that another process has locked blocks forever.
//   - The file never shrinks; freed pages are reused.
//   - bbolt panics in a goroutine of its own when it opens a corrupt file, so corruption.go scans
//     the file first.
//
// cache.go keeps the latest entries in memory. quarantine.go saves a copy of the log before a node
// discards it to resynchronize.
package logstore
