package retention

import (
	"cmp"
	"maps"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/query"
	"github.com/orrery-io/orrery/internal/model"
)

// retentionRules determines how long finished jobs are kept. The most specific setting wins, in
// this order: job, job type, queue, namespace, cluster. The rules are evaluated during each sweep,
// so a change also applies to jobs that have already finished.
type retentionRules struct {
	clusterDefaultsByState [10]job.Duration // indexed by job.State
	idempotencyTTL         job.Duration     // minimum lifetime of an idempotency key
	byJobType, byQueue     map[model.Key]job.Retention
	byNamespace            map[string]job.Retention
}

// currentRules returns a snapshot of the retention settings in the state machine.
func (s *Service) currentRules() *retentionRules {
	settings := s.machine.Settings().EffectiveSettings()
	r := &retentionRules{
		clusterDefaultsByState: settings.RetentionByState, idempotencyTTL: settings.IdempotencyKeyLifetime,
		byJobType: map[model.Key]job.Retention{}, byQueue: map[model.Key]job.Retention{}, byNamespace: map[string]job.Retention{},
	}
	for _, t := range s.machine.Types() {
		if t.Retention != nil {
			r.byJobType[t.Key()] = *t.Retention
		}
	}
	for _, q := range s.machine.Queues() {
		if q.Retention != nil {
			r.byQueue[q.Key()] = *q.Retention
		}
	}
	for _, n := range s.machine.Namespaces() {
		if n.Retention != nil {
			r.byNamespace[n.Name] = *n.Retention
		}
	}
	return r
}

// hasOverrides reports whether any job type, queue or namespace overrides the cluster's retention
// settings.
func (r *retentionRules) hasOverrides() bool {
	return len(r.byJobType)+len(r.byQueue)+len(r.byNamespace) > 0
}

func (r *retentionRules) equal(rules *retentionRules) bool {
	return r.clusterDefaultsByState == rules.clusterDefaultsByState && r.idempotencyTTL == rules.idempotencyTTL &&
		maps.Equal(r.byJobType, rules.byJobType) && maps.Equal(r.byQueue, rules.byQueue) && maps.Equal(r.byNamespace, rules.byNamespace)
}

// minCompletedRetention returns the shortest retention period that any rule sets for completed
// jobs.
func (r *retentionRules) minCompletedRetention() job.Duration {
	minimum := r.clusterDefaultsByState[job.Completed]
	consider := func(x job.Retention) {
		if x.Completed != 0 {
			minimum = min(minimum, x.Completed)
		}
	}
	for _, x := range r.byJobType {
		consider(x)
	}
	for _, x := range r.byQueue {
		consider(x)
	}
	for _, x := range r.byNamespace {
		consider(x)
	}
	return minimum
}

// jobExpiresAt returns when a finished job may be deleted. This is normally the end of the job's
// retention period. The job is kept longer if its idempotency key or its uniqueness period expires
// later.
func (r *retentionRules) jobExpiresAt(row *query.FinishedJob) job.Time {
	keep := row.Retention
	if keep == 0 && r.hasOverrides() {
		keep = r.retentionOverrideFor(row)
	}
	until := max(row.FinishedAt.Add(cmp.Or(keep, r.clusterDefaultsByState[row.State])), row.UniqueUntil)
	if row.HasIdempotencyKey {
		until = max(until, row.CreatedAt.Add(r.idempotencyTTL))
	}
	return until
}

// retentionOverrideFor returns the retention period that is configured for the job's type, queue or
// namespace, in that order of precedence. It returns zero if no period is configured.
func (r *retentionRules) retentionOverrideFor(row *query.FinishedJob) job.Duration {
	namespace, _ := row.Queue.Split()
	typ, queue, namespaceRule := r.byJobType[model.KeyOf(namespace, row.Type)], r.byQueue[row.Queue], r.byNamespace[namespace]
	return cmp.Or(typ.ForState(row.State), queue.ForState(row.State), namespaceRule.ForState(row.State))
}
