// Package rowcache is the write-back cache between the state machine and SQLite.
//
// A [Table] holds the rows of one SQLite table that have changed since the last flush (dirty
// rows) and a bounded number of rows that have not (clean rows). Rows are immutable: a writer
// replaces a row with a new version and never modifies it in place.
//
// table.go has the API, cache.go and shard.go implement it, and sorted.go adds listing in key order.
//
// # Concurrency
//
// One goroutine, the state machine's, writes. Any number of goroutines read. The flusher calls
// TakeDirty while the writer is stopped, stores the changes in SQLite, and then calls MarkFlushed.
//
// # Compile time
//
// The Go compiler compiles the methods of a generic type again in every package that can reach
// an instance of that type, even through an unexported field. The state machine has about
// twenty row types and is imported by most of the server, so methods on Table would dominate
// the build. Table therefore has function fields and no methods, and the implementation behind
// them is generic in the key type only. TestGenericCodeIsCompiledOnce in internal/layering
// enforces this.
package rowcache
