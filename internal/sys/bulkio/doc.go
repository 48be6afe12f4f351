// Package bulkio writes and deletes large files without stalling other users of the disk.
//
// A sync of the Raft log waits for the I/O that is queued ahead of it, and for the file system's
// journal. Syncing or freeing gigabytes in one call therefore delays every request by seconds. This
// package does the same work in small pieces.
package bulkio
