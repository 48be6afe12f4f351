// Package due says which ticks of a schedule have come due, and which of them fire by its
// catch-up policy. It is a function of the schedule's row and a moment, shared by the two who
// decide ticks: the leader (package ticks), and the agent of a local schedule (package local).
package due
