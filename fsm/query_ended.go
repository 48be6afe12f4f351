package fsm

import (
	"context"
	"strings"

	"github.com/orrery-io/orrery/api/job"
)

const sqlEnded = `SELECT id, state, finished_at, coalesce(retention, 0), created_at, coalesce(keyed, 0), place
	FROM jobs NOT INDEXED WHERE id > ? AND state >= 5 ORDER BY id LIMIT ?`

// Ended is what the sweep for retention looks at.
type Ended struct {
	ID         job.ID
	State      job.State
	FinishedAt job.Time
	// Retention is the job's own, 0 for the default of its state.
	Retention job.Duration
	CreatedAt job.Time
	// Keyed means that it came with an idempotency key. Before schema 3 that is not
	// known.
	Keyed bool
	// HeldUntil is until when it is in the way of others that are the same; 0 for one whose
	// state says that.
	HeldUntil job.Time
	// Queue is the key of its queue. It and Type are empty unless they were asked for.
	Queue job.Key
	Type  string
}

// keep sets what a job is kept for.
func (e *Ended) keep(keyed int64) { e.Keyed, e.HeldUntil = keyed&1 != 0, job.Time(keyed>>1) }

// Block is the first id of the block that the job belongs to.
func (e *Ended) Block() job.ID { return blockOf(e.ID) }

// EndedQuery says which jobs that have ended EndedJobs lists.
type EndedQuery struct {
	// After is the job behind which they are, by id; Limit bounds how many.
	After job.ID
	Limit int
	// Now and Keep have completed jobs left out that need not be forgotten by now, when such
	// are kept for so long at least.
	Now  job.Time
	Keep job.Duration
	// Named has queue and type told.
	Named bool
	// Skip has completed jobs left out as well: it is asked about a block of ids, by its
	// first, of which the newest has ended at a time. Nil skips none.
	Skip func(block job.ID, newest job.Time) bool
}

// EndedJobs lists jobs that have ended, by id. next is where to go on, 0 at the end.
func (m *Machine) EndedJobs(ctx context.Context, q EndedQuery) (rows []Ended, next job.ID, err error) {
	m.gate.RLock()
	defer m.gate.RUnlock()
	query, s := sqlEnded, m.store
	if !q.Named {
		query = strings.Replace(query, "place", "''", 1)
	}
	query = ofSchema(s.version, query)
	if s.version < schemaSettings {
		query = strings.Replace(query, "coalesce(keyed, 0)", "0", 1)
	}
	add := func(e Ended) (more bool) {
		rows = append(rows, e)
		return len(rows) < q.Limit
	}
	err = s.view(ctx, func(db queryer) error {
		x := jobScan{q: db, up: true, from: q.After, none: !s.segmented.Load(), plain: s.version < schemaBrief, skip: q.Skip}
		x.where, x.args = " AND (finished_from <= ? OR due <= ?)", []any{int64(q.Now.Add(-q.Keep)), int64(q.Now)}
		x.visit = func(p *packed) (bool, error) {
			j, err := p.job()
			if err != nil {
				return false, err
			}
			e := Ended{ID: j.ID, State: j.State, FinishedAt: j.FinishedAt, Retention: j.Retention, CreatedAt: j.CreatedAt, Queue: j.QueueKey(), Type: j.Type}
			e.keep(keptFor(j))
			return add(e), nil
		}
		return x.rows(ctx, query, []any{int64(q.After), q.Limit}, func(r row) (job.ID, func() (bool, error), error) {
			var e Ended
			var keyed int64
			var place string
			err := r.Scan(&e.ID, &e.State, &e.FinishedAt, &e.Retention, &e.CreatedAt, &keyed, &place)
			e.Queue, e.Type = splitPlace(place)
			e.keep(keyed)
			return e.ID, func() (bool, error) { return add(e), nil }, err
		})
	})
	if err != nil {
		return nil, 0, m.readError(err)
	}
	if len(rows) == q.Limit {
		next = rows[q.Limit-1].ID
	}
	return rows, next, nil
}
