package fsm

import (
	"cmp"
	"slices"

	"github.com/orrery-io/orrery/internal/model"
)

// Channel returns a channel, or nil if there is none with the given key.
func (m *Machine) Channel(key model.Key) *model.Channel {
	m.liveStore.SwapMu.RLock()
	defer m.liveStore.SwapMu.RUnlock()
	row := m.liveStore.Tables.Channels.Row(key)
	return row
}

// Channels returns the channels of a namespace, sorted by name.
func (m *Machine) Channels(namespace string) (list []*model.Channel) {
	m.liveStore.SwapMu.RLock()
	m.liveStore.Tables.Channels.Each(func(_ model.Key, x *model.Channel) {
		if x.Namespace == namespace {
			list = append(list, x)
		}
	})
	m.liveStore.SwapMu.RUnlock()
	slices.SortFunc(list, func(a, b *model.Channel) int { return cmp.Compare(a.Name, b.Name) })
	return list
}
