package scheduler

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/chanutil"
	"github.com/orrery-io/orrery/internal/sliceutil"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
)

// whenFullEnforcer cancels jobs according to the when_full setting of the limit that blocks them.
type whenFullEnforcer struct {
	attempts *attemptTable
	log      *slog.Logger
}

// queueWhenFullCheck asks whenFullLoop to apply the when_full policy of a group that is blocked by
// a limit. It does nothing if the group has no such policy, because its jobs then simply wait.
func (li *limiters) queueWhenFullCheck(g *readyGroup) {
	if g.constraints.hasWhenFullPolicy {
		li.whenFullGroups = append(li.whenFullGroups, g)
		chanutil.Notify(li.whenFullWakeup)
	}
}

// needsWhenFullPolicy reports whether the group is blocked by a limit and has a when_full policy.
// The scheduler normally stops loading a blocked group's jobs from the database. It keeps loading
// them for such a group, because the policy can act only on jobs that are in memory.
func (g *readyGroup) needsWhenFullPolicy() bool {
	return g.blockedBy != nil && g.blockedBy.limiter != nil && g.constraints.hasWhenFullPolicy
}

// whenFullLoop applies when_full policies. Depending on the policy, it cancels a job because its
// limit is full or because a newer job displaces it.
func (t *leaderTerm) whenFullLoop(ctx context.Context) {
	for chanutil.Wait(ctx, t.limiters.whenFullWakeup) {
		t.withLockThenRunEffects(ctx, func(fx *deferredEffects) {
			groups := t.limiters.whenFullGroups
			t.limiters.whenFullGroups = nil
			for _, g := range groups {
				if g.needsWhenFullPolicy() {
					t.whenFullEnforcer.apply(g, g.blockedBy.limiter, fx)
					if g.jobWindow.NeedsRefill() {
						t.readyGroups.requestRefill(g)
					}
				}
			}
		})
	}
}

// apply enforces the when_full policy of the limiter l, which is blocking the group g. The policy
// affects only the pending jobs that are loaded in memory (g.jobWindow).
func (wf *whenFullEnforcer) apply(g *readyGroup, l limiter, fx *deferredEffects) {
	waiting := g.jobWindow.IDs()
	if len(waiting) == 0 {
		return
	}

	switch l := l.(type) {
	case *rateLimiter:
		if l.claimOf(g.constraints).whenFull == job.DropWhenFull {
			wf.cancelWaitingJobs(g, waiting, "rate limit "+nameWithoutNamespace(l.key)+" was reached", fx)
		}
	case *semaphore:
		wf.applyToClaim(g, l.claimOf(g.constraints), waiting, fx)
	case *keyLock:
		wf.applyToClaim(g, wf.attempts.limiters.semaphores[l.key].claimOf(g.constraints), waiting, fx)
	}
}

func (wf *whenFullEnforcer) applyToClaim(g *readyGroup, claim *semaphoreClaim, waiting []job.ID, fx *deferredEffects) {
	switch claim.whenFull {
	case job.DropWhenFull:
		wf.cancelWaitingJobs(g, waiting, "concurrency limit "+nameWithoutNamespace(claim.key)+" was full", fx)
	case job.KeepNewest:
		wf.keepNewest(g, claim, waiting, fx)
	case job.CancelOldest:
		wf.cancelOldest(g, claim, waiting, fx)
	case job.QueueWhenFull:
	}
}

func nameWithoutNamespace(key model.Key) string {
	_, name := key.Split()
	return name
}

// cancelWaitingJobs cancels pending jobs. It removes the jobs from the window immediately, so that
// they cannot be dispatched while the cancellation is being committed.
func (wf *whenFullEnforcer) cancelWaitingJobs(g *readyGroup, ids []job.ID, reason string, fx *deferredEffects) {
	for _, id := range ids {
		g.jobWindow.Remove(id)
		wf.proposeCancel(g, id, reason, fx)
	}
}

func (wf *whenFullEnforcer) proposeCancel(g *readyGroup, id job.ID, reason string, fx *deferredEffects) {
	namespace, _ := g.key.queue.Split()
	fx.proposals = append(fx.proposals, pendingProposal{
		item: command.Item{Namespace: namespace, Command: &command.Cancel{Job: id, Reason: reason}},
		onResult: func(_ command.Result, err error, _ *deferredEffects) {
			if err != nil {
				wf.log.Warn("cannot cancel a job as required by the when_full policy", obs.JobID(id), obs.Err(err))
			}
		},
	})
}

// limitContender is a job that holds units of a concurrency limit, or waits for them.
type limitContender struct {
	jobID             job.ID
	units             int
	displacementScope string
	queueAndType      string
	// displaced points to the flag that keeps a holder from being cancelled twice. It is nil for a waiting job.
	displaced *bool
}

