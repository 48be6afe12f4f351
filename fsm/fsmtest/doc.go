// Package fsmtest runs a real fsm.Machine without Raft, for tests of code that proposes commands.
// Most tests use [Log], in log.go. Harnesses that control leadership themselves use its parts, in
// sequencer.go.
package fsmtest
