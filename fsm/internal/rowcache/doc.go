// Package rowcache is the write-back cache between the state machine and SQLite.
//
// A [Table] caches the rows of one SQLite table. It holds all rows that have changed since the last
// flush (dirty rows), and a bounded number of unchanged rows (clean rows). Rows are immutable: a
// writer replaces a row with a new version and never modifies it in place.
//
// table.go has the API, cache.go and shard.go implement it, and sorted.go adds listing in key
// order.
//
// # Concurrency
//
// Only the state machine's goroutine writes. Any number of goroutines may read. The flusher calls
// TakeDirty while the writer is stopped, stores the changes in SQLite, and then calls MarkFlushed.
//
// # Compile time
//
// To keep builds fast, Table has function fields instead of methods. The implementation behind
// those fields is generic only in the key type. TestGenericCodeIsCompiledOnce in internal/testing/layering
// enforces this design.
//
// The Go compiler compiles the methods of a generic type again in every package that can reach an
// instance of that type, even through an unexported field. The state machine has about twenty row
// types, and most of the server imports it. Methods on Table would therefore dominate the build
// time.
//
// Those packages would also compile a wrapper for each method that a row's struct gets from an embedded
// field. A pointer as the type argument avoids that, so Table is an alias for TableOf.
package rowcache
