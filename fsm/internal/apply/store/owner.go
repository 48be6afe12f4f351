package store

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/apply/entry"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

// Owners records which set of declarative resources manages each resource.
type Owners struct {
	*entry.Context
	rows entry.Table[record.ResourceOwner]
}

func (a *Owners) commands() []entry.Handler {
	return []entry.Handler{entry.NoResult(a.setResourceOwner)}
}

// OwnerKey returns the key of the row that names a resource's owner.
func OwnerKey(kind, namespace, name string) model.Key { return model.KeyOf(namespace, kind+"/"+name) }

func (a *Owners) setResourceOwner(c *command.SetResourceOwner) *job.Error {
	if c.Set == "" {
		a.Remove(c.ResourceKind, a.Namespace, c.Name)
		return nil
	}
	row := &record.ResourceOwner{Kind: c.ResourceKind, Namespace: a.Namespace, Name: c.Name, Set: c.Set}
	a.rows.Put(OwnerKey(row.Kind, row.Namespace, row.Name), row)
	return nil
}

// Remove makes a resource unmanaged. Every deletion calls it, so that a resource that is later
// created by hand with the same name is not pruned.
func (a *Owners) Remove(kind, namespace, name string) {
	a.rows.Remove(OwnerKey(kind, namespace, name))
}
