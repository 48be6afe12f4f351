// Package fsmtest runs a real fsm.Machine without Raft, for tests of code that proposes commands.
// Most tests use [FakeRaftLog], in log.go. Harnesses that control leadership themselves use the lower-level
// helpers in sequencer.go.
package fsmtest
