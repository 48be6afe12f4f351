package fsm

import (
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/tables"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
)

// identityApplier owns identities, tokens and sessions.
type identityApplier struct {
	*entryContext
	rows           table[model.Identity]
	joinTokens     table[model.JoinToken]
	revokedKeys    table[model.Token]
	tokens         table[model.Token]
	accessState    func() model.AccessState
	setAccessState func(row model.AccessState)

	owners *ownerApplier
}

func (a *identityApplier) commands() []commandHandler {
	return []commandHandler{
		withResult(a.setIdentity),
		noResult(a.deleteIdentity),
		noResult(a.createToken),
		noResult(a.revokeToken),
		noResult(a.recordTokenUse),
	}
}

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

func (a *identityApplier) setIdentity(c *command.SetIdentity, r *command.Result) *job.Error {
	next := &model.Identity{Name: c.Name, CreatedAt: a.now, CreatedBy: a.actor}
	if old := a.catalog.Identity(c.Name); old != nil {
		*next, r.Existing = *old, true
	}
	if !c.Precondition.Holds(next.Rev) {
		return job.Errorf(job.Conflict, "revision_conflict", "identity %s has been created, modified or deleted since you read it", c.Name).
			WithHint("fetch the identity again and reapply your change")
	}
	for i := range c.Roles {
		if ns := c.Roles[i].Namespace; ns != access.AllNamespaces && ns != job.DefaultNamespace && !a.catalog.HasNamespace(ns) {
			return ErrNoNamespace(ns)
		}
	}
	next.Description, next.Roles = c.Description, c.Roles
	a.storeIdentity(next)
	return nil
}

// storeIdentity stores a new version of an identity at a new revision.
func (a *identityApplier) storeIdentity(next *model.Identity) {
	next.Rev, a.accessChanged = a.index, true
	a.rows.Put(model.Key(next.Name), next)
	if state := a.accessState(); !state.HadIdentities {
		state.HadIdentities = true
		a.setAccessState(state)
	}
}

func (a *identityApplier) deleteIdentity(c *command.DeleteIdentity) *job.Error {
	if a.catalog.Identity(c.Name) == nil {
		return ErrNoIdentity(c.Name)
	}
	a.rows.Remove(model.Key(c.Name))
	a.owners.remove("identity", "", c.Name)
	a.tokens.Each(func(_ model.Key, t *model.Token) {
		if t.Identity == c.Name && t.Kind == model.AgentKeyKind { // an agent has only one key
			a.recordRevokedKey(t.ID, t.Identity)
		}
	})
	tables.RemoveWhere(a.tokens, func(t *model.Token) bool { return t.Identity == c.Name })
	tables.RemoveWhere(a.joinTokens, func(t *model.JoinToken) bool { return t.CreatedBy == c.Name })
	a.accessChanged = true
	return nil
}

// removeRolesInNamespace removes the role bindings for a deleted namespace, so that they do not apply
// to a later namespace with the same name.
func (a *identityApplier) removeRolesInNamespace(namespace string) {
	matches := func(b model.RoleBinding) bool { return b.Namespace == namespace }
	for _, old := range rowsWhere(a.rows, func(x *model.Identity) bool { return slices.ContainsFunc(x.Roles, matches) }) {
		next := new(*old)
		next.Roles = slices.DeleteFunc(slices.Clone(next.Roles), matches)
		a.storeIdentity(next)
	}
}

func (a *identityApplier) createToken(c *command.CreateToken) *job.Error {
	next := new(c.Token)
	switch {
	case a.catalog.Token(next.ID) != nil:
		return nil
	case next.Kind == model.TokenKindSession:
		return a.createSession(c)
	case a.catalog.Identity(next.Identity) == nil:
		return ErrNoIdentity(next.Identity)
	}
	count := countWhere(a.tokens, func(t *model.Token) bool {
		return t.Identity == next.Identity && t.Kind == next.Kind && !t.ExpiredAt(a.now)
	})
	if count >= maxTokensPerIdentity {
		return job.Errorf(job.Conflict, "too_many_tokens", "identity %s already has %d tokens, which is the limit", next.Identity, count).
			WithHint("revoke a token that you no longer need")
	}
	tables.RemoveWhere(a.tokens, func(t *model.Token) bool { return t.ExpiredAt(a.now) })
	next.CreatedAt, next.CreatedBy = a.now, a.actor
	if c.ExpiresIn > 0 {
		next.ExpiresAt = a.now.Add(c.ExpiresIn)
	}
	a.tokens.Put(model.Key(next.ID), next)
	return nil
}

func (a *identityApplier) revokeToken(c *command.RevokeToken) *job.Error {
	switch old := a.catalog.Token(c.ID); {
	case old == nil:
		return ErrNoToken(c.ID)
	case old.Kind == model.AgentKeyKind:
		a.recordRevokedKey(c.ID, old.Identity)
	}
	a.tokens.Remove(model.Key(c.ID))
	tables.RemoveWhere(a.tokens, func(t *model.Token) bool { return t.Parent == c.ID })
	a.accessChanged = true
	return nil
}

// recordTokenUse changes nobody's rights, so it does not set accessChanged.
func (a *identityApplier) recordTokenUse(c *command.RecordTokenUse) *job.Error {
	for _, id := range c.IDs {
		if old := a.catalog.Token(id); old != nil {
			next := new(*old)
			next.LastUsedAt = a.now
			a.tokens.Put(model.Key(id), next)
		}
	}
	return nil
}

// createAgentIdentity marks e as approved, and stores its identity and key.
func (a *identityApplier) createAgentIdentity(e *model.Enrollment) {
	e.State = job.EnrollmentApproved
	name := access.AgentIdentity(e.Namespace, e.Agent)
	a.storeIdentity(&model.Identity{Name: name, Roles: []model.RoleBinding{access.AgentBinding(e.Namespace, &e.Grant)}, CreatedAt: a.now, CreatedBy: a.actor})
	a.tokens.Put(model.Key(e.KeyID), &model.Token{ID: e.KeyID, Kind: model.AgentKeyKind, Identity: name, Hash: e.KeyHash, CreatedAt: a.now, CreatedBy: a.actor})
}

// deleteAgentIdentity deletes the identity and key of an enrollment, if they exist.
func (a *identityApplier) deleteAgentIdentity(e *model.Enrollment) {
	name := access.AgentIdentity(e.Namespace, e.Agent)
	if a.catalog.Identity(name) != nil {
		a.rows.Remove(model.Key(name))
	}
	// The agent chose KeyID, so the token with that ID may belong to someone else.
	if t := a.catalog.Token(e.KeyID); t != nil && t.Identity == name {
		a.tokens.Remove(model.Key(e.KeyID))
	}
	a.accessChanged = true
}
