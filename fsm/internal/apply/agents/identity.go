package agents

import (
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/apply/entry"
	"github.com/orrery-io/orrery/fsm/internal/apply/store"
	"github.com/orrery-io/orrery/fsm/internal/tables"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/tokenid"
)

// IdentityApplier owns identities, tokens and sessions.
type IdentityApplier struct {
	*entry.Context
	rows           entry.Table[model.Identity]
	joinTokens     entry.Table[model.JoinToken]
	revokedKeys    entry.Table[model.Token]
	tokens         entry.Table[model.Token]
	accessState    func() model.AccessState
	setAccessState func(row model.AccessState)

	owners *store.Owners
}

func (a *IdentityApplier) commands() []entry.Handler {
	return []entry.Handler{
		entry.WithResult(a.setIdentity),
		entry.NoResult(a.deleteIdentity),
		entry.NoResult(a.createToken),
		entry.NoResult(a.revokeToken),
		entry.NoResult(a.recordTokenUse),
	}
}

// maxTokensPerIdentity limits an identity's unexpired tokens of one kind, because every token stays
// in memory.
const maxTokensPerIdentity = 100

func (a *IdentityApplier) setIdentity(c *command.SetIdentity, r *command.Result) *job.Error {
	next := &model.Identity{Name: c.Name, CreatedAt: a.Now, CreatedBy: a.Actor}
	if old := a.Catalog.Identity(c.Name); old != nil {
		*next = *old
		r.Existing = true
	}

	if !c.Precondition.Holds(next.Rev) {
		return fact.IdentityModified.Reject(c.Name)
	}
	for i := range c.Roles {
		ns := c.Roles[i].Namespace
		isBuiltIn := ns == access.AllNamespaces || ns == job.DefaultNamespace
		if !isBuiltIn && !a.Catalog.HasNamespace(ns) {
			return fact.NamespaceNotFound.Reject(ns)
		}
	}

	next.Description = c.Description
	next.Roles = c.Roles
	a.storeIdentity(next)
	return nil
}

// storeIdentity stores a new version of an identity at a new revision.
func (a *IdentityApplier) storeIdentity(next *model.Identity) {
	next.Rev = a.Index
	a.AccessChanged = true
	a.rows.Put(model.Key(next.Name), next)
	if state := a.accessState(); !state.HadIdentities {
		state.HadIdentities = true
		a.setAccessState(state)
	}
}

// deleteIdentity deletes an identity with its tokens and the join tokens that it created. If the identity is an
// agent, its key is recorded as revoked, so that the key cannot enroll again.
func (a *IdentityApplier) deleteIdentity(c *command.DeleteIdentity) *job.Error {
	old := a.Catalog.Identity(c.Name)
	if old == nil {
		return fact.IdentityNotFound.Reject(c.Name)
	}
	if !c.Precondition.Holds(old.Rev) {
		return fact.IdentityModified.Reject(c.Name)
	}

	a.rows.Remove(model.Key(c.Name))
	a.owners.Remove("identity", "", c.Name)

	a.tokens.Each(func(_ model.Key, t *model.Token) {
		if t.Identity == c.Name && t.Kind == tokenid.AgentKeyKind { // an agent has only one key
			a.recordRevokedKey(t.ID, t.Identity)
		}
	})
	tables.RemoveWhere(a.tokens, func(t *model.Token) bool { return t.Identity == c.Name })
	tables.RemoveWhere(a.joinTokens, func(t *model.JoinToken) bool { return t.CreatedBy == c.Name })
	a.AccessChanged = true
	return nil
}

// RemoveRolesInNamespace removes the role bindings for a deleted namespace, so that they do not apply
// to a later namespace with the same name.
func (a *IdentityApplier) RemoveRolesInNamespace(namespace string) {
	matches := func(b model.RoleBinding) bool { return b.Namespace == namespace }
	hasRole := func(identity *model.Identity) bool { return slices.ContainsFunc(identity.Roles, matches) }
	for _, old := range entry.RowsWhere(a.rows, hasRole) {
		next := new(*old)
		next.Roles = slices.DeleteFunc(slices.Clone(next.Roles), matches)
		a.storeIdentity(next)
	}
}

