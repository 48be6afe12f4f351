// Package logstore stores the Raft log, the term and the vote. It also stores a few values that
// must survive the loss of the database, such as the vote floor and the highest snapshot marker
// (keys.go).
//
// New entries go to a write-ahead journal, which needs one write and one sync (journal.go,
// journal_format.go). A background goroutine moves them to a bbolt file in batches.
// A leader replicates entries while it writes them (background.go).
// Compaction moves the entries that a lagging reader needs to plain files (retained.go, segment.go).
//
// # Invariants
//
// [Store] (store.go) stops the node if a write fails or one of these rules would be broken:
//
//   - Entries are contiguous, and their terms never decrease.
//   - A prefix is deleted only up to the snapshot marker. The deleted entries must be durable in
//     the database, and no snapshot transfer may need them. They are deleted in small batches.
//   - A suffix is deleted only if none of its entries were applied.
//   - If a command has a checksum, its data matches the checksum.
//
// IsMonotonic returns true, so Raft deletes the whole log after it installs a snapshot.
//
// # Hung disks
//
// A leader whose disk hangs still sends heartbeats, so Raft never elects another leader. Every
// write therefore has a deadline (pause_aware_timer.go), after which the process exits if other
// nodes can take over. disk_speed.go detects a disk that is merely slow. The
// deadline alone is not enough, because a page fault in bbolt's memory map can freeze the entire Go
// runtime. On Linux, a kernel timer sends SIGKILL in that case (watchdog.go).
//
// # Pitfalls of raft-boltdb and bbolt
//
//   - Never set NoSync. NoFreelistSync is safe and keeps commits small (file.go).
//   - Without a Timeout, opening a file that another process has locked blocks forever.
//   - The file never shrinks. Freed pages are reused.
//   - Every page that bbolt has read counts as resident memory until it is released (mmap_linux.go).
//   - bbolt panics in a goroutine of its own when it opens a corrupt file, so corruption.go scans
//     the file first.
//
// cache.go keeps the latest entries in memory. quarantine.go saves a copy of the log before a node
// discards the log to resynchronize. read_only.go opens a log for inspection.
package logstore
