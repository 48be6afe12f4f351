package fsm

import (
	"bytes"
	"fmt"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

// changeTwin patches the desired or reported state of several twins atomically. All changes are
// computed before any is stored.
func (a *entryApplier) changeTwin(c *command.ChangeTwin, r *command.Result) error {
	if problem := model.ValidateTwinState(c.Patch); problem != "" {
		return reject(job.Errorf(job.Invalid, "invalid_twin", "twin state %s", problem))
	}
	changed := make([]*model.Twin, 0, len(c.Agents))
	for _, key := range c.Agents {
		next, err := a.patchedTwin(key, c)
		if err != nil {
			return err
		}
		if next != nil {
			changed = append(changed, next)
		}
	}
	for _, next := range changed {
		a.tables.Twins.Put(next.Key(), next)
		side, event := next.Side(c.Side), job.TwinDesiredSet
		if c.Side == model.TwinReported {
			event = job.TwinReportedSet
		}
		if side.Version == a.index {
			a.events.emit(event, next.Key(), fmt.Sprintf("version %d", side.Version))
		}
	}
	r.AffectedCount = len(changed)
	return nil
}

// patchedTwin returns the twin that results from applying c, or nil if c leaves the twin unchanged.
func (a *entryApplier) patchedTwin(key model.Key, c *command.ChangeTwin) (*model.Twin, error) {
	namespace, id := key.Split()
	if !a.tables.HasNamespace(namespace) {
		return nil, reject(ErrNoNamespace(namespace))
	}
	next := &model.Twin{Namespace: namespace, Agent: id}
	if old, _ := a.tables.Twins.Peek(key); old != nil {
		*next = *old
	}
	side := next.Side(c.Side)
	if !c.Precondition.Holds(side.Version) {
		if side.Version == 0 {
			return nil, reject(ErrNoTwin(id))
		}
		return nil, reject(job.Errorf(job.Conflict, "revision_conflict", "the %s state of agent %s has been modified and is now at version %d", c.Side, id, side.Version).
			WithHint("fetch the twin again and reapply your change"))
	}
	before := side.State
	if c.Replace {
		before = nil
	}
	state := before.MergePatch(c.Patch)
	if len(state) > job.MaxTwinStateBytes {
		return nil, reject(job.Errorf(job.TooLarge, "twin_too_large", "the %s state of agent %s would have %d bytes; the limit is %d", c.Side, id, len(state), job.MaxTwinStateBytes))
	}
	same := side.Version != 0 && bytes.Equal(side.State, state) || side.Version == 0 && !c.Replace && len(state) == len("{}")
	if !same {
		*side = job.TwinState{Version: a.index, State: state, UpdatedAt: a.now, UpdatedBy: a.actor}
	}
	if next.Unconfirmed && a.confirmsReportedState(c, next) {
		same, next.Unconfirmed = false, false
	}
	if a.isValidTwinVersion(c.SeenDesiredVersion) {
		same = same && next.ObservedVersion == c.SeenDesiredVersion && next.Error == c.Error
		next.ObservedVersion, next.Error = c.SeenDesiredVersion, c.Error
	}
	if same || next.Desired.Version == 0 && next.Reported.Version == 0 {
		return nil, nil //nolint:nilnil // nil means that the twin is unchanged
	}
	return next, nil
}

// isValidTwinVersion reports whether the cluster can have issued a version since its last restore
// or recovery. An earlier version may refer to a desired state that was lost.
func (a *entryApplier) isValidTwinVersion(version uint64) bool {
	return version != 0 && version >= a.activeSettings.RestoreIndex && version <= a.index
}

// confirmsReportedState reports whether c shows that t's reported state is current again after a
// restore or recovery.
func (a *entryApplier) confirmsReportedState(c *command.ChangeTwin, t *model.Twin) bool {
	switch {
	case c.Side != model.TwinReported || c.Error != "":
		return false
	case c.SeenDesiredVersion != 0:
		return a.isValidTwinVersion(c.SeenDesiredVersion)
	}
	// A patch without a version may be unrelated to the desired state, such as a sensor reading. It
	// counts only if the agent has never reported a version, as is the case for reports over HTTP.
	return c.Replace || t.ObservedVersion == 0
}

func (a *entryApplier) deleteTwin(c *command.DeleteTwin) error {
	old, _ := a.tables.Twins.Peek(c.Agent)
	if old == nil {
		_, id := c.Agent.Split()
		return reject(ErrNoTwin(id))
	}
	a.tables.Twins.Remove(c.Agent)
	a.events.emit(job.TwinDeleted, c.Agent, "")
	return nil
}

// deleteTwinUnlessDesired deletes the twin of a deleted agent, unless the twin has a desired state.
func (a *entryApplier) deleteTwinUnlessDesired(key model.Key) {
	if old, _ := a.tables.Twins.Peek(key); old != nil && old.Desired.Version == 0 {
		a.tables.Twins.Remove(key)
	}
}

// ErrNoTwin returns the error for an agent that has neither a desired nor a reported state.
func ErrNoTwin(agent string) *job.Error {
	return job.Errorf(job.NotFound, "twin_not_found", "agent %s has no twin", agent).
		WithHint("create one with PATCH /v1/agents/%s/twin/desired; the agent does not need to have connected yet", agent)
}
