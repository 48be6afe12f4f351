// Package fsm is the state machine: it applies the entries of the log to rows in
// memory, writes them behind to SQLite, and answers every question about them.
//
// The way of an entry:
//
//	Apply ──▶ overlay table ──▶ flusher ──▶ SQLite ◀── read-only pool ◀── lists
//	  │        (dirty rows,       (newest version of each dirty row,
//	  │         cache)             applied index: one transaction)
//	  └────▶ ring of events ──▶ subscriptions
//
// A row is an immutable struct. Apply makes a new version and puts it into an
// overlay table; whoever reads by key sees it at once. The flusher writes the
// newest version of each row that changed, so a job that lives shorter than a
// flush costs one row. Durability is the log's: what was not flushed when the
// process dies comes again from the log, and entries up to the applied index that
// SQLite holds are skipped.
//
// Completed jobs, which are the bulk and never change, are packed into segments, many in
// one row (segment.go, docs/decisions/0016-segments.md); whoever reads jobs of any state
// reads both.
//
// While jobs end soon after they were submitted, those that a flush finds open are stored
// without a row, and get one with the next flush if they are still there (young.go).
//
// Every kind of rows is a line of one table (kinds.go), by which rows are loaded, written,
// released, hashed and counted against the memory. A new kind is the type of its row, a
// file in schema, a field of the state and that line.
//
// The files apply*.go are a function of (state, entry): no clock, no randomness,
// no goroutine, no map order that reaches a row. Everything with a policy was
// decided by the leader and is in the command; apply checks preconditions and
// stores. A row must be the same when it is read back: an empty list in it is nil.
//
// The local database is also the snapshot: a marker says which log index it stands
// for, and CopyTo makes a consistent copy when another node needs one. A copy that
// was received becomes the next generation, a folder of its own (generation.go), and
// a database is refused beside SQLite's write-ahead log of another one (stamp.go).
package fsm
