package fsm

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

func (a *entryApplier) setChannel(c *command.SetChannel, r *command.Result) *job.Error {
	next := &model.Channel{Namespace: a.namespace, Name: c.Name, ChannelSpec: c.Spec, UpdatedAt: a.now, UpdatedBy: a.actor}
	if len(next.To) == 0 {
		next.To = nil
	}
	r.Existing = a.tables.Channels.Row(next.Key()) != nil
	if !r.Existing && countInNamespace(a.tables.Channels, a.namespace) >= job.MaxChannelsPerNamespace {
		return errTooMany("channel", job.MaxChannelsPerNamespace)
	}
	a.tables.Channels.Put(next.Key(), next)
	return nil
}

func (a *entryApplier) deleteChannel(c *command.DeleteChannel) *job.Error {
	key := a.namespacedKey(c.Name)
	if a.tables.Channels.Row(key) == nil {
		return model.ErrNoChannel(c.Name)
	}
	if err := a.checkChannelUnused(c.Name); err != nil {
		return err
	}
	a.tables.Channels.Remove(key)
	a.removeOwner("channel", a.namespace, c.Name)
	return nil
}
