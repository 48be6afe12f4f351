package scheduler

import (
	"context"
	"slices"

	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/internal/obs"
	"github.com/orrery-io/orrery/scheduler/internal/window"
	"github.com/orrery-io/orrery/scheduler/leader"
)

// requestRefill asks for more of a group's jobs from the database.
func (mt *matching) requestRefill(g *readyGroup) {
	if g.refilling || !g.served() || g.blockedBy != nil && !g.hasOverflow() {
		return
	}
	g.refilling = true
	mt.refills = append(mt.refills, g)
	kick(mt.refillKick)
}

// refillLoop fills the windows that run low, one after the other.
func (t *term) refillLoop(ctx context.Context) error {
	for {
		t.mu.Lock()
		groups := t.refills
		t.refills = nil
		t.mu.Unlock()
		if len(groups) == 0 {
			select {
			case <-ctx.Done():
				return nil
			case <-t.refillKick:
				continue
			}
		}
		// One flush is for all of them: there may be thousands, with a few jobs each.
		flushed := t.s.machine.Flush(ctx)
		for _, g := range groups {
			if err := t.fillWindow(ctx, g, flushed); err != nil {
				if ctx.Err() != nil {
					return nil //nolint:nilerr // the term is over
				}
				// Not a reason to end the term: other groups go on.
				t.log.ErrorContext(ctx, "window not refilled", obs.Queue(string(g.key.queue)), obs.JobType(g.key.typ), obs.Err(err))
				if !leader.Sleep(ctx, retryDelay) {
					return nil
				}
			}
		}
	}
}

// fillWindow reads the jobs that follow those in the window. Three things keep the
// window exact although the database may lag behind the log:
//
//   - the flush before the read makes everything visible that was applied before it;
//   - what becomes ready behind the window while the read is going on is kept in
//     group.late, and offered again when the window reaches further;
//   - what was dispatched or ended since is left out by ReadyJobs, which knows the
//     newest version of each row. That also has the jobs in the cache when their
//     dispatch is applied.
func (t *term) fillWindow(ctx context.Context, g *readyGroup, flushed error) error {
	t.mu.Lock()
	after, limit := g.window.Through, min(refillPageSize, max(1, g.window.Capacity()-g.window.Len()))
	t.mu.Unlock()

	var (
		entries []window.Job
		reached window.Job
		all     bool
	)
	err := flushed
	if err == nil {
		entries, reached, all, err = t.readPending(ctx, g.key, after, limit)
	}
	t.s.metrics.refills.Inc()

	t.mu.Lock()
	defer t.mu.Unlock()
	late := g.lateArrivals
	g.refilling, g.lateArrivals = false, nil
	if err != nil {
		// Another event, or the next agent, asks again.
		return err
	}
	if g.window.Through != after || g.window.Complete {
		// The window was cut meanwhile: what was read lies behind it.
		t.activateGroup(g)
		return nil
	}
	entries = slices.DeleteFunc(entries, func(e window.Job) bool { return t.attempts[e.ID] != nil })
	g.window.Fill(entries, reached, all)
	for _, e := range late {
		g.window.Add(e)
	}
	t.activateGroup(g)
	t.removeIfUnused(g)
	return nil
}

func (d groupKey) readyGroup() fsm.ReadyGroup {
	return fsm.ReadyGroup{Queue: d.queue, Type: d.typ, Claims: d.claims}
}

// readPending returns the waiting jobs of a group behind after, where the read has come
// to, and whether that was all.
func (t *term) readPending(ctx context.Context, k groupKey, after window.Job, limit int) (entries []window.Job, reached window.Job, all bool, err error) {
	pos := fsm.ReadyPos{Priority: int(after.Priority), ReadyAt: after.ReadyAt, ID: after.ID}
	rows, err := t.s.machine.ReadyJobs(ctx, k.readyGroup(), pos, limit)
	if err != nil {
		return nil, window.Job{}, false, err
	}
	entries = make([]window.Job, len(rows))
	for i, row := range rows {
		entries[i] = pendingJobOf(row)
		reached = entries[i]
	}
	return entries, reached, len(rows) < limit, nil
}

// refillPageSize is the most jobs that one refill reads, so that the first ones are dispatched soon.
const refillPageSize = 4 << 10

// pendingJobOf converts a stored job to its entry in a window.
func pendingJobOf(r fsm.ReadyJob) window.Job {
	return window.Job{ID: r.ID, ReadyAt: r.ReadyAt, Expires: r.Expires, Priority: int8(r.Priority), SizeKiB: uint32(r.Bytes >> 10)} //nolint:gosec // 0 to 9; megabytes
}
