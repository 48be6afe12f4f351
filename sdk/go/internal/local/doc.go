// Package local is an agent's half of local schedules: it keeps them on disk, decides their ticks
// by the machine's clock, has the jobs executed, and reports them when there is a connection. It
// works the same with and without one. The leader never decides a tick of such a schedule, so
// there is no moment at which one takes over from the other.
//
//	due ──▶ waiting ──▶ running ──▶ ended ──▶ reported ──▶ acknowledged: its file is removed
//	           ▲           │
//	           └───────────┘ failed, snoozed, or lost with the process
//
// A tick is a file, written before anything follows from it: when the tick is decided, before
// each attempt, and after it. A process that finds an attempt without an end knows that the
// handler may have run, and counts the attempt as lost. The cursor is the newest tick on disk; it
// goes into the schedule's own file before the last tick's is removed.
//
// Ticks are reported in their order. The cluster has a cursor as well, and passes over what it
// has recorded, so a report may be repeated.
//
// When the folder is full, or can't be written, no tick is decided. To the schedule that is as if
// the machine were switched off: afterwards its catch-up policy says what fires and what is missed.
//
// One goroutine, that of Run, owns all state and all files.
package local
