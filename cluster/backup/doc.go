// Package backup has a node back itself up on schedule: one file a day by default, of
// which the newest few are kept.
//
// It needs no leader and no other node. Each node writes what it has, so that a node alone,
// too, has something to go back to. A file's name says when it was made. A backup that
// everything acknowledged is in, made on request, is cluster.Node.Backup.
package backup
