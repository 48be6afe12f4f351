// Package backupfile creates, checks and edits backup files.
//
// A backup is a copy of the SQLite database. The state machine creates it without involving Raft. A
// backup is not tied to a position in any Raft log: its applied index, term and snapshot marker are
// zero. It also has no stamp (the file ID and transaction count of a live database). A table named
// "backup" records where it came from. The file ends with a trailer that contains the database's
// CRC-32C. SQLite ignores the trailer.
//
// Nodes compress the backups that they store or send. Call [Decompress] before checking or editing
// such a file.
//
//   - compress.go: compression
//   - encrypt.go: encryption
//   - create.go: creating a backup, and the disk space it needs
//   - info.go: checking a backup
//   - restore.go: turning a backup into a snapshot
//   - edit.go: changing a backup before it is restored
//   - trailer.go: the trailer
package backupfile
