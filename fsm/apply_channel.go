package fsm

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

// channelApplier owns notification channels.
type channelApplier struct {
	*entryContext
	rows table[model.Channel]

	owners *ownerApplier
	alerts *alertApplier
}

func (a *channelApplier) commands() []commandHandler {
	return []commandHandler{withResult(a.setChannel), noResult(a.deleteChannel)}
}

func (a *channelApplier) setChannel(c *command.SetChannel, r *command.Result) *job.Error {
	next := &model.Channel{Namespace: a.namespace, Name: c.Name, ChannelSpec: c.Spec, UpdatedAt: a.now, UpdatedBy: a.actor}
	if len(next.To) == 0 {
		next.To = nil
	}
	r.Existing = a.rows.Row(next.Key()) != nil
	if !r.Existing && countInNamespace(a.rows, a.namespace) >= job.MaxChannelsPerNamespace {
		return errTooMany("channel", job.MaxChannelsPerNamespace)
	}
	a.rows.Put(next.Key(), next)
	return nil
}

func (a *channelApplier) deleteChannel(c *command.DeleteChannel) *job.Error {
	key := a.namespacedKey(c.Name)
	if a.rows.Row(key) == nil {
		return model.ErrNoChannel(c.Name)
	}
	if err := a.alerts.checkChannelUnused(c.Name); err != nil {
		return err
	}
	a.rows.Remove(key)
	a.owners.remove("channel", a.namespace, c.Name)
	return nil
}
