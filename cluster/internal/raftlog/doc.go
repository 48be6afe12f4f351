// Package raftlog adapts slog to the hclog interface that hashicorp/raft uses.
//
// Raft's info messages are logged at the debug level, because they describe every step of a normal
// election. Repeated messages, such as failed heartbeats, are rate limited.
package raftlog
