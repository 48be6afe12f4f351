// Package fsmtest is a state machine with a log of one node, for tests of what proposes
// commands: without Raft, and with fsm's real machine.
package fsmtest
