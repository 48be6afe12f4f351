// Package machinetest has a small state machine in memory, for tests of what stands between
// Raft and the real one.
package machinetest
