// Package disk keeps a node from filling its own disk.
//
// A [Budget] keeps space available for work that the cluster has already accepted. The needed space
// is a fixed reserve plus the size of the database. The size of the database is included for two
// reasons. Cancelling or finishing work can rewrite every row, and a backup must always fit.
//
// As space runs out, the node first returns free database pages to the file system. Restrictions
// then apply in this order:
//
//	below needed + reserve     the node skips automatic backups
//	below needed + reserve/2   the node deletes automatic backups, oldest first
//	below needed               [Low]: the cluster rejects new work
//	below reserve/2            [Full]: the cluster also stops dispatching jobs and storing large results
//
// The level is measured periodically. [WriteAllowance] limits how much may be written between two
// measurements. Other processes can take space at any time, so the leader also calls
// [Budget.RefreshWriteAllowance] during bursts of writes.
//
// Requested backups, restores and Raft snapshots may use most of the fixed reserve. See
// [MinFreeBytes].
//
// At every level, the cluster still accepts small results and cancellations, and deletion
// and retention keep working. Each restriction ends automatically when space is available again.
//
// budget.go measures the disk, and measurement.go has the thresholds.
// copies.go checks the space for temporary copies of the database.
package disk
