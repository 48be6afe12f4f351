package fsm

import (
	"slices"

	"github.com/orrery-io/orrery/internal/model"
)

// Secret returns an encrypted secret, or nil if there is none with the given key.
func (m *Machine) Secret(key model.Key) *model.Secret {
	m.liveStore.SwapMu.RLock()
	defer m.liveStore.SwapMu.RUnlock()
	row := m.liveStore.Tables.Secrets.Row(key)
	return row
}

// Secrets returns the encrypted secrets of all namespaces, sorted by namespace and name.
func (m *Machine) Secrets() (list []*model.Secret) {
	m.liveStore.SwapMu.RLock()
	m.liveStore.Tables.Secrets.Each(func(_ model.Key, x *model.Secret) { list = append(list, x) })
	m.liveStore.SwapMu.RUnlock()
	slices.SortFunc(list, func(a, b *model.Secret) int { return a.Key().Compare(b.Key()) })
	return list
}
