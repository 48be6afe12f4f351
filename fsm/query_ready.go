package fsm

import (
	"cmp"
	"context"

	"github.com/orrery-io/orrery/api/job"
)

// The questions of the scheduler about jobs that may run, see query_scheduler.go.
const (
	// (ready_at, id) > (?, ?) would walk all that became ready at the same moment.
	sqlReadySame = `SELECT id, doc FROM jobs INDEXED BY jobs_ready WHERE state = 2 AND place = ? AND claims IS ? AND priority = ?
		AND ready_at = ? AND id > ? ORDER BY id LIMIT ?`
	sqlReadyLater = `SELECT id, doc FROM jobs INDEXED BY jobs_ready WHERE state = 2 AND place = ? AND claims IS ? AND priority = ?
		AND ready_at > ? ORDER BY ready_at, id LIMIT ?`
	sqlReadyBelow = `SELECT id, doc FROM jobs INDEXED BY jobs_ready WHERE state = 2 AND place = ? AND claims IS ? AND priority < ?
		ORDER BY priority DESC, ready_at, id LIMIT ?`
	// Two seeks instead of (place, claims) > (?, ?), which walks all of the place.
	sqlNextClaims = `SELECT place, claims FROM jobs INDEXED BY jobs_ready WHERE state = 2 AND place = ? AND claims > ? ORDER BY claims LIMIT 1`
	sqlNextReady  = `SELECT place, claims FROM jobs INDEXED BY jobs_ready WHERE state = 2 AND place > ? AND place < ? ORDER BY place, claims LIMIT 1`
	sqlOldest     = `SELECT priority, ready_at FROM jobs INDEXED BY jobs_ready WHERE state = 2 AND place = ? AND claims IS ? AND priority < ? ORDER BY priority DESC, ready_at LIMIT 1`
)

// afterAll is behind all places.
const afterAll = "\x7f"

// ReadyPos is a place in the order of ready jobs: behind the job it names. The
// zero ReadyPos is before all.
type ReadyPos struct {
	Priority int
	ReadyAt  job.Time
	ID       job.ID
}

// PosOf is the place of a job in the order of ready jobs.
func PosOf(j *job.Job) ReadyPos { return ReadyPos{j.Priority, j.ReadyAt, j.ID} }

// ReadyGroup is a queue, a type, and claims, of which jobs are pending.
type ReadyGroup struct {
	Queue  job.Key
	Type   string
	Claims job.ConstraintKey
}

// ReadyGroupOf is that of a job.
func ReadyGroupOf(j *job.Job) ReadyGroup { return ReadyGroup{j.QueueKey(), j.Type, j.ConstraintKey()} }

// args begins the arguments of a query about the group.
func (g *ReadyGroup) args(more ...any) []any {
	return append([]any{placeOf(g.Queue, g.Type), claimsColumn(g.Claims)}, more...)
}

// claimsColumn is NULL for none.
func claimsColumn(k job.ConstraintKey) any {
	if k == "" {
		return nil
	}
	return []byte(k)
}

// nextReady moves g to the group that follows it before a place, and reports whether there is
// one.
func (m *Machine) nextReady(ctx context.Context, g *ReadyGroup, end string) (found bool, err error) {
	if g.Type != "" {
		found, err = m.readyGroup(ctx, g, sqlNextClaims, placeOf(g.Queue, g.Type), append([]byte{}, g.Claims...))
	}
	if err == nil && !found {
		found, err = m.readyGroup(ctx, g, sqlNextReady, placeOf(g.Queue, g.Type), end)
	}
	return found, err
}

// ready is list for a query of this file.
func (m *Machine) ready(ctx context.Context, query string, args []any, f func(row) (bool, error)) error {
	m.gate.RLock()
	defer m.gate.RUnlock()
	if err := m.store.some(ctx, ofSchema(m.store.version, query), args, f); err != nil {
		return m.readError(err)
	}
	return nil
}

func (m *Machine) readyGroup(ctx context.Context, g *ReadyGroup, query string, args ...any) (found bool, err error) {
	err = m.ready(ctx, query, args, func(r row) (bool, error) {
		found = true
		var place string
		var claims []byte
		err := r.Scan(&place, &claims)
		g.Queue, g.Type = splitPlace(place)
		g.Claims = job.ConstraintKey(claims)
		return true, err
	})
	return found, err
}

// NextReadyGroup advances g to the next group of pending jobs, and reports whether there is one.
// A queue's groups are adjacent. Start with the zero group, or with only Queue set to start at that queue.
func (m *Machine) NextReadyGroup(ctx context.Context, g *ReadyGroup) (found bool, err error) {
	return m.nextReady(ctx, g, afterAll)
}

