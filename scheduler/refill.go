package scheduler

import (
	"context"
	"log/slog"
	"sync"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/orrery-io/orrery/fsm/query"
	"github.com/orrery-io/orrery/internal/shared/chanutil"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
	"github.com/orrery-io/orrery/scheduler/internal/window"
)

// groupLoader reads pending jobs from the database into readyGroups. It refills windows (this
// file), and it evicts and reloads groups (spill.go).
//
// Its methods lock the mutex themselves, and never hold the mutex while reading the database. There
// are two exceptions:
//   - The caller of evictGroups must already hold the mutex.
//   - loadGroups needs no lock, because it runs before the term's goroutines start.
type groupLoader struct {
	mu            *sync.Mutex
	store         pendingJobStore
	clock         termClock
	log           *slog.Logger
	refillCounter prometheus.Counter
	readyGroups   *readyGroups
	budget        *groupMemoryBudget // belongs to readyGroups
	placement     *placement
	attempts      *attemptTable
}

// requestRefill queues a group for groupLoader.refillLoop. A blocked group is skipped until it has
// missed a chance. From then on, its first job is needed to decide on a reservation.
func (rg *readyGroups) requestRefill(g *readyGroup) {
	needsJobs := g.blockedBy == nil || g.missedChances > 0 || g.needsWhenFullPolicy()
	if g.refilling || !g.hasAgents() || !needsJobs {
		return
	}
	g.refilling = true
	if line := rg.limiters.resources; g.needsResources() {
		line.loadingGroups = append(line.loadingGroups, g)
	}
	rg.refillQueue = append(rg.refillQueue, g)
	chanutil.Notify(rg.refillWakeup)
}

// refillLoop refills the windows that run low, one at a time.
func (gl *groupLoader) refillLoop(ctx context.Context) {
	for chanutil.Wait(ctx, gl.readyGroups.refillWakeup) {
		gl.mu.Lock()
		groups := gl.readyGroups.refillQueue
		gl.readyGroups.refillQueue = nil
		gl.mu.Unlock()
		if len(groups) == 0 {
			continue
		}

		// Flush once for all groups. There may be thousands of groups with only a few jobs each, so
		// one flush per group would be too slow.
		flushErr := gl.store.Flush(ctx)
		for _, g := range groups {
			if err := gl.fillWindow(ctx, g, flushErr); err != nil {
				if ctx.Err() != nil {
					return
				}
				// Do not end the term, because other groups can still be dispatched.
				gl.log.ErrorContext(ctx, "cannot load pending jobs from the database",
					obs.Queue(string(g.key.queue)), obs.JobType(g.key.jobType), obs.Err(err))
				if !ctxutil.Sleep(ctx, transientErrorRetryDelay) {
					return
				}
			}
		}
	}
}

// fillWindow reads a group's pending jobs, starting where the group's window ends, and adds them to
// the window. flushErr is the error that the preceding flush returned.
//
// The database lags behind the log, but three things keep the window accurate:
//
//   - The flush before the read writes all applied entries to the database.
//   - If a job becomes ready during the read and belongs beyond the end of the window, it is saved
//     in arrivedDuringRefill. It is added afterward if it falls within the refilled window.
//   - ReadyJobs checks the newest version of each row. It therefore omits jobs that were dispatched
//     or finished after the flush.
//
// ReadyJobs also caches the rows, because the state machine needs them to apply the dispatches.
func (gl *groupLoader) fillWindow(ctx context.Context, g *readyGroup, flushErr error) error {
	gl.mu.Lock()
	after := g.jobWindow.CoveredThrough
	limit := min(refillPageSize, max(1, g.jobWindow.Capacity()-g.jobWindow.Len()))
	gl.mu.Unlock()

	var rows []query.ReadyJob
	err := flushErr
	if err == nil {
		rows, err = gl.readPendingJobs(ctx, g.key, after, limit)
	}
	gl.refillCounter.Inc()

	gl.mu.Lock()
	defer gl.mu.Unlock()
	late := g.arrivedDuringRefill
	g.refilling = false
	g.arrivedDuringRefill = nil
	if err != nil {
		// There is no need to retry here. Another refill is requested when the next event for the
		// group arrives or the next agent connects.
		return err
	}

	if g.jobWindow.CoveredThrough != after || g.jobWindow.HoldsAllJobs {
		// Discard the jobs that were just read. The window changed during the query, so these jobs
		// no longer continue from the end of the window.
		gl.readyGroups.offerGroupToClasses(g)
		return nil
	}

	entries, reached := make([]window.Job, 0, len(rows)), after
	for _, row := range rows {
		reached = windowJobOf(row)
		if gl.attempts.byJobID[row.ID] == nil {
			entries = append(entries, reached)
		}
	}
	reachedEnd := len(rows) < limit
	g.jobWindow.Fill(entries, reached, reachedEnd)
	for _, j := range late {
		g.jobWindow.Add(j)
	}

	gl.readyGroups.offerGroupToClasses(g)
	gl.readyGroups.removeIfUnused(g)
	return nil
}

// readPendingJobs reads a group's pending jobs that sort after the given position, up to the given
// limit.
func (gl *groupLoader) readPendingJobs(ctx context.Context, k groupKey, after window.Job, limit int) ([]query.ReadyJob, error) {
	group := query.ReadyGroup{Queue: k.queue, Type: k.jobType, ConstraintKey: k.constraintKey}
	return gl.store.ReadyJobs(ctx, group, query.ReadyCursor{
		Priority: int(after.Priority),
		ReadyAt:  after.ReadyAt,
		ID:       after.ID,
	}, limit)
}

// refillPageSize is the maximum number of jobs in one refill. It is small so that dispatching can
// start quickly.
const refillPageSize = 4 << 10

// windowJobOf converts a stored job to its entry in a window.
func windowJobOf(r query.ReadyJob) window.Job {
	return window.Job{
		ID:            r.ID,
		ReadyAt:       r.ReadyAt,
		StartDeadline: r.StartDeadline,
		NeedsFreeSlot: r.NeedsFreeSlot,
		AtMostOnce:    r.AtMostOnce,
		Priority:      int8(r.Priority),
		SizeKiB:       uint32(r.MemoryBytes >> 10),
	}
}
