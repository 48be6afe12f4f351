package runs

import (
	"cmp"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/apply/entry"
	"github.com/orrery-io/orrery/fsm/internal/apply/jobs"
	"github.com/orrery-io/orrery/fsm/internal/apply/store"
	"github.com/orrery-io/orrery/fsm/internal/tables"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/model"
)

// runApplier starts and deletes workflow runs.
type runApplier struct {
	*entry.Context
	items *tables.RunItemTable
	keys  *tables.KeyTable

	runs        *store.Runs
	quotas      *store.Quotas
	workflows   *WorkflowApplier
	locks       *rolloutLocker
	chains      *runChainer
	inbox       *Inbox
	transitions *TransitionApplier
}

func (a *runApplier) commands() []entry.Handler {
	return []entry.Handler{entry.WithResult(a.startRun), entry.WithResult(a.deleteRuns)}
}

// startRun creates a workflow run, or returns the existing run for a repeated idempotency key.
func (a *runApplier) startRun(c *command.StartRun, r *command.Result) *job.Error {
	// Look up the key first. A repeated request must find its run even if the workflow is gone or the quota is
	// full.
	key := record.RunIdempotencyKey(a.Namespace, c.IdempotencyKey)
	if c.IdempotencyKey != "" {
		owner := entry.Load(a.keys.Get, key)
		if owner.ID != 0 && !a.Catalog.InDeletedNamespace(a.Namespace, owner.ID) {
			if err := a.checkMayShareRunKey(c.IdempotencyKey, owner.ID); err != nil {
				return err
			}
			if !owner.MatchesBody(c.BodyHash) {
				return fact.IdempotencyKeyReused.Reject(c.IdempotencyKey)
			}
			r.Job = owner.ID
			r.Existing = true
			return nil
		}
	}

	submissions := 1
	if c.Failure != nil {
		submissions = 0 // the run is charged if it is retried
	}
	if err := cmp.Or(
		a.workflows.CheckExists(a.Namespace, &c.Spec),
		a.quotas.CheckStoredBytes(a.Namespace, store.StorageNewInput),
		a.quotas.Check(a.Namespace, 0, submissions),
	); err != nil {
		return err
	}
	link, err := a.chains.admitRunToChain(c)
	if err != nil {
		return err
	}

	a.quotas.CountSubmissions(a.Namespace, submissions)
	run := a.runs.NewRun(&c.Spec, c.IdempotencyKey)
	run.Chain = link
	run.Event = c.Event
	run.CreatedBy = cmp.Or(c.CreatedBy, a.Actor)
	a.addStartInitiators(run, c)
	a.claimRunKey(run, c.BodyHash)
	a.runs.Store(nil, run)
	a.Events.EmitRun(job.RunSubmitted, run, run.Workflow)

	r.Job = run.ID
	if c.Failure != nil {
		a.failUnstartedRun(run, c.Failure)
		return nil
	}
	return a.transitions.ApplyPrepared(c.FirstTransition, run.ID, r)
}

func (a *runApplier) failUnstartedRun(run *model.Run, failure *job.RunError) {
	failed := new(*run)
	failed.End(job.RunFailed, a.Now)
	failed.Error = failure
	a.runs.Store(run, failed)
	a.transitions.finishRun(failed)
}

// claimRunKey stores the idempotency key of a new run, if it has one. A run of a deleted namespace may
// still hold the key. That run loses it, so that deleting the old run does not delete the new run's key.
func (a *runApplier) claimRunKey(run *model.Run, bodyHash []byte) {
	if run.IdempotencyKey == "" {
		return
	}

	key := record.RunIdempotencyKey(run.Namespace, run.IdempotencyKey)
	if owner := entry.Load(a.keys.Get, key); owner.ID != 0 {
		if old := a.runs.Find(owner.ID); old != nil {
			next := new(*old)
			next.IdempotencyKey = ""
			a.runs.Store(old, next)
		}
	}
	a.keys.Put(key, run.ID, bodyHash)
}

// deleteRuns deletes the listed workflow runs that have finished. It keeps a child run whose parent
// still exists, unless the child is superseded. It also keeps the root of a chain while any run in
// the chain is unfinished, and a run that has an unprocessed retry.
func (a *runApplier) deleteRuns(c *command.DeleteRuns, r *command.Result) *job.Error {
	for _, id := range c.Runs {
		run := a.runs.Find(id)
		isInScope := run != nil && (c.AllNamespaces || run.Namespace == a.Namespace)
		if !isInScope {
			continue
		}
		if c.FinishedBy != 0 && run.FinishedAt > c.FinishedBy {
			continue // the run was retried, and finished again after the caller selected it
		}
		isOrphan := c.AllNamespaces && a.Catalog.InDeletedNamespace(run.Namespace, id)
		if !isOrphan && mayContinue(run) {
			continue
		}
		if run.Parent != nil {
			parent := a.runs.Find(run.Parent.Run)
			if parent != nil && !run.IsSuperseded(parent) {
				continue // the parent may still read, compensate or retry this run
			}
		}

		a.deleteRun(run)
		r.AffectedCount++
	}

	if c.OldestRun != 0 {
		a.locks.prune(c.OldestRun)
	}
	r.Jobs = c.Runs // record the IDs, so that a retry of the request gets them too
	return nil
}

// deleteRun deletes a run with its idempotency key, loop items and spilled outputs.
func (a *runApplier) deleteRun(run *model.Run) {
	if run.IdempotencyKey != "" {
		a.keys.Remove(record.RunIdempotencyKey(run.Namespace, run.IdempotencyKey))
	}
	if run.HasItemRows || slices.ContainsFunc(run.Steps, func(s model.RunStep) bool { return s.Loop != nil }) {
		a.items.RemoveRun(run.ID)
	}
	a.inbox.removeSpilledOutputs(run.ID, run.Inbox)

	a.runs.Store(run, nil)
	if !a.PredatesNamespace(run.Namespace, run.ID) {
		a.Events.EmitRun(job.RunDeleted, run, "")
	}
}

// mayContinue reports whether r, or the chain that it is the root of, has work left.
func mayContinue(r *model.Run) bool {
	return !r.State.Ended() || r.HasUnprocessedRetry() || entry.CopyOrZero(r.ChainTotals).OpenRuns > 0
}

// checkMayShareRunKey is like checkMayShareKey, for the idempotency key of a run. The keys of triggers
// are exempt, so that deduplication still works after a workflow's identity changes. This is safe
// because clients cannot use those keys.
func (a *runApplier) checkMayShareRunKey(key string, id job.ID) *job.Error {
	caller := a.PrincipalNamed(a.Actor)
	if a.OperatesNamespace(caller) || model.IsTriggerIdempotencyKey(key) {
		return nil
	}

	run := a.runs.Find(id)
	if run != nil && caller.CheckOwned(access.Target{Namespace: run.Namespace, Workflow: run.Workflow}, run.CreatedBy) != nil {
		return jobs.ErrKeyUsedByOther(caller, fact.IdempotencyKey.Text())
	}
	return nil
}

// addStartInitiators sets the initiators of the new run that c starts.
func (a *runApplier) addStartInitiators(run *model.Run, c *command.StartRun) {
	AddInitiators(run, a.Actor, c.Initiator)
	if c.TriggeringRunID == 0 {
		return
	}
	origin := a.runs.Find(c.TriggeringRunID)
	if origin != nil {
		inheritInitiators(run, origin)
	}
}
