package fsm

import (
	"cmp"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

// JoinToken returns the join token with the given ID, or nil if there is none. It may have expired.
func (m *Machine) JoinToken(id string) *model.JoinToken {
	m.liveStore.SwapMu.RLock()
	defer m.liveStore.SwapMu.RUnlock()
	return m.liveStore.Tables.JoinToken(id)
}

// JoinTokens returns a namespace's join tokens that are unexpired at the given time, sorted by ID.
func (m *Machine) JoinTokens(namespace string, now job.Time) (list []*model.JoinToken) {
	m.liveStore.SwapMu.RLock()
	m.liveStore.Tables.JoinTokens.Each(func(_ model.Key, t *model.JoinToken) {
		if t.Namespace == namespace && t.ExpiresAt > now {
			list = append(list, t)
		}
	})
	m.liveStore.SwapMu.RUnlock()
	slices.SortFunc(list, func(a, b *model.JoinToken) int { return cmp.Compare(a.ID, b.ID) })
	return list
}

// Enrollment returns an agent's enrollment, or nil if there is none.
func (m *Machine) Enrollment(agent model.Key) *model.Enrollment {
	m.liveStore.SwapMu.RLock()
	defer m.liveStore.SwapMu.RUnlock()
	return m.liveStore.Tables.Enrollment(agent)
}

// Enrollments returns a namespace's enrollments, sorted by agent ID.
func (m *Machine) Enrollments(namespace string) []*model.Enrollment {
	m.liveStore.SwapMu.RLock()
	defer m.liveStore.SwapMu.RUnlock()
	return m.selectEnrollments(func(e *model.Enrollment) bool { return e.Namespace == namespace })
}

// AbandonedEnrollments returns the keys of the enrollments that were created before the given time
// and that command.PruneEnrollments would delete.
func (m *Machine) AbandonedEnrollments(before job.Time) (keys []string) {
	m.liveStore.SwapMu.RLock()
	defer m.liveStore.SwapMu.RUnlock()
	for _, e := range m.selectEnrollments(func(e *model.Enrollment) bool { return e.Ephemeral && e.CreatedAt <= before }) {
		if isAbandoned(m.liveStore.Tables, e) {
			keys = append(keys, string(e.Key()))
		}
	}
	return keys
}

// selectEnrollments returns the matching enrollments, sorted by key. The caller must hold SwapMu.
func (m *Machine) selectEnrollments(match func(*model.Enrollment) bool) (list []*model.Enrollment) {
	var keys []model.Key
	m.liveStore.Tables.Enrollments.Each(func(key model.Key, e *model.Enrollment) {
		if match(e) {
			keys = append(keys, key)
		}
	})
	slices.SortFunc(keys, model.Key.Compare)
	for _, key := range keys {
		if e := m.liveStore.Tables.Enrollment(key); e != nil {
			list = append(list, e)
		}
	}
	return list
}

// CheckEnrollment returns the existing enrollment if c repeats an earlier command, nil if c would
// create an enrollment, or the error that would reject c.
func (m *Machine) CheckEnrollment(namespace string, c *command.EnrollAgent, now job.Time) (*model.Enrollment, *job.Error) {
	m.liveStore.SwapMu.RLock()
	defer m.liveStore.SwapMu.RUnlock()
	return checkEnrollment(m.liveStore.Tables, namespace, c, now)
}
