package fsm

import (
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/tables"
	"github.com/orrery-io/orrery/internal/access"
	"github.com/orrery-io/orrery/internal/model"
)

// maxTokensPerIdentity limits an identity's unexpired tokens of one kind, because every token stays
// in memory.
const maxTokensPerIdentity = 100

// ErrNoIdentity returns the error for an identity that does not exist.
func ErrNoIdentity(name string) *job.Error {
	return job.Errorf(job.NotFound, "identity_not_found", "identity %q not found", name)
}

// ErrNoToken returns the error for a token ID that does not exist.
func ErrNoToken(id string) *job.Error {
	return job.Errorf(job.NotFound, "token_not_found", "token %q not found", id)
}

func (a *entryApplier) setIdentity(c *command.SetIdentity, r *command.Result) *job.Error {
	next := &model.Identity{Name: c.Name, CreatedAt: a.now, CreatedBy: a.actor}
	if old := a.tables.Identity(c.Name); old != nil {
		*next, r.Existing = *old, true
	}
	if !c.Precondition.Holds(next.Rev) {
		return job.Errorf(job.Conflict, "revision_conflict", "identity %s has been created, modified or deleted since you read it", c.Name).
			WithHint("fetch the identity again and reapply your change")
	}
	for i := range c.Roles {
		if ns := c.Roles[i].Namespace; ns != access.AllNamespaces && ns != job.DefaultNamespace && !a.tables.HasNamespace(ns) {
			return ErrNoNamespace(ns)
		}
	}
	next.Description, next.Roles = c.Description, c.Roles
	a.storeIdentity(next)
	return nil
}

// storeIdentity stores a new version of an identity at a new revision.
func (a *entryApplier) storeIdentity(next *model.Identity) {
	next.Rev, a.accessChanged = a.index, true
	a.tables.Identities.Put(model.Key(next.Name), next)
	if state := a.tables.AccessState(); !state.HadIdentities {
		state.HadIdentities = true
		a.tables.SetAccessState(state)
	}
}

func (a *entryApplier) deleteIdentity(c *command.DeleteIdentity) *job.Error {
	if a.tables.Identity(c.Name) == nil {
		return ErrNoIdentity(c.Name)
	}
	a.tables.Identities.Remove(model.Key(c.Name))
	a.removeOwner("identity", "", c.Name)
	a.tables.Tokens.Each(func(_ model.Key, t *model.Token) {
		if t.Identity == c.Name && t.Kind == model.AgentKeyKind { // an agent has only one key
			a.recordRevokedKey(t.ID, t.Identity)
		}
	})
	tables.RemoveWhere(a.tables.Tokens, func(t *model.Token) bool { return t.Identity == c.Name })
	tables.RemoveWhere(a.tables.JoinTokens, func(t *model.JoinToken) bool { return t.CreatedBy == c.Name })
	a.accessChanged = true
	return nil
}

// removeRolesInNamespace removes the role bindings for a deleted namespace, so that they do not apply
// to a later namespace with the same name.
func (a *entryApplier) removeRolesInNamespace(namespace string) {
	matches := func(b model.RoleBinding) bool { return b.Namespace == namespace }
	for _, old := range rowsWhere(a.tables.Identities, func(x *model.Identity) bool { return slices.ContainsFunc(x.Roles, matches) }) {
		next := new(*old)
		next.Roles = slices.DeleteFunc(slices.Clone(next.Roles), matches)
		a.storeIdentity(next)
	}
}

func (a *entryApplier) createToken(c *command.CreateToken) *job.Error {
	next := new(c.Token)
	switch {
	case a.tables.Token(next.ID) != nil:
		return nil
	case next.Kind == model.TokenKindSession:
		return a.createSession(c)
	case a.tables.Identity(next.Identity) == nil:
		return ErrNoIdentity(next.Identity)
	}
	count := countWhere(a.tables.Tokens, func(t *model.Token) bool {
		return t.Identity == next.Identity && t.Kind == next.Kind && !t.ExpiredAt(a.now)
	})
	if count >= maxTokensPerIdentity {
		return job.Errorf(job.Conflict, "too_many_tokens", "identity %s already has %d tokens, which is the limit", next.Identity, count).
			WithHint("revoke a token that you no longer need")
	}
	tables.RemoveWhere(a.tables.Tokens, func(t *model.Token) bool { return t.ExpiredAt(a.now) })
	next.CreatedAt, next.CreatedBy = a.now, a.actor
	if c.ExpiresIn > 0 {
		next.ExpiresAt = a.now.Add(c.ExpiresIn)
	}
	a.tables.Tokens.Put(model.Key(next.ID), next)
	return nil
}

func (a *entryApplier) revokeToken(c *command.RevokeToken) *job.Error {
	switch old := a.tables.Token(c.ID); {
	case old == nil:
		return ErrNoToken(c.ID)
	case old.Kind == model.AgentKeyKind:
		a.recordRevokedKey(c.ID, old.Identity)
	}
	a.tables.Tokens.Remove(model.Key(c.ID))
	tables.RemoveWhere(a.tables.Tokens, func(t *model.Token) bool { return t.Parent == c.ID })
	a.accessChanged = true
	return nil
}
