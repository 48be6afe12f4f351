// Package wallclock provides a wall clock that withstands errors of the system clock.
//
// A wrong time does damage that a correction cannot undo: ticks fire, tokens expire and retention
// deletes jobs. A node therefore ignores a step of its system clock until the step has lasted for
// [SettleTime] ([Steady]), and uses the time of the majority of nodes if its own differs ([Clock]).
// In both cases the monotonic clock keeps the time advancing.
//
// clock.go has both types. offset_chaos.go lets the chaos suite shift the system clock.
package wallclock
