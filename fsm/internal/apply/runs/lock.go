package runs

import (
	"cmp"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/internal/apply/entry"
	"github.com/orrery-io/orrery/fsm/internal/apply/store"
	"github.com/orrery-io/orrery/fsm/internal/tables"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/model"
)

// rolloutLocker orders the rollouts that use the same lock on an agent.
type rolloutLocker struct {
	*entry.Context
	rows entry.Table[record.LockRow]

	runs *store.Runs
}

// A rollout has one child run for each agent that it targets. That run must take a lock on the agent before it
// starts, is retried or is rolled back. One rule orders all of that work: a rollout cannot take a lock after a
// newer rollout has taken it. To enforce the rule, a lock stores its latest uses, oldest first. Rollouts are
// compared by the IDs of their top-level runs, and then by their start times.

// MaxLockUses is the number of uses that a lock stores.
const MaxLockUses = 8

// lockUses returns the key of the lock of a target's run, and a copy of the lock's uses.
func (a *rolloutLocker) lockUses(target *model.Run) (model.Key, []record.LockUse) {
	key := model.KeyOf(target.Namespace, target.ConcurrencyKey)
	return key, slices.Clone(entry.CopyOrZero(a.rows.Row(key)).Uses)
}

// take records the admission of a target's run to its lock. If a newer rollout has taken the
// lock, it sets admission.Error instead.
func (a *rolloutLocker) take(target *model.Run, admission *model.RunMessage) {
	root := entry.Must(target.Root(a.runs.Read))
	use := record.LockUse{Rollout: root.ID, Target: target.ID, StartedAt: a.stepStartTime(target.Parent)}
	key, uses := a.lockUses(target)
	if i := indexOfUse(uses, target); i >= 0 && target.CompensationRequested {
		use = uses[i] // a rollback keeps the original start time; its parent is now a compensation step, which started later
	}

	n := len(uses)
	isSuperseded := n > 0 && isNewer(uses[n-1], use) && !a.mayUndo(target, root, uses[n-1])
	switch {
	case isSuperseded:
		admission.Error = supersededError(target, root.ID, uses[n-1].Rollout)
	case !target.CompensationRequested && !slices.Contains(uses, use):
		if n == MaxLockUses {
			// The oldest remaining use now also stands for the dropped ones. Clear its target, so that
			// removeLockUse never removes it.
			uses = uses[1:]
			uses[0].Target = 0
		}
		a.rows.Put(key, &record.LockRow{Uses: append(uses, use)})
	}
}

func indexOfUse(uses []record.LockUse, target *model.Run) int {
	return slices.IndexFunc(uses, func(u record.LockUse) bool { return u.Target == target.ID })
}

func isNewer(x, y record.LockUse) bool {
	return cmp.Or(cmp.Compare(x.Rollout, y.Rollout), cmp.Compare(x.StartedAt, y.StartedAt)) > 0
}

// mayUndo reports whether target may take its lock despite a newer use. That requires target to be rolling back,
// and one of two more conditions: the newer use is part of the same rollback, or a user forced the rollback after
// the newer rollout had started (see Run.MayUndoThrough).
func (a *rolloutLocker) mayUndo(target, root *model.Run, newer record.LockUse) bool {
	if !target.CompensationRequested {
		return false
	}

	origin := target // the run in which the rollback began
	for origin != nil && origin.CompensationRequested && origin.Parent != nil {
		origin = a.runs.Find(origin.Parent.Run)
	}
	if origin == nil || origin.ID == root.ID {
		// The whole top-level run is rolling back, which includes every use with its ID.
		return newer.Rollout <= max(root.ID, root.MayUndoThrough)
	}

	// Only origin is rolling back, which includes the newer use if that is one of its descendants.
	for r := a.runs.Find(newer.Target); r != nil && r.Parent != nil; r = a.runs.Find(r.Parent.Run) {
		if r.Parent.Run == origin.ID {
			return true
		}
	}
	return newer.Rollout <= root.MayUndoThrough
}

// stepStartTime returns when a step started, or zero if it does not exist.
func (a *rolloutLocker) stepStartTime(ref *job.StepRef) job.Time {
	if ref == nil {
		return 0
	}
	if r := a.runs.Find(ref.Run); r != nil && r.Step(ref.Step) != nil {
		return r.Step(ref.Step).StartedAt
	}
	return 0
}

func supersededError(target *model.Run, rollout, newer job.ID) *job.RunError {
	text := fact.SupersededByRollout.Text(newer)
	if newer == rollout {
		text = fact.SupersededByStep.Text(newer)
	}
	if target.CompensationRequested {
		text = fact.RollbackSuperseded.Text(text, rollout)
	}
	return &job.RunError{Kind: model.SupersededErrorKind, Message: text}
}

// removeLockUse lets older rollouts take the lock of a finished run again, if the run left its agent unchanged.
func (a *rolloutLocker) removeLockUse(r *model.Run) {
	if !r.HasRolloutLock() || !leftAgentUnchanged(r) {
		return
	}

	key, uses := a.lockUses(r)
	i := indexOfUse(uses, r)
	switch {
	case i < 0:
	case len(uses) == 1:
		a.rows.Remove(key)
	default:
		a.rows.Put(key, &record.LockRow{Uses: slices.Delete(uses, i, i+1)})
	}
}

// leftAgentUnchanged reports whether a target's run was rolled back, or never reached its agent.
func leftAgentUnchanged(r *model.Run) bool {
	if r.Flags.Has(model.RolledBack) {
		return !r.Flags.Has(model.RollbackIncomplete)
	}
	unreachable := r.Error != nil && r.Error.Kind == model.AgentUnreachableErrorKind && r.Error.Agent == ""
	return unreachable && r.Retries == 0
}

// prune deletes the locks whose newest use is older than every stored run. No run is old enough to be stopped by them.
func (a *rolloutLocker) prune(oldestRun job.ID) {
	tables.RemoveWhere(a.rows, func(l *record.LockRow) bool { return l.Uses[len(l.Uses)-1].Rollout < oldestRun })
}
