package retention

import (
	"cmp"
	"maps"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/query"
)

// retentionRules say how long jobs are kept after they ended. The most specific one that says
// something counts: that of the job, of its type, of its queue, of its namespace, of the
// cluster. They are asked when a job may be forgotten, so a change counts for what has ended
// before.
type retentionRules struct {
	clusterDefaults [10]job.Duration // by state
	idempotencyTTL  job.Duration     // how long an idempotency key is known at least
	types, queues   map[job.Key]job.Retention
	namespaces      map[string]job.Retention
}

// currentRules are those that there are now.
func (s *Service) currentRules() *retentionRules {
	settings := s.machine.Settings().EffectiveSettings()
	r := &retentionRules{
		clusterDefaults: settings.Retention, idempotencyTTL: settings.IdempotencyKeyLifetime,
		types: map[job.Key]job.Retention{}, queues: map[job.Key]job.Retention{}, namespaces: map[string]job.Retention{},
	}
	for _, t := range s.machine.Types() {
		if t.Retention != nil {
			r.types[t.Key()] = *t.Retention
		}
	}
	for _, q := range s.machine.Queues() {
		if q.Retention != nil {
			r.queues[q.Key()] = *q.Retention
		}
	}
	for _, n := range s.machine.Namespaces() {
		if n.Retention != nil {
			r.namespaces[n.Name] = *n.Retention
		}
	}
	return r
}

// hasOverrides reports whether it matters of which queue and type a job is.
func (r *retentionRules) hasOverrides() bool { return len(r.types)+len(r.queues)+len(r.namespaces) > 0 }

func (r *retentionRules) equal(o *retentionRules) bool {
	return r.clusterDefaults == o.clusterDefaults && r.idempotencyTTL == o.idempotencyTTL &&
		maps.Equal(r.types, o.types) && maps.Equal(r.queues, o.queues) && maps.Equal(r.namespaces, o.namespaces)
}

// minRetention is the least time for which any rule has completed jobs kept.
func (r *retentionRules) minRetention() job.Duration {
	minimum := r.clusterDefaults[job.Completed]
	consider := func(x job.Retention) {
		if x.Completed != 0 {
			minimum = min(minimum, x.Completed)
		}
	}
	for _, x := range r.types {
		consider(x)
	}
	for _, x := range r.queues {
		consider(x)
	}
	for _, x := range r.namespaces {
		consider(x)
	}
	return minimum
}

// expiresAt is when an ended job may be forgotten: after its retention, not before its
// idempotency key, and not while it is in the way of others that are the same.
func (r *retentionRules) expiresAt(row *query.FinishedJob) job.Time {
	keep := row.Retention
	if keep == 0 && r.hasOverrides() {
		keep = r.overrideFor(row)
	}
	until := max(row.FinishedAt.Add(cmp.Or(keep, r.clusterDefaults[row.State])), row.UniqueUntil)
	if row.HasIdempotencyKey {
		until = max(until, row.CreatedAt.Add(r.idempotencyTTL))
	}
	return until
}

// overrideFor is what type, queue and namespace say of a job; zero is nothing.
func (r *retentionRules) overrideFor(row *query.FinishedJob) job.Duration {
	namespace, _ := row.Queue.Split()
	typ, queue, namespaceRule := r.types[job.KeyOf(namespace, row.Type)], r.queues[row.Queue], r.namespaces[namespace]
	return cmp.Or(typ.ForState(row.State), queue.ForState(row.State), namespaceRule.ForState(row.State))
}