func (a *IdentityApplier) createToken(c *command.CreateToken) *job.Error {
	next := new(c.Token)
	switch {
	case a.Catalog.Token(next.ID) != nil:
		return nil // already created
	case next.Kind == model.TokenKindSession:
		return a.createSession(c)
	case a.Catalog.Identity(next.Identity) == nil:
		return fact.IdentityNotFound.Reject(next.Identity)
	}

	count := entry.CountWhere(a.tokens, func(t *model.Token) bool {
		return t.Identity == next.Identity && t.Kind == next.Kind && !t.ExpiredAt(a.Now)
	})
	if count >= maxTokensPerIdentity {
		return fact.TooManyTokens.Reject(next.Identity, count)
	}
	tables.RemoveWhere(a.tokens, func(t *model.Token) bool { return t.ExpiredAt(a.Now) })

	next.CreatedAt = a.Now
	next.CreatedBy = a.Actor
	if c.ExpiresIn > 0 {
		next.ExpiresAt = a.Now.Add(c.ExpiresIn)
	}
	a.tokens.Put(model.Key(next.ID), next)
	return nil
}

// revokeToken deletes a token and the tokens that have it as their parent.
func (a *IdentityApplier) revokeToken(c *command.RevokeToken) *job.Error {
	old := a.Catalog.Token(c.ID)
	if old == nil {
		return fact.TokenNotFound.Reject(c.ID)
	}

	if old.Kind == tokenid.AgentKeyKind {
		a.recordRevokedKey(c.ID, old.Identity)
	}
	a.tokens.Remove(model.Key(c.ID))
	tables.RemoveWhere(a.tokens, func(t *model.Token) bool { return t.Parent == c.ID })
	a.AccessChanged = true
	return nil
}

// recordTokenUse updates the time at which tokens were last used. That changes nobody's rights, so it does not
// set AccessChanged.
func (a *IdentityApplier) recordTokenUse(c *command.RecordTokenUse) *job.Error {
	for _, id := range c.IDs {
		if old := a.Catalog.Token(id); old != nil {
			next := new(*old)
			next.LastUsedAt = a.Now
			a.tokens.Put(model.Key(id), next)
		}
	}
	return nil
}

// createAgentIdentity marks an enrollment as approved, and stores its identity and key.
func (a *IdentityApplier) createAgentIdentity(enrollment *model.Enrollment) {
	enrollment.State = job.EnrollmentApproved
	name := access.AgentIdentity(enrollment.Namespace, enrollment.Agent)
	a.storeIdentity(&model.Identity{
		Name:      name,
		Roles:     []model.RoleBinding{access.AgentBinding(enrollment.Namespace, &enrollment.Grant)},
		CreatedAt: a.Now,
		CreatedBy: a.Actor,
	})
	a.tokens.Put(model.Key(enrollment.KeyID), &model.Token{
		ID:        enrollment.KeyID,
		Kind:      tokenid.AgentKeyKind,
		Identity:  name,
		Hash:      enrollment.KeyHash,
		CreatedAt: a.Now,
		CreatedBy: a.Actor,
	})
}

// deleteAgentIdentity deletes the identity and key of an enrollment, if they exist.
func (a *IdentityApplier) deleteAgentIdentity(enrollment *model.Enrollment) {
	name := access.AgentIdentity(enrollment.Namespace, enrollment.Agent)
	if a.Catalog.Identity(name) != nil {
		a.rows.Remove(model.Key(name))
	}

	// KeyID is derived from a key that the agent chose, so it may match another identity's token. That token must stay.
	if t := a.Catalog.Token(enrollment.KeyID); t != nil && t.Identity == name {
		a.tokens.Remove(model.Key(enrollment.KeyID))
	}
	a.AccessChanged = true
}
