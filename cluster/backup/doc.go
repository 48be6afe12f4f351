// Package backup takes automatic backups. For a backup on request, see cluster.Node.Backup.
//
// A [Service] runs on every node, needs no leader, and writes full copies to the data directory.
// service.go has the schedule and retention. space.go deletes backups when disk space is low.
//
// A [Shipper] runs on the leader, and maintains the continuous backup in the layout of package
// archive. ship_timeline.go claims the cluster's timeline. ship_log.go uploads log entries.
// ship_base.go uploads bases and deletes expired objects. inventory.go notices lost objects.
package backup
