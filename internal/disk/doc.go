// Package disk keeps a node from filling its own disk.
//
// A [Budget] keeps space available for work that the cluster has already accepted. The space that
// it needs is a fixed reserve plus the size of the database, because cancelling or finishing work
// can rewrite every row, and because a backup must always fit. As space runs out, the node first
// returns free database pages to the file system, and then gives things up in this order:
//
//	below needed + reserve     it makes no automatic backups
//	below needed + reserve/2   it deletes automatic backups, oldest first
//	below needed               [Low]: the cluster rejects new work
//	below needed/2             [Critical]: the cluster also stops dispatching jobs
//	below reserve/2            [Full]: the cluster rejects every command that is not on an allow-list
//
// Critical starts at three quarters of the reserve at the latest, so that it always precedes Full.
//
// The level is measured periodically. [Allowance] limits what may be written between two measurements.
//
// Requested backups, restores and Raft snapshots may use most of the fixed reserve: see [MinFreeBytes].
//
// Small results, single cancellations, deletion and retention work at every level, and each
// restriction ends automatically when space is available again.
//
// budget.go computes the level. copies.go checks the space for temporary copies of the database.
package disk
