package scheduler

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/internal/sliceutil"
	"github.com/orrery-io/orrery/scheduler/internal/timerq"
)

// unknownOutcomeWarning is the warning of a job whose last attempt may have continued outside its agent.
const unknownOutcomeWarning = "the outcome of the last attempt is unknown, so its work may have finished anyway"

// heldJob is a running job whose work may continue outside any agent. It uses its concurrency limits,
// but no slot. See model.Job.HeldOutcome.
type heldJob struct {
	id    job.ID
	fence job.Fence
	until job.Time
	group groupKey
	// constraints may be nil.
	constraints *dispatchConstraints
	timer       timerq.Timer
}

// holdAsReported marks an outcome that the agent reported as unknown, and adds a hold if the work may continue.
func holdAsReported(fin *command.FinishAttempt, unknown *wire.UnknownOutcome, now job.Time) {
	fin.Warning = unknownOutcomeWarning
	if unknown.MayRunMillis > 0 {
		fin.HeldUntil = now.Add(min(job.Duration(unknown.MayRunMillis), job.MaxDuration))
	}
}

// remoteTimeoutsOf returns the remote timeout of each of an agent's handlers, or nil if none is remote. Other
// handlers have a zero entry, because they take precedence over a wider pattern.
func remoteTimeoutsOf(handlers []job.Capability) map[string]job.Duration {
	if !slices.ContainsFunc(handlers, func(c job.Capability) bool { return c.RemoteTimeoutMillis > 0 }) {
		return nil
	}
	timeouts := make(map[string]job.Duration, len(handlers))
	for _, c := range handlers {
		timeouts[c.Type] = min(max(0, job.Duration(c.RemoteTimeoutMillis)), job.MaxDuration)
	}
	return timeouts
}

// mayRunRemotely reports whether the attempt may have started work that outlives its agent.
func (att *attempt) mayRunRemotely() bool {
	return att.remoteTimeout > 0 && att.phase.mayHaveReachedAgent()
}

// holdIfRemote adds a hold to an outcome that the agent did not report, until the latest deadline that the
// attempt's remote work can have.
func (t *leaderTerm) holdIfRemote(att *attempt, fin *command.FinishAttempt) {
	if !att.mayRunRemotely() {
		return
	}
	fin.Warning = unknownOutcomeWarning

	remaining := cmp.Or(att.attemptTimeout, att.remoteTimeout) // the work may have started just now
	if att.timeoutAt != 0 {
		remaining = min(remaining, att.timeoutAt-t.clock.now())
	}
	// An attempt that timed out needs no hold, because its deadline has passed. The outcome is the only
	// sign of that, since dropOverdueAttempt has cleared timeoutAt.
	if remaining > 0 && fin.Outcome != job.OutcomeTimedOut {
		fin.HeldUntil = t.scheduler.machine.Now().Add(job.DurationOf(remaining))
	}
}

// addHeldJob replaces a job's attempt, if it has one, with a heldJob.
func (t *leaderTerm) addHeldJob(row *model.Job) {
	held := &heldJob{id: row.ID, fence: row.Fence, until: row.HeldUntil, group: groupKeyOf(row)}
	held.constraints = t.limiters.retainConstraints(held.group)

	// Acquire the units before the attempt releases its own, so that the limit never appears to be free.
	if held.constraints != nil {
		t.limiters.acquireUnits(held.constraints)
	}
	t.removeAttemptOfJob(row.ID)

	t.attempts.heldJobs[row.ID] = held
	held.timer.Owner = held
	left := max(0, held.until.Sub(t.scheduler.machine.Now()).Duration())
	t.timers.Set(&held.timer, t.clock.now()+left)
}

// removeHeldJob frees the limits of a job, if it is held.
func (tb *attemptTable) removeHeldJob(id job.ID) {
	held := tb.heldJobs[id]
	if held == nil {
		return
	}
	delete(tb.heldJobs, id)
	tb.timers.Stop(&held.timer)
	if held.constraints != nil {
		tb.limiters.releaseForAttempt(held.constraints, true, nil) // a held job has no slot and no zone
	}
}

// proposeRelease ends a hold that has expired. The event feed then removes the held job.
func (t *leaderTerm) proposeRelease(held *heldJob, fx *deferredEffects) {
	// ReleaseJob is also a user command, so it finds only the jobs in the namespace of its item. That rules
	// out queueProposal, which uses the default namespace.
	namespace, _ := held.group.queue.Split()
	fx.proposals = append(fx.proposals, pendingProposal{
		item: command.Item{Namespace: namespace, Command: &command.ReleaseJob{Job: held.id, Fence: held.fence}},
		onResult: func(_ command.Result, err error, _ *deferredEffects) {
			if err != nil && t.attempts.heldJobs[held.id] == held {
				t.timers.Set(&held.timer, t.clock.now()+time.Second)
			}
		},
	})
}

// explainHeldJobs describes the first few held jobs that use units of s.
func (ex *waitExplainer) explainHeldJobs(s *semaphore) (reasons []WaitReason) {
	const maxListed = 3
	var holders []*heldJob
	for _, h := range ex.attempts.heldJobs {
		if h.constraints.claims(s) {
			holders = append(holders, h)
		}
	}

	slices.SortFunc(holders, func(a, b *heldJob) int { return cmp.Compare(a.id, b.id) })
	for _, h := range sliceutil.First(holders, maxListed) {
		text := fmt.Sprintf("job %d holds the limit until %s, because its last attempt may still be running", h.id, h.until)
		reasons = append(reasons, WaitReason{Kind: api.ReasonHeld, Job: h.id, Until: h.until, Text: text})
	}
	return reasons
}
