// Package backupfile creates, checks and edits backup files.
//
// A backup is a copy of the SQLite database, made by the state machine rather than by Raft, with
// everything removed that ties it to a log: its applied index, term and snapshot marker are zero, and
// it has no stamp. The table backup describes its origin. A trailer with the SHA-256 of the file
// follows the database; SQLite ignores it.
//
//   - create.go: creating a backup, and the disk space it needs
//   - info.go: checking a backup
//   - restore.go: turning a backup into a snapshot
//   - edit.go: changing a backup before it is restored
//   - trailer.go: the trailer
package backupfile
