// Package backup takes scheduled backups of a node's database: by default one a day, of which the
// latest three are kept. Each node backs up its own state, without a leader. For a linearizable
// backup on request, see cluster.Node.Backup.
//
// service.go has the schedule and retention. space.go deletes backups when disk space is low.
package backup
