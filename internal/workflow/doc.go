// Package workflow is what workflows mean, without doing anything: it reads a definition, says
// what is wrong with it, and decides for a run what comes next.
//
// A definition is data. It is read once and stored, and a run keeps the one with which it began,
// so no change of anything breaks a run that is under way. There is no replay and no history: a
// run is one row with its steps, and what a step does for many items has a small row for each.
//
// All that happens to a run is told to it: a job of it has ended, somebody cancels it, an event has
// come. Advance takes what the run was told and returns a Turn: how the run stands now, and what
// is begun, stopped and undone. Whoever calls it records the turn if the run is still as it
// was, and with it submits the jobs, all in one entry of the log; otherwise the turn is forgotten
// and Advance is called again. So each step is begun once, whoever leads.
//
// Nothing here has a clock, randomness, goroutines or I/O: the same run and the same world give
// the same turn.
package workflow
