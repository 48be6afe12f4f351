// Package runs has runs of workflows go on. It is one of the leader's services.
//
// A run is a row, and whatever happens to it is put into its inbox: a job that does a step of it
// has ended, somebody cancels it, its time has come. This service looks at such runs, asks package
// workflow what comes next, and proposes the answer as one turn with the jobs that it begins:
//
//	job ends ──▶ inbox ──▶ run.told ──▶ workflow.Advance ──▶ AdvanceRun (turn + jobs) ──▶ log
//
// A turn is refused when the run has had another one since it was decided. So a leader that does not know
// what became of its proposal, or two of them, do no harm, and a new leader begins with the runs
// that have something in their inbox. One that only waits takes no memory: its row says when it has
// to be looked at.
//
// Calls of agents, requests to other addresses, and waiting for events are done by the service itself
// (acts.go, watch.go). It also gives up jobs whose agents stay away (targets.go).
package runs
