package agents

import (
	"bytes"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/apply/entry"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/validate"
)

// TwinApplier owns the desired and reported state of agents.
type TwinApplier struct {
	*entry.Context
	rows      entry.Table[model.Twin]
	findAgent entry.Lookup[model.Agent]
}

func (a *TwinApplier) commands() []entry.Handler {
	return []entry.Handler{entry.WithResult(a.changeTwin), entry.NoResult(a.deleteTwin)}
}

// changeTwin patches the desired or reported state of several twins atomically. All changes are
// computed before any is stored.
func (a *TwinApplier) changeTwin(c *command.ChangeTwin, r *command.Result) *job.Error {
	if validate.TwinState(c.Patch) != "" {
		return fact.InvalidTwin.Reject()
	}

	changed := make([]*model.Twin, 0, len(c.Agents))
	for _, key := range c.Agents {
		next, err := a.patchedTwin(key, c)
		if err != nil {
			return err
		}
		if next != a.rows.Row(key) { // patchedTwin returns the stored row if nothing changes
			changed = append(changed, next)
		}
	}

	for _, next := range changed {
		a.putTwin(next, c.Side)
	}
	r.AffectedCount = len(changed)
	return nil
}

// putTwin stores a twin and emits the event for the side that changed. The reported side includes
// the observed version, the error and the Unconfirmed flag, because they affect convergence.
func (a *TwinApplier) putTwin(t *model.Twin, side model.TwinSide) {
	a.rows.Put(t.Key(), t)
	event := job.TwinDesiredSet
	if side == model.TwinReported {
		event = job.TwinReportedSet
	}
	a.Events.Emit(event, t.Key(), fact.Version.Text(t.Side(side).Version))
}

// requireTwinConfirmation marks the twin of an agent that has opened a new session as unconfirmed.
// The session may belong to a new process, on a device that has lost its state.
func (a *TwinApplier) requireTwinConfirmation(key model.Key) {
	old := a.rows.Row(key)
	if old == nil {
		return
	}
	next := *old
	if next.RequireConfirmation() {
		a.putTwin(&next, model.TwinReported)
	}
}

// patchedTwin returns the twin that results from applying c. If c changes nothing, that is
// the stored row itself, which may be absent.
func (a *TwinApplier) patchedTwin(key model.Key, c *command.ChangeTwin) (*model.Twin, *job.Error) {
	namespace, id := key.Split()
	if !a.Catalog.HasNamespace(namespace) {
		return nil, fact.NamespaceNotFound.Reject(namespace)
	}
	if c.Session != "" {
		agent := a.findAgent(key)
		if agent == nil || agent.Session != c.Session {
			return nil, fact.StaleSession.Reject(id)
		}
	}

	next := &model.Twin{Namespace: namespace, Agent: id}
	if old := a.rows.Row(key); old != nil {
		*next = *old
	}
	side := next.Side(c.Side)
	if !c.Precondition.Holds(side.Version) {
		if side.Version == 0 {
			return nil, fact.TwinNotFound.Reject(id)
		}
		return nil, fact.TwinModified.Reject(c.Side, id, side.Version)
	}

	base := side.State
	if c.Replace {
		base = nil
	}
	state := base.MergePatch(c.Patch)
	if len(state) > job.MaxTwinStateBytes {
		return nil, fact.TwinTooLarge.Reject(c.Side, id, len(state), job.MaxTwinStateBytes)
	}

	isUnchanged := bytes.Equal(side.State, state)
	if side.Version == 0 { // an empty patch does not create a side that was never set, but a replacement does
		isUnchanged = !c.Replace && len(state) == len("{}")
	}
	if !isUnchanged {
		*side = job.TwinState{Version: a.Index, State: state, UpdatedAt: a.Now, UpdatedBy: a.Actor}
	}

	if next.Unconfirmed && a.confirmsReportedState(c, next) {
		isUnchanged = false
		next.Unconfirmed = false
	}
	if a.recordObservedVersion(next, c) {
		isUnchanged = false
	}

	isEmpty := next.Desired.Version == 0 && next.Reported.Version == 0
	if isUnchanged || isEmpty {
		return a.rows.Row(key), nil
	}
	return next, nil
}

// recordObservedVersion stores in next the desired version and the error that the agent reports in c.
func (a *TwinApplier) recordObservedVersion(next *model.Twin, c *command.ChangeTwin) (changed bool) {
	if !a.isValidTwinVersion(c.SeenDesiredVersion) {
		return false
	}

	failure := c.Error
	if next.Desired.Version == 0 {
		failure = "" // the desired state was deleted, so no later report would clear the error
	}
	changed = next.ObservedVersion != c.SeenDesiredVersion || next.Error != failure
	next.ObservedVersion = c.SeenDesiredVersion
	next.Error = failure
	return changed
}

// isValidTwinVersion reports whether the cluster can have issued a version since its last restore
// or recovery. An earlier version may refer to a desired state that was lost.
func (a *TwinApplier) isValidTwinVersion(version uint64) bool {
	return version != 0 && version >= a.Settings.RestoreIndex && version <= a.Index
}

// confirmsReportedState reports whether c shows that t's reported state is current.
func (a *TwinApplier) confirmsReportedState(c *command.ChangeTwin, t *model.Twin) bool {
	switch {
	case c.Side != model.TwinReported || c.Error != "":
		return false
	case c.SeenDesiredVersion != 0:
		return a.isValidTwinVersion(c.SeenDesiredVersion)
	case c.Replace:
		return true
	}
	// A patch without a version may be unrelated to the desired state, such as a sensor reading. It
	// counts only if it contains all desired values itself.
	return t.Desired.Version != 0 && c.Patch.Difference(t.Desired.State) == nil
}

func (a *TwinApplier) deleteTwin(c *command.DeleteTwin) *job.Error {
	old := a.rows.Row(c.Agent)
	if old == nil {
		_, id := c.Agent.Split()
		return fact.TwinNotFound.Reject(id)
	}
	a.rows.Remove(c.Agent)
	a.Events.Emit(job.TwinDeleted, c.Agent, "")
	return nil
}

// deleteTwinUnlessDesired deletes the twin of a deleted agent, unless the twin has a desired state.
func (a *TwinApplier) deleteTwinUnlessDesired(key model.Key) {
	if old := a.rows.Row(key); old != nil && old.Desired.Version == 0 {
		a.rows.Remove(key)
	}
}

// RebaseTwins raises the versions of twins to this entry's log index after a restore or recovery. Agents may
// hold later versions that the cluster has lost, so each agent must receive and confirm the stored ones again.
func (a *TwinApplier) RebaseTwins() {
	for _, old := range entry.AllRows(a.rows) {
		next := new(*old)
		model.RebaseTwin(next, a.Index)
		a.rows.Put(next.Key(), next)
	}
}