// competingHolders returns the running jobs that g's policy compares with its waiting jobs:
//   - If g's scope names a queue and type, other jobs never compete. Otherwise, only its identity counts.
//   - A running job in the same displacement scope always competes.
//   - If g has a scope, jobs outside it never compete, so g's jobs wait for them instead.
//   - If g has no scope, a job that has one competes only if it is older than all of g's waiting jobs.
func (wf *whenFullEnforcer) competingHolders(g *readyGroup, c *semaphoreClaim) []limitContender {
	identity, only, _ := strings.Cut(g.constraints.displacementScope, " ")
	oldestWaiting := slices.Min(g.jobWindow.IDs())
	holders := append(wf.attempts.semaphoreHolders(c), wf.idleLockHolders(g, c)...)
	return slices.DeleteFunc(holders, func(h limitContender) bool {
		if only != "" && only != h.queueAndType {
			return true
		}
		holderIdentity, _, _ := strings.Cut(h.displacementScope, " ")
		return identity != holderIdentity && (identity != "" || h.jobID > oldestWaiting)
	})
}

// idleLockHolders returns the jobs that hold c's lock between their attempts, except for the ancestors of g's jobs.
func (wf *whenFullEnforcer) idleLockHolders(g *readyGroup, c *semaphoreClaim) (holders []limitContender) {
	lock := wf.attempts.limiters.locks[c.key]
	if lock == nil || !c.isLock() {
		return nil
	}

	for _, h := range lock.holders {
		if !h.isStopping && wf.attempts.byJobID[h.jobID] == nil && !slices.Contains(g.constraints.lockHolders, h.jobID) {
			holders = append(holders, limitContender{
				jobID:             h.jobID,
				units:             1,
				displacementScope: h.displacementScope,
				queueAndType:      h.queueAndType,
				displaced:         &h.isStopping,
			})
		}
	}
	return holders
}

// keepNewest cancels all waiting jobs except the newest. If an even newer job is already running,
// keepNewest cancels the newest waiting job too.
func (wf *whenFullEnforcer) keepNewest(g *readyGroup, claim *semaphoreClaim, waiting []job.ID, fx *deferredEffects) {
	newest := waiting[len(waiting)-1]
	for _, h := range wf.competingHolders(g, claim) {
		newest = max(newest, h.jobID)
	}

	older := sliceutil.Remove(waiting, newest)
	reason := fmt.Sprintf("superseded by job %d, because concurrency limit %s keeps only the newest waiting job",
		newest, nameWithoutNamespace(claim.key))
	wf.cancelWaitingJobs(g, older, reason, fx)
}

// cancelOldest gives the limit's units to the newest jobs, whether they are running or waiting, and
// cancels the older jobs.
//
// A job's age is determined by its submission. A retry or snooze does not make a job
// newer, so a requeued job never displaces a job that was submitted later.
func (wf *whenFullEnforcer) cancelOldest(g *readyGroup, claim *semaphoreClaim, waiting []job.ID, fx *deferredEffects) {
	contenders := wf.competingHolders(g, claim)
	for _, id := range waiting {
		contenders = append(contenders, limitContender{jobID: id, units: claim.unitsPerJob})
	}
	slices.SortFunc(contenders, func(a, b limitContender) int { return cmp.Compare(b.jobID, a.jobID) })

	reason := "displaced by a newer job under concurrency limit " + nameWithoutNamespace(claim.key)
	limit := claim.effectiveLimit()
	free, newerJobWaits := limit, false
	// Hand out the units from the newest job to the oldest. A running job that does not fit is cancelled only
	// if a newer job that is still waiting has been given units.
	for _, contender := range contenders {
		units := min(contender.units, limit)
		switch {
		case units <= free:
			free -= units
			newerJobWaits = newerJobWaits || contender.displaced == nil
		case contender.displaced == nil:
			wf.cancelWaitingJobs(g, []job.ID{contender.jobID}, reason, fx)
		default:
			free = 0 // this running job does not fit in the limit, so leave no units for older jobs
			if newerJobWaits {
				*contender.displaced = true
				wf.proposeCancel(g, contender.jobID, reason, fx)
			}
		}
	}
}

// recheckWhenFullWaiters applies the CancelOldest or KeepNewest policy again to the jobs that are
// waiting for c's semaphore.
//
// Both policies compare the waiting jobs with the running attempts. A job is neither waiting nor
// running while its dispatch is being committed. A check during that time misses the job, so the
// check must be repeated.
func (li *limiters) recheckWhenFullWaiters(c *semaphoreClaim) {
	if c.whenFull != job.CancelOldest && c.whenFull != job.KeepNewest {
		return
	}
	for _, lane := range c.blockedGroups.lanes {
		for _, l := range lane.groupLinks {
			li.queueWhenFullCheck(l.group)
		}
	}
}
