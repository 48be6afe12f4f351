// Package clusterapi serves cluster administration.
//
// Main files:
//
//   - cluster.go: status, membership, leadership transfer, drain, verification and snapshots
//   - backup.go: backup download and restore
//   - resume.go: ending the pause after a restore, and listing the overdue work
package clusterapi
