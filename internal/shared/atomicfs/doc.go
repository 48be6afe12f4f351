// Package atomicfs creates files and directories so that they survive a power failure, and locks an
// agent's data directory for one process (atomicfs.go). [FileIdentityChecker] detects that a file
// in use was deleted or replaced (identity.go).
package atomicfs
