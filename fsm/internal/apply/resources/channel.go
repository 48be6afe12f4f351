package resources

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/apply/entry"
	"github.com/orrery-io/orrery/fsm/internal/apply/store"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/model"
)

// channelApplier owns notification channels.
type channelApplier struct {
	*entry.Context
	rows entry.Table[model.Channel]

	owners *store.Owners
	alerts *alertApplier
}

func (a *channelApplier) commands() []entry.Handler {
	return []entry.Handler{entry.WithResult(a.setChannel), entry.NoResult(a.deleteChannel)}
}

func (a *channelApplier) setChannel(c *command.SetChannel, r *command.Result) *job.Error {
	next := &model.Channel{
		Namespace:   a.Namespace,
		Name:        c.Name,
		ChannelSpec: c.Spec,
		UpdatedAt:   a.Now,
		UpdatedBy:   a.Actor,
		Rev:         a.Index,
	}
	if len(next.To) == 0 {
		next.To = nil
	}

	old := a.rows.Row(next.Key())
	if err := entry.CheckPrecondition(c.Precondition, "channel", c.Name, entry.CopyOrZero(old).Rev); err != nil {
		return err
	}
	r.Existing = old != nil
	if !r.Existing && entry.CountInNamespace(a.rows, a.Namespace) >= job.MaxChannelsPerNamespace {
		return fact.TooManyChannels.Reject(job.MaxChannelsPerNamespace)
	}

	a.rows.Put(next.Key(), next)
	return nil
}

func (a *channelApplier) deleteChannel(c *command.DeleteChannel) *job.Error {
	key := a.NamespacedKey(c.Name)
	old := a.rows.Row(key)
	if old == nil {
		return fact.ChannelNotFound.Reject(c.Name)
	}
	if err := a.alerts.checkChannelUnused(c.Name); err != nil {
		return err
	}
	if err := entry.CheckPrecondition(c.Precondition, "channel", c.Name, old.Rev); err != nil {
		return err
	}

	a.rows.Remove(key)
	a.owners.Remove("channel", a.Namespace, c.Name)
	return nil
}