// OldestReady returns since when the pending job of a queue waits that has waited
// longest; zero is none. It looks at the first job of each group and priority, of as many
// of them as can be found with so many seeks.
func (m *Machine) OldestReady(ctx context.Context, queue job.Key, seeks int) (oldest job.Time, err error) {
	group := ReadyGroup{Queue: queue}
	for seeks > 0 {
		seeks -= 2
		found, err := m.nextReady(ctx, &group, endOfQueue(queue))
		if err != nil || !found {
			return oldest, err
		}
		first, err := m.oldestOf(ctx, &group, &seeks)
		if err != nil {
			return 0, err
		}
		if oldest == 0 || first != 0 && first < oldest {
			oldest = first
		}
	}
	return oldest, nil
}

// OldestOfType is OldestReady for the jobs of one type.
func (m *Machine) OldestOfType(ctx context.Context, queue job.Key, typ string, seeks int) (oldest job.Time, err error) {
	group := ReadyGroup{Queue: queue, Type: typ}
	for found := true; found && seeks > 0; seeks-- {
		first, err := m.oldestOf(ctx, &group, &seeks)
		if err != nil {
			return 0, err
		}
		if oldest == 0 || first != 0 && first < oldest {
			oldest = first
		}
		if found, err = m.readyGroup(ctx, &group, sqlNextClaims, placeOf(queue, typ), append([]byte{}, group.Claims...)); err != nil {
			return 0, err
		}
	}
	return oldest, nil
}

// oldestOf does it for one group, and takes off seeks what it took.
func (m *Machine) oldestOf(ctx context.Context, g *ReadyGroup, seeks *int) (oldest job.Time, err error) {
	found := true
	for priority := job.MaxPriority + 1; found && *seeks > 0; *seeks-- {
		found = false
		err = m.ready(ctx, sqlOldest, g.args(priority), func(r row) (bool, error) {
			found = true
			var at job.Time
			err := r.Scan(&priority, &at)
			oldest = min(cmp.Or(oldest, at), at)
			return true, err
		})
		if err != nil {
			return 0, err
		}
	}
	return oldest, nil
}

// scanJob reads a row of an id and a document.
func (r row) scanJob() (*job.Job, error) {
	var id int64
	doc, err := r.scanDoc(&id)
	if err != nil {
		return nil, err
	}
	return decodeDoc[job.Job](doc)
}

// Ready is what the scheduler keeps of a job that waits: thousands are listed at once,
// and a job may be large.
type Ready struct {
	ReadyPos
	// Expires is the deadline for the first start; 0 means none.
	Expires job.Time
	// Bytes is roughly what the job keeps in memory.
	Bytes int
}

// ReadyOf is that of a job.
func ReadyOf(j *job.Job) Ready { return Ready{PosOf(j), deadline(j), jobWeight(j)} }

// ReadyJobs lists up to limit pending jobs of a group behind a place, in
// the order in which they are to be dispatched: highest priority first, then
// oldest. Fewer than limit means that there are no more. Jobs that have got another
// place since the last flush are left out: the feed tells of them.
func (m *Machine) ReadyJobs(ctx context.Context, group ReadyGroup, after ReadyPos, limit int) ([]Ready, error) {
	m.gate.RLock()
	defer m.gate.RUnlock()
	t := m.state.jobs
	unpin := t.Pin()
	defer unpin()
	var jobs []Ready
	last, scanned := after, 0
	collect := func(r row) (bool, error) {
		j, err := r.scanJob()
		if err != nil {
			return false, err
		}
		last = PosOf(j)
		scanned++
		j = t.Fill(j.ID, j)
		if j != nil && j.State == job.Pending && ReadyGroupOf(j) == group && PosOf(j) == last {
			jobs = append(jobs, ReadyOf(j))
		}
		return len(jobs) < limit, nil
	}
	if after == (ReadyPos{}) {
		last.Priority = job.MaxPriority + 1
	}
	// A page may shrink to nothing when its rows were dispatched since the last
	// flush: go on, first within a moment, then to the end of a priority, then below
	// it, until there are enough or the index ends.
	for more := true; more && len(jobs) < limit; {
		scanned = 0
		for _, step := range []struct {
			query string
			args  []any
		}{
			{sqlReadySame, group.args(last.Priority, int64(last.ReadyAt), int64(last.ID), limit)},
			{sqlReadyLater, group.args(last.Priority, int64(last.ReadyAt), limit)},
			{sqlReadyBelow, group.args(last.Priority, limit)},
		} {
			if err := m.store.some(ctx, ofSchema(m.store.version, step.query), step.args, collect); err != nil {
				return nil, m.readError(err)
			}
			if more = scanned > 0; more {
				break
			}
		}
	}
	return jobs, nil
}
