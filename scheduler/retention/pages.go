package retention

import (
	"cmp"
	"context"
	"math"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/wallclock"
	"github.com/orrery-io/orrery/scheduler/leader"
)

// table is a kind of rows that are swept in the order of their ids: runs, or batches. It remembers until when
// nothing of a page can be forgotten, so that a sweep costs what is new or due, and not what is stored.
type table[T interface{ Msgsize() int }] struct {
	list func(ctx context.Context, after job.ID, limit int) ([]T, error)
	// judge says of a row from when on it may be forgotten; a time after now is the earliest that it can come to.
	judge  func(ctx context.Context, r *rules, row T, now job.Time) verdict
	remove func(ids []job.ID) command.Command

	rules *rules // that the pages were judged by
	pages []page // by after; they may overlap
}

type verdict struct {
	id        job.ID
	namespace string
	due       job.Time
}

// page is what a sweep has found of the rows behind one id, up to another. No row comes between them later.
type page struct {
	after, last job.ID
	due         job.Time
	namespaces  []string
}

func (p *page) add(v verdict) {
	p.last, p.due = v.id, min(p.due, v.due)
	if !slices.Contains(p.namespaces, v.namespace) {
		p.namespaces = append(p.namespaces, v.namespace)
	}
}

// sweep removes the rows that have been kept for long enough, and those whose namespace is there no more.
func (t *table[T]) sweep(ctx context.Context, s *Service) error {
	known := t.begin(s)
	for after := job.ID(0); t.rules.same(s.rules()); {
		for ; len(known) > 0 && known[0].after <= after; known = known[1:] {
			after, t.pages = max(after, known[0].last), append(t.pages, known[0])
		}
		p, full, err := t.sweepPage(ctx, s, after)
		if err != nil || !full || !leader.Sleep(ctx, sweepPause) {
			return err
		}
		after, t.pages = p.last, append(t.pages, p)
	}
	return nil // the next sweep goes by the new rules
}

// begin takes out the pages, and returns those that need not be read now.
func (t *table[T]) begin(s *Service) (known []page) {
	r, now := s.rules(), job.TimeOf(wallclock.Now())
	if t.rules != nil && t.rules.same(r) {
		gone := func(namespace string) bool { return !s.machine.HasNamespace(namespace) }
		known = slices.DeleteFunc(t.pages, func(p page) bool { return p.due <= now || slices.ContainsFunc(p.namespaces, gone) })
	}
	t.rules, t.pages = r, nil
	return known
}

func (t *table[T]) sweepPage(ctx context.Context, s *Service, after job.ID) (p page, full bool, err error) {
	rows, err := t.list(ctx, after, deleteMax)
	if err != nil {
		return p, false, err
	}
	p = page{after: after, due: math.MaxInt64}
	now := job.TimeOf(wallclock.Now())
	var ids []job.ID
	size := 0
	for _, row := range rows {
		size += row.Msgsize()
		v := t.judge(ctx, t.rules, row, now)
		if p.add(v); v.due <= now || !s.machine.HasNamespace(v.namespace) {
			ids = append(ids, v.id)
		}
	}
	if len(ids) > 0 {
		_, err = s.propose(ctx, command.Item{Command: t.remove(ids)})
	}
	return p, len(rows) == deleteMax || size >= fsm.MaxSweepBytes, err
}

// keptIn is how long a job of a namespace is kept that has ended so, unless it, its type or its queue say otherwise.
func (r *rules) keptIn(namespace string, state job.State) job.Duration {
	space := r.namespaces[namespace]
	return cmp.Or(space.ForState(state), r.cluster[state])
}
