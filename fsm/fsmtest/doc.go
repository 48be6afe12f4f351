// Package fsmtest runs a real fsm.Machine without Raft, for tests of code that proposes commands.
// It consists of [Log], in log.go.
package fsmtest
