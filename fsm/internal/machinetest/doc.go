// Package machinetest is the harness for the state machine's own tests. [Harness] applies log entries
// to an fsm.Machine, and checks that the stored rows are immutable and survive encoding.
//
// To test code that proposes commands, use package fsmtest instead.
package machinetest
