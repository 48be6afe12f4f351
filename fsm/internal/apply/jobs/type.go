package jobs

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/apply/entry"
	"github.com/orrery-io/orrery/fsm/internal/apply/store"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/model"
)

// typeApplier owns the definitions of job types, and the declarations of their tasks.
type typeApplier struct {
	*entry.Context
	rows         entry.Table[model.Type]
	declarations entry.Table[model.Declaration]

	owners *store.Owners
}

func (a *typeApplier) commands() []entry.Handler {
	return []entry.Handler{
		entry.WithResult(a.setType),
		entry.NoResult(a.deleteType),
		entry.NoResult(a.pauseOrResumeType),
		entry.NoResult(a.setCircuit),
		entry.NoResult(a.setDeclarations),
	}
}

// typeIfMatch returns the job type with the given name, or nil if the type is not defined. It
// returns a rejection if the precondition cond is not met.
func (a *typeApplier) typeIfMatch(name string, cond command.Precondition) (*model.Type, *job.Error) {
	t := a.Catalog.JobTypeByKey(a.NamespacedKey(name))
	rev := entry.CopyOrZero(t).Rev
	switch {
	case cond.Holds(rev):
		return t, nil
	case t == nil:
		return nil, fact.TypeNotFound.Reject(name)
	default:
		return nil, fact.RevisionConflict.Reject(fact.JobTypeKind.Text(), name, rev)
	}
}

// setType creates or replaces the definition of a job type.
func (a *typeApplier) setType(c *command.SetJobType, r *command.Result) *job.Error {
	old, err := a.typeIfMatch(c.Name, c.Precondition)
	if err != nil {
		return err
	}
	oldDefaults := a.TypeDefaults(a.Namespace, c.Name)
	if denied := a.PrincipalNamed(a.Actor).CheckTypeDefaults(a.Namespace, c.Name, oldDefaults, c.Spec.Defaults); denied != nil {
		return denied
	}

	next := a.newTypeRevision(c.Name, old)
	detail := "changed"
	r.Existing = old != nil
	if old == nil {
		detail = "created"
	} else if model.TypeSpecsEqual(&old.TypeSpec, &c.Spec) {
		return nil
	}

	next.TypeSpec = c.Spec
	next.UpdatedBy = a.Actor
	a.rows.Put(next.Key(), next)
	a.Events.Emit(job.TypeSet, next.Key(), detail)
	if !next.CircuitBreaker {
		a.storeCircuit(next, false, fact.CircuitBreakerOff.Text())
	}
	return nil
}

// newTypeRevision returns a copy of the old job type at a new revision, or a new job type if old is
// nil. It does not store the result.
func (a *typeApplier) newTypeRevision(name string, old *model.Type) *model.Type {
	next := &model.Type{Namespace: a.Namespace, Name: name, CreatedAt: a.Now}
	if old != nil {
		*next = *old
	}
	next.Rev = a.Index
	next.UpdatedAt = a.Now
	return next
}

// deleteType deletes a definition, or else the declarations of a task. Deleting both at once would leave a
// running task without its options whenever an operator removes its definition.
func (a *typeApplier) deleteType(c *command.DeleteJobType) *job.Error {
	var declarations []model.Key
	if a.Catalog.JobTypeByKey(a.NamespacedKey(c.Name)) == nil {
		declarations = entry.KeysWhere(a.declarations, func(d *model.Declaration) bool {
			return d.Namespace == a.Namespace && d.Type == c.Name && d.Options != nil
		})
	}

	cond := c.Precondition
	cond.MustExist = cond.MustExist || len(declarations) == 0
	old, err := a.typeIfMatch(c.Name, cond)
	if err != nil {
		return err
	}
	if denied := a.PrincipalNamed(a.Actor).CheckTypeDefaults(a.Namespace, c.Name, entry.CopyOrZero(old).Defaults, nil); denied != nil {
		return denied
	}

	for _, key := range declarations {
		a.declarations.Remove(key)
	}
	if old != nil {
		a.rows.Remove(old.Key())
		a.owners.Remove("type", a.Namespace, c.Name)
	}
	a.Events.Emit(job.TypeDeleted, a.NamespacedKey(c.Name), "")
	return nil
}

func (a *typeApplier) setDeclarations(c *command.SetDeclarations) *job.Error {
	for _, d := range c.Set {
		d.Namespace = a.Namespace
		d.DeclaredAt = a.Now
		a.declarations.Put(d.Key(), &d)
	}
	for _, d := range c.Remove {
		if key := model.DeclarationKey(a.Namespace, d.Type, d.Queue); a.declarations.Row(key) != nil {
			a.declarations.Remove(key)
		}
	}
	return nil
}

// pauseOrResumeType pauses or resumes a job type. Pausing an undefined type creates it.
func (a *typeApplier) pauseOrResumeType(c *command.PauseJobType) *job.Error {
	cond := c.Precondition
	cond.MustExist = cond.MustExist || !c.Paused // only an existing type can be resumed, so old is not nil in that case
	old, err := a.typeIfMatch(c.Name, cond)
	if err != nil {
		return err
	}
	if !c.Paused && (!old.Paused || entry.IsStaleResume(c.Until, old.PausedUntil)) {
		return nil
	}
	if c.Paused && old != nil && old.Paused && a.ShortensPause(c.Until, old.PausedUntil) {
		return nil
	}

	next := a.newTypeRevision(c.Name, old)
	next.Paused = c.Paused
	event := job.TypeResumed
	if c.Paused {
		event = job.TypePaused
		next.PauseReason = c.Reason
		next.PausedUntil = c.Until
		next.PausedBy = a.Actor
		if old == nil || !old.Paused {
			next.PausedAt = a.Now
		}
	} else {
		next.PausedAt = 0
		next.PauseReason = ""
		next.PausedUntil = 0
		next.PausedBy = ""
	}

	a.rows.Put(next.Key(), next)
	a.Events.Emit(event, next.Key(), c.Reason)
	return nil
}

func (a *typeApplier) setCircuit(c *command.SetCircuit) *job.Error {
	if t := a.Catalog.JobTypeByKey(a.NamespacedKey(c.Name)); t != nil && t.CircuitBreaker {
		a.storeCircuit(t, c.Open, record.TruncateEventDetail(c.Reason))
	}
	return nil
}

// storeCircuit opens or closes a type's circuit. It keeps the revision, so that an outage does not
// conflict with an operator's edit.
func (a *typeApplier) storeCircuit(old *model.Type, open bool, reason string) {
	wasOpen := old.CircuitOpenedAt != 0
	if open == wasOpen {
		return
	}
	next := new(*old)
	if open {
		next.CircuitOpenedAt = a.Now
		next.CircuitError = reason
		a.Events.Emit(job.TypeCircuitOpened, next.Key(), "")
	} else {
		next.CircuitOpenedAt = 0
		next.CircuitError = ""
		a.Events.Emit(job.TypeCircuitClosed, next.Key(), reason)
	}
	a.rows.Put(next.Key(), next)
}
