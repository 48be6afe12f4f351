package agent

import (
	"errors"
	"slices"
	"time"

	"github.com/orrery-io/orrery/internal/shared/chanutil"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// A handler is stuck if it keeps running after its context has been cancelled. The agent cannot stop
// such a handler. It keeps listing the attempt in its heartbeats, so that the cluster does not retry
// the job. This file reports stuck handlers.

// ErrHandlerStuck is returned by [Agent.Run] if the agent has shut down while a job's handler is still
// running. Exit the process, because the cluster retries the job when the agent's lease expires.
var ErrHandlerStuck = errors.New("agent: a handler ignored its cancellation and is still running; exit the process to stop it")

// stuckState records which reports have been made about a stuck handler.
type stuckState struct {
	// leaseInvalidSince is when the agent noticed that the lease is no longer valid, or zero while the
	// lease is valid. Measuring from this time gives a handler a chance to stop after a process pause.
	leaseInvalidSince            time.Time
	delayLogged, overlapReported bool
}

// checkStuckHandler reports a running handler that should have stopped. A handler that outlives its revocation by
// the lease's safety margin only gets a warning. One that outlives its lease by half of that margin may overlap
// with another attempt, so it is reported to the cluster. The caller holds e.mu.
func (e *executor) checkStuckHandler(at *attempt, now time.Time) {
	stuck := &at.stuck
	if at.revoked.Load() && !stuck.delayLogged && now.Sub(at.revokedAt) >= e.lease.safetyMargin {
		stuck.delayLogged = true
		e.log.With(at.rawJob.traceAttr()).Warn("a handler is ignoring its cancelled context; it keeps its job and its slot until it returns or the agent is restarted",
			"job_id", int64(at.id()), "type", at.rawJob.Type)
	}

	wasReassigned := at.leaseLost && at.revoked.Load()
	switch {
	case e.lease.validAt(at.leaseDuration, now) && !wasReassigned:
		stuck.leaseInvalidSince = time.Time{} // the cluster still reserves the job for this agent
	case stuck.leaseInvalidSince.IsZero():
		stuck.leaseInvalidSince = now
	case now.Sub(stuck.leaseInvalidSince) >= e.lease.safetyMargin/2:
		e.reportPossibleOverlap(at)
	}
}

// watchAbandonedHandlers continues the lease checks after a shutdown, until all handlers have returned.
func (e *executor) watchAbandonedHandlers() {
	returned := e.whenNoHandlersRun()
	for {
		if chanutil.WaitTimeout(returned, e.runPeriodicChecks().nextTickIn) {
			return
		}
	}
}

// reportStillRunning calls reportPossibleOverlap for each attempt whose handler has not returned.
func (e *executor) reportStillRunning(attempts []*attempt) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, at := range attempts {
		if at.phase == phaseRunning {
			e.reportPossibleOverlap(at)
		}
	}
}

// reportPossibleOverlap logs an error and calls Hooks.Stuck, once per attempt. The caller holds e.mu.
func (e *executor) reportPossibleOverlap(at *attempt) {
	if at.stuck.overlapReported {
		return
	}

	at.stuck.overlapReported = true
	e.keptRunning.add(wire.AssignedAttempt{Job: at.id(), Fence: at.fence()})
	e.log.With(at.rawJob.traceAttr()).Error("a handler is still running after its lease was lost; its job may also start on another agent",
		"job_id", int64(at.id()), "type", at.rawJob.Type)
	if e.hooks.Stuck != nil {
		go e.hooks.Stuck(&at.rawJob)
	}
}

// keptRunningReports holds the attempts whose handlers have outlived their leases, until the cluster has the report.
type keptRunningReports struct {
	attempts []wire.AssignedAttempt
	// The heartbeat with the number sentSeq has listed the first sentCount attempts.
	sentSeq   uint64
	sentCount int
}

func (r *keptRunningReports) add(attempt wire.AssignedAttempt) {
	if len(r.attempts) < wire.MaxKeptRunning {
		r.attempts = append(r.attempts, attempt)
	}
}

// list returns the attempts for the heartbeat with the given number.
func (r *keptRunningReports) list(seq uint64) []wire.AssignedAttempt {
	r.sentSeq = seq
	r.sentCount = len(r.attempts)
	return slices.Clone(r.attempts)
}

func (r *keptRunningReports) acknowledge(seq uint64) {
	if seq == r.sentSeq {
		r.attempts = slices.Delete(r.attempts, 0, r.sentCount)
		r.sentCount = 0
	}
}
