// Package schema holds the SQL schema of the state database.
//
// A new database starts at version 1. A Migrate command in the Raft log raises the version, so
// every node changes its schema at the same log entry.
//
// Never change the statements of a migration that has been released. A node compares its stored
// schema with these files as text, and rejects the database if they differ. You may edit comments,
// because the comparison ignores them.
//
//   - migrations/: one SQL file for each version
//   - migrate.go: loading and running the migrations
package schema
