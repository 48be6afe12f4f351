package fsm

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

// ownerApplier records which set of declarative resources manages each resource.
type ownerApplier struct {
	*entryContext
	rows table[record.ResourceOwner]
}

func (a *ownerApplier) commands() []commandHandler {
	return []commandHandler{noResult(a.setResourceOwner)}
}

func ownerKey(kind, namespace, name string) model.Key { return model.KeyOf(namespace, kind+"/"+name) }

func (a *ownerApplier) setResourceOwner(c *command.SetResourceOwner) *job.Error {
	if c.Set == "" {
		a.remove(c.ResourceKind, a.namespace, c.Name)
		return nil
	}
	row := &record.ResourceOwner{Kind: c.ResourceKind, Namespace: a.namespace, Name: c.Name, Set: c.Set}
	a.rows.Put(ownerKey(row.Kind, row.Namespace, row.Name), row)
	return nil
}

// remove makes a resource unmanaged. Every deletion calls it, so that a resource that is later
// created by hand with the same name is not pruned.
func (a *ownerApplier) remove(kind, namespace, name string) {
	a.rows.Remove(ownerKey(kind, namespace, name))
}
