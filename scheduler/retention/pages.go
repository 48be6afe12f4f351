package retention

import (
	"cmp"
	"context"
	"math"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/query"
	"github.com/orrery-io/orrery/internal/ctxutil"
	"github.com/orrery-io/orrery/internal/wallclock"
)

// tableSweeper deletes the expired rows of one table (workflow runs or batches) in ID order. It
// caches the earliest expiry time of each page, and skips pages in which nothing has expired. The
// cost of a sweep therefore depends on the number of new and expired rows, not on the size of the
// table.
type tableSweeper[T interface{ Msgsize() int }] struct {
	listRows func(ctx context.Context, after job.ID, limit int) ([]T, error)
	// expiryOf returns the time at which a row may be deleted. A time in the future is only a lower
	// bound. The sweeper calls expiryOf again when that time arrives.
	expiryOf         func(ctx context.Context, r *retentionRules, row T, now job.Time) rowExpiry
	newDeleteCommand func(ids []job.ID) command.Command

	rulesOfCachedPages *retentionRules     // the rules that cachedPages was computed with
	cachedPages        []pageExpirySummary // ordered by afterID; they may overlap
}

type rowExpiry struct {
	id        job.ID
	namespace string
	expiresAt job.Time
}

// pageExpirySummary summarizes when the rows with IDs in the range (afterID, lastID] expire. IDs
// only increase, so new rows are not added to a range that has been summarized.
type pageExpirySummary struct {
	afterID, lastID job.ID
	earliestExpiry  job.Time
	oldestRows      []rowExpiry // the first row of each namespace
}

func (p *pageExpirySummary) add(e rowExpiry) {
	p.lastID, p.earliestExpiry = e.id, min(p.earliestExpiry, e.expiresAt)
	if !slices.ContainsFunc(p.oldestRows, func(x rowExpiry) bool { return x.namespace == e.namespace }) {
		p.oldestRows = append(p.oldestRows, e)
	}
}

// sweep deletes the rows that have expired or whose namespace no longer exists.
func (t *tableSweeper[T]) sweep(ctx context.Context, s *Service) error {
	known := t.takeUnexpiredPages(s)
	for after := job.ID(0); t.rulesOfCachedPages.equal(s.currentRules()); {
		for ; len(known) > 0 && known[0].afterID <= after; known = known[1:] {
			after, t.cachedPages = max(after, known[0].lastID), append(t.cachedPages, known[0])
		}
		p, full, err := t.sweepPage(ctx, s, after)
		if err != nil || !full || !ctxutil.Sleep(ctx, pauseBetweenSweepPages) {
			return err
		}
		after, t.cachedPages = p.lastID, append(t.cachedPages, p)
	}
	return nil // stop because the rules have changed; the next sweep will use the new rules
}

// takeUnexpiredPages empties the page cache and returns the summaries of the pages that this sweep
// can skip. The sweep can skip a page if all of these conditions hold:
//   - None of the page's rows has expired.
//   - The namespaces of those rows still exist.
//   - The retention rules have not changed.
func (t *tableSweeper[T]) takeUnexpiredPages(s *Service) (known []pageExpirySummary) {
	r, now := s.currentRules(), job.TimeOf(wallclock.Now())
	if t.rulesOfCachedPages != nil && t.rulesOfCachedPages.equal(r) {
		gone := func(e rowExpiry) bool { return s.machine.InDeletedNamespace(e.namespace, e.id) }
		known = slices.DeleteFunc(t.cachedPages, func(p pageExpirySummary) bool {
			return p.earliestExpiry <= now || slices.ContainsFunc(p.oldestRows, gone)
		})
	}
	t.rulesOfCachedPages, t.cachedPages = r, nil
	return known
}

func (t *tableSweeper[T]) sweepPage(ctx context.Context, s *Service, after job.ID) (p pageExpirySummary, full bool, err error) {
	rows, err := t.listRows(ctx, after, maxDeletesPerCommand)
	if err != nil {
		return p, false, err
	}
	p = pageExpirySummary{afterID: after, earliestExpiry: math.MaxInt64}
	now := job.TimeOf(wallclock.Now())
	var ids []job.ID
	size := 0
	for _, row := range rows {
		size += row.Msgsize()
		e := t.expiryOf(ctx, t.rulesOfCachedPages, row, now)
		if p.add(e); e.expiresAt <= now || s.machine.InDeletedNamespace(e.namespace, e.id) {
			ids = append(ids, e.id)
		}
	}
	if len(ids) > 0 {
		_, err = s.propose(ctx, command.Item{Command: t.newDeleteCommand(ids)})
	}
	return p, len(rows) == maxDeletesPerCommand || size >= query.MaxSweepBytes, err
}

// namespaceRetention returns the retention period for jobs in the given namespace and terminal
// state. It ignores any overrides that are set on a job, a job type or a queue.
func (r *retentionRules) namespaceRetention(namespace string, state job.State) job.Duration {
	namespaceRule := r.byNamespace[namespace]
	return cmp.Or(namespaceRule.ForState(state), r.clusterDefaultsByState[state])
}
