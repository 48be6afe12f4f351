package agents

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/apply/entry"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/tokenid"
)

// watchTokenApplier owns watch tokens. It does not check their jobs and runs, because every use of a token does.
type watchTokenApplier struct {
	*entry.Context
	rows entry.Table[model.WatchToken]
}

func (a *watchTokenApplier) commands() []entry.Handler {
	return []entry.Handler{entry.NoResult(a.create), entry.NoResult(a.revoke), entry.NoResult(a.prune)}
}

func (a *watchTokenApplier) create(c *command.CreateWatchToken) *job.Error {
	token := new(c.Token)
	token.Namespace = a.Namespace
	token.CreatedBy = a.Actor
	token.RestoreIndex = a.Settings.RestoreIndex
	a.rows.Put(model.Key(tokenid.Of(token.Hash)), token)
	return nil
}

func (a *watchTokenApplier) revoke(c *command.RevokeWatchToken) *job.Error {
	token := entry.Load(a.rows.Get, model.Key(c.ID))
	if token == nil || token.Namespace != a.Namespace {
		return fact.WatchTokenNotFound.Reject(c.ID)
	}
	if caller := a.PrincipalNamed(a.Actor); token.CreatedBy != a.Actor && !a.OperatesNamespace(caller) {
		return caller.DeniedFor(access.Operate, fact.WatchTokenOfOther.Text())
	}

	a.rows.Remove(model.Key(c.ID))
	a.RevokedWatchTokens = append(a.RevokedWatchTokens, c.ID)
	return nil
}

func (a *watchTokenApplier) prune(c *command.PruneWatchTokens) *job.Error {
	for _, id := range c.IDs {
		a.rows.Remove(model.Key(id))
	}
	return nil
}
