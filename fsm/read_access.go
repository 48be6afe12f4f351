package fsm

import (
	"cmp"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// Identity returns the identity with the given name, or nil if there is none.
func (m *Machine) Identity(name string) *model.Identity {
	m.liveStore.SwapMu.RLock()
	defer m.liveStore.SwapMu.RUnlock()
	return m.liveStore.Tables.Identity(name)
}

// Identities returns all identities, sorted by name.
func (m *Machine) Identities() (list []*model.Identity) {
	m.liveStore.SwapMu.RLock()
	m.liveStore.Tables.Identities.Each(func(_ model.Key, x *model.Identity) { list = append(list, x) })
	m.liveStore.SwapMu.RUnlock()
	slices.SortFunc(list, func(a, b *model.Identity) int { return cmp.Compare(a.Name, b.Name) })
	return list
}

// Token returns the token with the given ID, or nil if there is none. The token may have expired.
func (m *Machine) Token(id string) *model.Token {
	m.liveStore.SwapMu.RLock()
	defer m.liveStore.SwapMu.RUnlock()
	return m.liveStore.Tables.Token(id)
}

// Tokens returns all tokens, sorted by ID. Some of them may have expired.
func (m *Machine) Tokens() (list []*model.Token) {
	m.liveStore.SwapMu.RLock()
	m.liveStore.Tables.Tokens.Each(func(_ model.Key, x *model.Token) { list = append(list, x) })
	m.liveStore.SwapMu.RUnlock()
	slices.SortFunc(list, func(a, b *model.Token) int { return cmp.Compare(a.ID, b.ID) })
	return list
}

// AccessChanged returns a channel that is closed when an identity next changes, a token is revoked or
// the whole state is replaced.
func (m *Machine) AccessChanged() <-chan struct{} { return m.accessSignal.WaitChan() }

// NamespaceCreatedAt returns the time and log index of a namespace's creation. Both are zero for the
// default namespace and for one that does not exist.
func (m *Machine) NamespaceCreatedAt(name string) (at job.Time, index uint64) {
	m.liveStore.SwapMu.RLock()
	defer m.liveStore.SwapMu.RUnlock()
	if row := m.liveStore.Tables.Namespaces.Row(model.Key(name)); row != nil {
		return row.CreatedAt, row.CreatedIndex
	}
	return 0, 0
}
