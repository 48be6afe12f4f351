// Package localbackup connects the automatic backup schedule of package backup to a node's database
// and disk budget. The backups directory may be on a slow or hung file system, so this package stages
// backups on the data disk and limits every wait for that directory. All of it is in localbackup.go.
package localbackup
