package fsm

import (
	"fmt"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

// typeApplier owns the definitions of job types.
type typeApplier struct {
	*entryContext
	rows table[model.Type]

	owners *ownerApplier
}

func (a *typeApplier) commands() []commandHandler {
	return []commandHandler{
		withResult(a.setType),
		noResult(a.deleteType),
		noResult(a.pauseOrResumeType),
		noResult(a.setCircuit),
	}
}

// typeIfMatch returns the job type with the given name, or nil if the type is not defined. It
// returns a rejection if the precondition cond is not met.
func (a *typeApplier) typeIfMatch(name string, cond command.Precondition) (*model.Type, *job.Error) {
	t := a.catalog.JobTypeByKey(a.namespacedKey(name))
	rev := copyOrZero(t).Rev
	switch {
	case cond.Holds(rev):
		return t, nil
	case t == nil:
		return nil, ErrNoType(name)
	default:
		return nil, errRevisionConflict("job type", name, rev)
	}
}

// ErrNoType returns the error for a job type that has no definition.
func ErrNoType(name string) *job.Error {
	e := *job.ErrTypeNotFound
	e.Message = fmt.Sprintf("job type %q is not defined", name)
	return &e
}

// setType creates or replaces the definition of a job type.
func (a *typeApplier) setType(c *command.SetJobType, r *command.Result) *job.Error {
	old, err := a.typeIfMatch(c.Name, c.Precondition)
	if err != nil {
		return err
	}
	if denied := a.principalNamed(a.actor).CheckTypeDefaults(a.namespace, c.Name, a.typeDefaults(a.namespace, c.Name), c.Spec.Defaults); denied != nil {
		return denied
	}
	next, detail := a.newTypeRevision(c.Name, old), "changed"
	r.Existing = old != nil
	if old == nil {
		detail = "created"
	} else if model.TypeSpecsEqual(&old.TypeSpec, &c.Spec) {
		return nil
	}
	next.TypeSpec, next.UpdatedBy = c.Spec, a.actor
	a.rows.Put(next.Key(), next)
	a.events.emit(job.TypeSet, next.Key(), detail)
	if !next.CircuitBreaker {
		a.storeCircuit(next, false, "the circuit breaker was turned off")
	}
	return nil
}

// newTypeRevision returns a copy of the old job type at a new revision, or a new job type if old is
// nil. It does not store the result.
func (a *typeApplier) newTypeRevision(name string, old *model.Type) *model.Type {
	next := &model.Type{Namespace: a.namespace, Name: name, CreatedAt: a.now}
	if old != nil {
		*next = *old
	}
	next.Rev, next.UpdatedAt = a.index, a.now
	return next
}

func (a *typeApplier) deleteType(c *command.DeleteJobType) *job.Error {
	cond := c.Precondition
	cond.MustExist = true
	old, err := a.typeIfMatch(c.Name, cond)
	if err != nil {
		return err
	}
	if denied := a.principalNamed(a.actor).CheckTypeDefaults(a.namespace, c.Name, old.Defaults, nil); denied != nil {
		return denied
	}
	a.rows.Remove(old.Key())
	a.owners.remove("type", a.namespace, c.Name)
	a.events.emit(job.TypeDeleted, old.Key(), "")
	return nil
}

// pauseOrResumeType pauses or resumes a job type. Pausing an undefined type creates it.
func (a *typeApplier) pauseOrResumeType(c *command.PauseJobType) *job.Error {
	cond := c.Precondition
	cond.MustExist = cond.MustExist || !c.Paused
	old, err := a.typeIfMatch(c.Name, cond)
	if err != nil {
		return err
	}
	if !c.Paused && (!old.Paused || isStaleResume(c.Until, old.PausedUntil)) {
		return nil
	}
	next, event := a.newTypeRevision(c.Name, old), job.TypeResumed
	next.Paused, next.PauseReason, next.PausedUntil, next.PausedBy = c.Paused, c.Reason, c.Until, a.actor
	if c.Paused {
		event = job.TypePaused
		if old == nil || !old.Paused {
			next.PausedAt = a.now
		}
	} else {
		next.PausedAt, next.PauseReason, next.PausedUntil, next.PausedBy = 0, "", 0, ""
	}
	a.rows.Put(next.Key(), next)
	a.events.emit(event, next.Key(), c.Reason)
	return nil
}

func (a *typeApplier) setCircuit(c *command.SetCircuit) *job.Error {
	if t := a.catalog.JobTypeByKey(a.namespacedKey(c.Name)); t != nil && t.CircuitBreaker {
		a.storeCircuit(t, c.Open, record.TruncateEventDetail(c.Reason))
	}
	return nil
}

// storeCircuit opens or closes a type's circuit. It keeps the revision, so that an outage does not
// conflict with an operator's edit.
func (a *typeApplier) storeCircuit(old *model.Type, open bool, reason string) {
	if open == (old.CircuitOpenedAt != 0) {
		return
	}
	next := new(*old)
	if open {
		next.CircuitOpenedAt, next.CircuitError = a.now, reason
		a.events.emit(job.TypeCircuitOpened, next.Key(), "")
	} else {
		next.CircuitOpenedAt, next.CircuitError = 0, ""
		a.events.emit(job.TypeCircuitClosed, next.Key(), reason)
	}
	a.rows.Put(next.Key(), next)
}
