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
	old := a.tables.Channels.Row(next.Key())
	if r.Existing = old != nil; !r.Existing {
		count := 0
		a.tables.Channels.Each(func(_ model.Key, x *model.Channel) {
			if x.Namespace == a.namespace {
				count++
			}
		})
		if count >= job.MaxChannelsPerNamespace {
			return job.Errorf(job.Conflict, "too_many_channels", "the namespace already has %d channels, which is the limit", count).
				WithHint("delete a channel that you no longer need")
		}
	}
	a.tables.Channels.Put(next.Key(), next)
	return nil
}

func (a *entryApplier) deleteChannel(c *command.DeleteChannel) *job.Error {
	key := model.KeyOf(a.namespace, c.Name)
	if old := a.tables.Channels.Row(key); old == nil {
		return model.ErrNoChannel(c.Name)
	}
	if err := a.checkChannelUnused(c.Name); err != nil {
		return err
	}
	a.tables.Channels.Remove(key)
	a.removeOwner("channel", a.namespace, c.Name)
	return nil
}
