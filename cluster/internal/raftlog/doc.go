// Package raftlog lets hashicorp/raft, which logs through hclog, write to slog.
//
// What raft calls info is debug here: it tells each step of an ordinary election. What it
// repeats, several times in a second while another node is away, is logged once in a while,
// with the number of those that were left out.
package raftlog
