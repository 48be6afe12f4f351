// Package segment stores completed jobs compactly.
//
// Completed jobs are most of the data, rarely change and are rarely read. A segment is one SQLite row
// with many of them, compressed in blocks and without index entries. IDs are divided into ranges of
// 1,024, and a segment holds jobs of one range, so one seek finds a job. See
// docs/decisions/0016-segments.md.
//
// Which jobs are in which segment depends on when a node has flushed, so it differs between nodes.
// Code that reads jobs of any state must read both rows and segments, in one transaction.
//
//   - builder.go, decode.go: the format
//   - store.go: writing, deleting, compacting and reading by ID; cache.go: recently read blocks
//   - scan.go: reading in ID order; terms.go: skipping segments in a search
//   - check.go: checking segments
package segment
