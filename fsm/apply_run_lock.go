package fsm

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/internal/tables"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

// The run of a rollout's target must be admitted to its lock before it starts, is retried or is rolled
// back. One rule therefore orders all of that work: a rollout cannot take a lock on an agent after a newer
// rollout has taken it. Rollouts are compared by the IDs of their top-level runs, and then by their start times.

// maxLockUses is the number of uses that a lock stores.
const maxLockUses = 8

// lockUses returns the key of the lock of a target's run, and a copy of the lock's uses.
func (a *entryApplier) lockUses(target *model.Run) (model.Key, []record.LockUse) {
	key := model.KeyOf(target.Namespace, target.ConcurrencyKey)
	if row, _ := a.tables.RolloutLocks.Peek(key); row != nil {
		return key, slices.Clone(row.Uses)
	}
	return key, nil
}

// takeRolloutLock records the admission of a target's run to its lock. If a newer rollout has taken the
// lock, it sets admission.Error instead.
func (a *entryApplier) takeRolloutLock(target *model.Run, admission *model.RunMessage) error {
	root, err := target.Root(a.findRun)
	if err != nil {
		return err
	}
	use := record.LockUse{Rollout: root.ID, Target: target.ID}
	if use.StartedAt, err = a.stepStartTime(target.Parent); err != nil {
		return err
	}
	isNewer := func(other record.LockUse) bool {
		if target.CompensationRequested { // a run may undo its own rollouts, even if a later one has no compensation
			return other.Rollout > max(root.ID, root.MayUndoThrough)
		}
		return cmp.Or(cmp.Compare(other.Rollout, use.Rollout), cmp.Compare(other.StartedAt, use.StartedAt)) > 0
	}
	key, uses := a.lockUses(target)
	switch n := len(uses); {
	case n > 0 && isNewer(uses[n-1]):
		admission.Error = supersededError(target, root.ID, uses[n-1].Rollout)
	case !target.CompensationRequested && !slices.Contains(uses, use):
		if n == maxLockUses {
			uses = uses[1:]
			uses[0].Target = 0 // it now stands for the dropped uses too, so it must never be removed
		}
		a.tables.RolloutLocks.Put(key, &record.LockRow{Uses: append(uses, use)})
	}
	return nil
}

// stepStartTime returns when a step started, or zero if it does not exist.
func (a *entryApplier) stepStartTime(ref *job.StepRef) (job.Time, error) {
	if ref == nil {
		return 0, nil
	}
	r, err := a.findRun(ref.Run)
	if r == nil || r.Step(ref.Step) == nil {
		return 0, err
	}
	return r.Step(ref.Step).StartedAt, nil
}

func supersededError(target *model.Run, rollout, newer job.ID) *job.RunError {
	text := fmt.Sprintf("superseded by rollout %d, which is newer and has the same lock", newer)
	if newer == rollout {
		text = fmt.Sprintf("superseded by a later step of run %d that has the same lock", newer)
	}
	if target.CompensationRequested {
		text += fmt.Sprintf("; roll that one back first, or overwrite its work with `orrery rollout rollback %d --yes`", rollout)
	}
	return &job.RunError{Kind: model.SupersededErrorKind, Message: text}
}

// removeLockUse lets older rollouts take the lock of a finished run again, if the run left its agent unchanged.
func (a *entryApplier) removeLockUse(r *model.Run) {
	if !r.HasRolloutLock() || !leftAgentUnchanged(r) {
		return
	}
	key, uses := a.lockUses(r)
	switch i := slices.IndexFunc(uses, func(u record.LockUse) bool { return u.Target == r.ID }); {
	case i < 0:
	case len(uses) == 1:
		a.tables.RolloutLocks.Remove(key)
	default:
		a.tables.RolloutLocks.Put(key, &record.LockRow{Uses: slices.Delete(uses, i, i+1)})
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

// pruneRolloutLocks deletes the locks that can no longer stop a run, given a lower bound for the IDs of all runs.
func (a *entryApplier) pruneRolloutLocks(oldestRun job.ID) {
	tables.RemoveWhere(a.tables.RolloutLocks, func(l *record.LockRow) bool { return l.Uses[len(l.Uses)-1].Rollout < oldestRun })
}
