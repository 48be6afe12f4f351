package fsm

import (
	"math"
	"slices"

	"github.com/orrery-io/orrery/internal/model"
)

// Alert returns an alert, or nil if there is none with the given key.
func (m *Machine) Alert(key model.Key) *model.Alert {
	m.liveStore.SwapMu.RLock()
	defer m.liveStore.SwapMu.RUnlock()
	row := m.liveStore.Tables.Alerts.Row(key)
	return row
}

// Alerts returns the alerts of all namespaces, sorted by namespace and name.
func (m *Machine) Alerts() (list []*model.Alert) {
	m.liveStore.SwapMu.RLock()
	m.liveStore.Tables.Alerts.Each(func(_ model.Key, x *model.Alert) { list = append(list, x) })
	m.liveStore.SwapMu.RUnlock()
	slices.SortFunc(list, func(a, b *model.Alert) int { return a.Key().Compare(b.Key()) })
	return list
}

// minAlertCursor is like MinTriggerCursor, for the alerts that watch events.
func (m *Machine) minAlertCursor() uint64 {
	cursor := uint64(math.MaxUint64)
	for _, a := range m.Alerts() {
		if a.WatchesEvents() {
			cursor = min(cursor, a.State.Cursor)
		}
	}
	return cursor
}
