package fsm

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

func ownerKey(kind, namespace, name string) model.Key { return model.KeyOf(namespace, kind+"/"+name) }

func (a *entryApplier) setResourceOwner(c *command.SetResourceOwner) *job.Error {
	if c.Set == "" {
		a.removeOwner(c.ResourceKind, a.namespace, c.Name)
		return nil
	}
	row := &record.ResourceOwner{Kind: c.ResourceKind, Namespace: a.namespace, Name: c.Name, Set: c.Set}
	a.tables.ResourceOwners.Put(ownerKey(row.Kind, row.Namespace, row.Name), row)
	return nil
}

// removeOwner makes a resource unmanaged. Every deletion calls it, so that a resource that is later
// created by hand with the same name is not pruned.
func (a *entryApplier) removeOwner(kind, namespace, name string) {
	a.tables.ResourceOwners.Remove(ownerKey(kind, namespace, name))
}
