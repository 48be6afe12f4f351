package fsm

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/apply/agents"
	"github.com/orrery-io/orrery/fsm/internal/apply/entry"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/wording"
)

// JoinToken returns the join token with the given ID, or nil if there is none. It may have expired.
func (m *Machine) JoinToken(id string) *model.JoinToken {
	return m.memory().JoinToken(id)
}

// JoinTokens returns a namespace's join tokens that are unexpired at the given time, sorted by ID.
func (m *Machine) JoinTokens(namespace string, now job.Time) []*model.JoinToken {
	return entry.RowsWhere(m.memory().JoinTokens, func(token *model.JoinToken) bool {
		return token.Namespace == namespace && token.ExpiresAt > now
	})
}

// Enrollment returns an agent's enrollment, or nil if there is none.
func (m *Machine) Enrollment(agent model.Key) *model.Enrollment {
	return m.memory().Enrollment(agent)
}

// Enrollments returns a namespace's enrollments, sorted by agent ID.
func (m *Machine) Enrollments(namespace string) []*model.Enrollment {
	return m.selectEnrollments(func(e *model.Enrollment) bool { return e.Namespace == namespace })
}

// AbandonedEnrollments returns the keys of the enrollments that were created before the given time
// and that command.PruneEnrollments would delete.
func (m *Machine) AbandonedEnrollments(before job.Time) (keys []string) {
	isOldEphemeral := func(e *model.Enrollment) bool { return e.Ephemeral && e.CreatedAt <= before }
	for _, e := range m.selectEnrollments(isOldEphemeral) {
		if agents.IsAbandoned(m.memory(), e) {
			keys = append(keys, string(e.Key()))
		}
	}
	return keys
}

// selectEnrollments returns the matching enrollments, sorted by key.
func (m *Machine) selectEnrollments(match func(*model.Enrollment) bool) (enrollments []*model.Enrollment) {
	set := m.memory()
	for _, key := range entry.KeysWhere(set.Enrollments, match) {
		if e := set.Enrollment(key); e != nil {
			enrollments = append(enrollments, e)
		}
	}
	return enrollments
}

// CheckEnrollment returns the existing enrollment if c repeats an earlier command, nil if c would
// create an enrollment, or the error that would reject c.
func (m *Machine) CheckEnrollment(namespace string, c *command.EnrollAgent, now job.Time) (*model.Enrollment, *job.Error) {
	existing, err := agents.CheckEnrollment(m.memory(), namespace, c, now)
	return existing, wording.Error(err)
}
