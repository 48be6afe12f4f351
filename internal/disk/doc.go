// Package disk keeps a node from filling its own disk.
//
// A [Budget] reserves part of the data directory's file system for work that the cluster has
// already accepted. As free space falls, the node gives things up in this order:
//
//	below 2   × the reserve   it makes no automatic backups
//	below 1.5 × the reserve   it deletes automatic backups, oldest first
//	below 1   × the reserve   [Low]: the cluster rejects new work
//	below 0.5 × the reserve   [Critical]: the cluster also stops dispatching jobs
//
// Requested backups and restores are rejected if they would use any of the reserve. Raft snapshots
// may use part of it: see [CheckSnapshot].
//
// Results, cancellation, deletion and retention work at every level, and each restriction ends
// by itself when space is available again.
package disk
