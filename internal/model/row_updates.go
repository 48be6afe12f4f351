package model

import (
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/fact"
)

// CopyRelations returns a copy of the job's relations, to be edited and passed to SetRelations.
func CopyRelations(j *Job) Relations {
	if j.Relations == nil {
		return Relations{}
	}
	return *j.Relations
}

// SetRelations stores a job's relations in canonical form, in which empty values are nil.
func SetRelations(j *Job, r Relations) {
	r.Dependents = nilIfEmpty(r.Dependents)
	r.DependentsAwaitingRetry = nilIfEmpty(r.DependentsAwaitingRetry)
	r.UnhandledFailures = nilIfEmpty(r.UnhandledFailures)

	j.Relations = nil
	if r.DedupKey != "" || r.Dependents != nil || r.DependentsAwaitingRetry != nil || r.UnhandledFailures != nil {
		j.Relations = &r
	}
}

// CopyAgentOperatorSettings copies an agent's server labels, cordon and pending stop between two
// versions of the agent's row.
func CopyAgentOperatorSettings(dst *Agent, src *Agent) {
	dst.ServerLabels = src.ServerLabels
	dst.Cordoned = src.Cordoned
	dst.PinnedOnly = src.PinnedOnly
	dst.PendingStop = src.PendingStop
}

// AdvanceWorkflowVersion sets w.Version to max(w.Version+1, base). If this skips any version
// numbers, it records them in w.VersionGaps.
func AdvanceWorkflowVersion(w *Workflow, base int) {
	next := max(w.Version+1, base)
	if next > w.Version+1 {
		w.VersionGaps = append(slices.Clip(w.VersionGaps), VersionGap{LastBefore: w.Version, FirstAfter: next})
	}
	w.Version = next
}

// AdjustRunCount adds n to the workflow's counter for the run r. Top-level runs are counted by
// state. Unfinished child runs share a single counter. Finished child runs are not counted.
func AdjustRunCount(w *Workflow, r *Run, n int64) {
	switch {
	case r.Parent == nil:
		w.Runs[r.State] += n
	case !r.State.Ended():
		w.OpenChildRunCount += n
	}
}

// TruncateReason truncates reason to MaxShortReasonBytes bytes, at a character boundary.
func TruncateReason(reason string) string {
	const ellipsis = "…"
	if len(reason) <= job.MaxShortReasonBytes {
		return reason
	}
	return fact.Truncate(reason, job.MaxShortReasonBytes-len(ellipsis))
}

// nilIfEmpty returns nil for an empty list. Rows must never contain a list that is empty but not
// nil. Such a list becomes nil when the row is reloaded, and nil has a different encoding. A node
// that reloaded the row would then diverge from a node that kept the row in memory.
func nilIfEmpty[T any](list []T) []T {
	if len(list) == 0 {
		return nil
	}
	return list
}

// IsTriggerIdempotencyKey reports whether a run's idempotency key is reserved for webhook and event
// triggers.
func IsTriggerIdempotencyKey(key string) bool {
	return strings.HasPrefix(key, "webhook/") || strings.HasPrefix(key, "trigger/")
}
