package fsm

import (
	"context"
	"fmt"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/schema"
)

// Twin returns the twin of an agent, nil when there is none.
func (m *Machine) Twin(agent job.Key) *job.Twin {
	m.swapMu.RLock()
	defer m.swapMu.RUnlock()
	t, _ := m.state.tables.Twins.Peek(agent)
	return t
}

// Twins returns all twins, by namespace and agent.
func (m *Machine) Twins() []*job.Twin {
	m.swapMu.RLock()
	defer m.swapMu.RUnlock()
	var list []*job.Twin
	m.state.tables.Twins.Each(func(_ job.Key, t *job.Twin) { list = append(list, t) })
	slices.SortFunc(list, func(a, b *job.Twin) int { return a.Key().Compare(b.Key()) })
	return list
}

// ErrNoTwin says that nothing is known of what an agent should be, nor has it said what it is.
func ErrNoTwin(agent string) *job.Error {
	return job.Errorf(job.NotFound, "twin_not_found", "agent %s has no twin", agent).
		WithHint("PATCH /v1/agents/%s/twin/desired makes one, also before the agent comes", agent)
}

// checkTwins reads the twins of a backup.
func (c *consistencyChecker) checkTwins(ctx context.Context, s *dbView) error {
	if s.version < schema.Twins {
		return nil
	}
	return eachNamedDoc(ctx, s, "SELECT name, doc FROM twins", func(key job.Key, t *job.Twin) error {
		invalid := job.ValidateName(t.Agent) != "" || t.SeenVersion > c.index || len(t.Error) > job.MaxTwinError
		for _, side := range []*job.TwinState{&t.Desired, &t.Reported} {
			if t.Key() != key || side.Version > c.index || len(side.State) > 0 && !side.State.Valid() {
				return fmt.Errorf("twin %.40q has another name, a version from the future or a state that is not JSON", key)
			}
			invalid = invalid || !validTimes(side.UpdatedAt) || (side.Version == 0) != (len(side.State) == 0) ||
				side.Version != 0 && job.ValidateTwinState(side.State) != ""
		}
		c.reportKey("twin", key, problemIf(invalid, "has an invalid name, version, timestamp or state"), "delete it with `orrery twin rm` and set it again")
		return nil
	})
}
