// Package database manages the SQLite files of the state machine: connections, transactions, schema
// checks, copies, and replacing one database with another. Apart from the meta table and a few
// invariants, it is independent of the tables' contents.
//
// # Replacing a database
//
// Never rename a database file over another one. SQLite would combine the new file with the old
// write-ahead log and show the old contents, and its integrity check would still pass. Instead,
// each database has its own directory, called a [Generation]. To switch generations, the file
// CURRENT is atomically replaced and fsynced. In addition, every transaction advances a stamp (a
// file ID and a transaction count) in the meta table. [Open] uses the stamp to detect a write-ahead
// log that belongs to another file.
//
// # Using modernc.org/sqlite
//
//   - Put pragmas into the DSN. A PRAGMA statement affects only one connection of a pool. The
//     exceptions are the pragmas that the single writer changes on its own connection.
//   - There is one write connection. Readers use separate read-only pools, and lookups by key
//     have their own pool so that a long search cannot delay applying log entries.
//   - Never bind a time.Time. Its text includes the monotonic clock, so replicas would differ.
//     Store integer milliseconds from the log entry.
//   - Close every sql.Rows, or its read transaction prevents WAL checkpoints. [QueryRows] does that.
//   - Never open and close a database file while this process has it open in SQLite. Closing any
//     descriptor drops all of the process's POSIX locks on the file. Use os.Stat, or read the file
//     before Open.
//
// # Files
//
//   - db.go: opening; read_only.go: opening without changing files; schema_check.go: schema checks
//   - read.go: queries and lookups; documents.go: reading and editing whole rows; write.go: transactions
//   - generation.go, stamp.go, quarantine.go: the data directory
//   - copy.go: consistent copies; file.go: working on files that are not in use
//   - space.go: WAL checkpoints and releasing disk space
//   - errors.go: converting SQLite errors to actionable messages
package database
