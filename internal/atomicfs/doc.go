// Package atomicfs creates files and directories so that they survive a power failure, and locks
// an agent's data directory for one process.
package atomicfs
