// Package localbackup connects the backup package, which schedules automatic backups, to a node's
// database and disk budget.
//
// The backups directory may be on a slow or hung file system, so this package takes two
// precautions. It writes each backup to the data disk first, if there is room. It also uses
// timeouts when it waits for the backups directory, both at shutdown and when deleting backups to
// free disk space.
//
// All the code is in localbackup.go.
package localbackup
