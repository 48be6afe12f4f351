package fsm

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/internal/apply/entry"
	"github.com/orrery-io/orrery/internal/model"
)

// Identity returns the identity with the given name, or nil if there is none.
func (m *Machine) Identity(name string) *model.Identity {
	return m.memory().Identity(name)
}

// Identities returns all identities, sorted by name.
func (m *Machine) Identities() []*model.Identity {
	return entry.AllRows(m.memory().Identities)
}

// Token returns the token with the given ID, or nil if there is none. The token may have expired.
func (m *Machine) Token(id string) *model.Token {
	return m.memory().Token(id)
}

// Tokens returns all tokens, sorted by ID. Some of them may have expired.
func (m *Machine) Tokens() []*model.Token {
	return entry.AllRows(m.memory().Tokens)
}

// AccessChanged returns a channel that is closed when an identity next changes, a token is revoked or
// the whole state is replaced.
func (m *Machine) AccessChanged() <-chan struct{} { return m.accessSignal.WaitChan() }

// WatchTokenChanged returns a channel that is closed when a watch token is revoked or the whole state is
// replaced. Occasionally, the revocation of another token closes it too.
func (m *Machine) WatchTokenChanged(id string) <-chan struct{} {
	return m.watchSignals.For(id).WaitChan()
}

// NamespaceCreatedAt returns the time and log index of a namespace's creation. Both are zero for the
// default namespace and for one that does not exist.
func (m *Machine) NamespaceCreatedAt(name string) (at job.Time, index uint64) {
	if row := m.memory().Namespaces.Row(model.Key(name)); row != nil {
		return row.CreatedAt, row.CreatedIndex
	}
	return 0, 0
}
