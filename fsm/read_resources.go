package fsm

import (
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/textutil"
)

// ResourceOwner returns the set that manages a resource, or "" if there is none.
func (m *Machine) ResourceOwner(kind, namespace, name string) string {
	m.liveStore.SwapMu.RLock()
	defer m.liveStore.SwapMu.RUnlock()
	if row := m.liveStore.Tables.ResourceOwners.Row(ownerKey(kind, namespace, name)); row != nil {
		return row.Set
	}
	return ""
}

// ResourcesInSet returns the resources that a set manages, in no particular order.
func (m *Machine) ResourcesInSet(set string) (list []*record.ResourceOwner) {
	m.liveStore.SwapMu.RLock()
	defer m.liveStore.SwapMu.RUnlock()
	m.liveStore.Tables.ResourceOwners.Each(func(_ model.Key, row *record.ResourceOwner) {
		if row.Set == set {
			list = append(list, row)
		}
	})
	return list
}

// DeletedWithNamespace describes the configuration that deleting a namespace would also delete, as in
// ["2 secrets", "1 limit"].
func (m *Machine) DeletedWithNamespace(name string) (list []string) {
	m.liveStore.SwapMu.RLock()
	defer m.liveStore.SwapMu.RUnlock()
	add := func(count int64, noun string) {
		if count > 0 {
			list = append(list, textutil.FormatCount(count, noun))
		}
	}
	t := m.liveStore.Tables
	var queues, joinTokens int64
	for _, q := range t.Queues.All() {
		if q.Namespace == name && q.Retention != nil {
			queues++
		}
	}
	t.JoinTokens.Each(func(_ model.Key, x *model.JoinToken) {
		if x.Namespace == name {
			joinTokens++
		}
	})
	add(countInNamespace(t.Secrets.Each, name), "secret")
	add(countInNamespace(t.Limits.Each, name), "limit")
	add(countInNamespace(t.Twins.Each, name), "twin")
	add(countInNamespace(t.Enrollments.Each, name), "enrolled agent")
	add(queues, "configured queue")
	add(joinTokens, "join token")
	return list
}

// Namespace returns a namespace's row. It returns nil for an unknown namespace and for the default one.
func (m *Machine) Namespace(name string) *model.Namespace {
	m.liveStore.SwapMu.RLock()
	defer m.liveStore.SwapMu.RUnlock()
	row := m.liveStore.Tables.Namespaces.Row(model.Key(name))
	return row
}
