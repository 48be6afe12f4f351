package fsm

import (
	"github.com/orrery-io/orrery/fsm/internal/apply/entry"
	"github.com/orrery-io/orrery/fsm/internal/apply/store"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/textutil"
)

// ResourceOwner returns the set that manages a resource, or "" if there is none.
func (m *Machine) ResourceOwner(kind, namespace, name string) string {
	return entry.CopyOrZero(m.memory().ResourceOwners.Row(store.OwnerKey(kind, namespace, name))).Set
}

// ResourcesInSet returns the resources that a set manages, in no particular order.
func (m *Machine) ResourcesInSet(set string) []*record.ResourceOwner {
	return entry.RowsWhere(m.memory().ResourceOwners, func(x *record.ResourceOwner) bool { return x.Set == set })
}

// DeletedWithNamespace describes the configuration that deleting a namespace would also delete, as in
// ["2 secrets", "1 limit"].
func (m *Machine) DeletedWithNamespace(name string) (descriptions []string) {
	add := func(count int64, noun string) {
		if count > 0 {
			descriptions = append(descriptions, textutil.FormatCount(count, noun))
		}
	}

	set := m.memory()
	var queues int64
	for _, q := range set.Queues.All() {
		if q.Namespace == name && q.Retention != nil {
			queues++
		}
	}

	add(entry.CountInNamespace(set.Secrets, name), "secret")
	add(entry.CountInNamespace(set.Limits, name), "limit")
	add(entry.CountInNamespace(set.Twins, name), "twin")
	add(entry.CountInNamespace(set.Enrollments, name), "enrolled agent")
	add(queues, "configured queue")
	add(entry.CountWhere(set.JoinTokens, func(x *model.JoinToken) bool { return x.Namespace == name }), "join token")
	return descriptions
}

// Namespace returns a namespace's row. It returns nil for an unknown namespace and for the default one.
func (m *Machine) Namespace(name string) *model.Namespace {
	return m.memory().Namespaces.Row(model.Key(name))
}

// Secret returns an encrypted secret, or nil if there is none with the given key.
func (m *Machine) Secret(key model.Key) *model.Secret {
	return m.memory().Secrets.Row(key)
}

// Secrets returns the encrypted secrets of all namespaces, sorted by namespace and name.
func (m *Machine) Secrets() []*model.Secret {
	return entry.AllRows(m.memory().Secrets)
}

// Channel returns a channel, or nil if there is none with the given key.
func (m *Machine) Channel(key model.Key) *model.Channel {
	return m.memory().Channels.Row(key)
}

// Channels returns the channels of a namespace, sorted by name.
func (m *Machine) Channels(namespace string) []*model.Channel {
	return entry.RowsWhere(m.memory().Channels, func(x *model.Channel) bool { return x.Namespace == namespace })
}

// Alert returns an alert, or nil if there is none with the given key.
func (m *Machine) Alert(key model.Key) *model.Alert {
	return m.memory().Alerts.Row(key)
}

// Alerts returns the alerts of all namespaces, sorted by namespace and name.
func (m *Machine) Alerts() []*model.Alert {
	return entry.AllRows(m.memory().Alerts)
}
