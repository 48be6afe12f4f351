package agents

import (
	"bytes"
	"crypto/subtle"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/apply/entry"
	"github.com/orrery-io/orrery/fsm/internal/tables"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/tokenid"
)

// EnrollmentApplier owns join tokens and enrollments. It holds the whole set of tables, because it calls
// CheckEnrollment, which Machine.CheckEnrollment also runs against that set.
type EnrollmentApplier struct {
	*entry.Context
	tables *tables.Set

	agents     *agentApplier
	identities *IdentityApplier
}

func (a *EnrollmentApplier) commands() []entry.Handler {
	return []entry.Handler{
		entry.NoResult(a.createJoinToken),
		entry.NoResult(a.revokeJoinToken),
		entry.NoResult(a.enrollAgent),
		entry.NoResult(a.approveEnrollment),
		entry.NoResult(a.revokeEnrollment),
		entry.NoResult(a.deleteEnrollment),
		entry.NoResult(a.pruneEnrollments),
	}
}

// maxJoinTokensPerNamespace limits the unexpired join tokens, because they stay in memory.
const maxJoinTokensPerNamespace = 1000

func (a *EnrollmentApplier) createJoinToken(c *command.CreateJoinToken) *job.Error {
	if a.tables.JoinToken(c.Token.ID) != nil {
		return nil // already created
	}

	count := entry.CountWhere(a.tables.JoinTokens, func(t *model.JoinToken) bool {
		return t.Namespace == a.Namespace && t.ExpiresAt > a.Now
	})
	if count >= maxJoinTokensPerNamespace {
		return fact.TooManyJoinTokens.Reject(count)
	}
	tables.RemoveWhere(a.tables.JoinTokens, func(t *model.JoinToken) bool { return t.ExpiresAt <= a.Now })

	next := new(c.Token)
	next.Namespace = a.Namespace
	next.CreatedAt = a.Now
	next.CreatedBy = a.Actor
	next.ExpiresAt = a.Now.Add(c.ExpiresIn)
	a.tables.JoinTokens.Put(model.Key(next.ID), next)
	return nil
}

func (a *EnrollmentApplier) revokeJoinToken(c *command.RevokeJoinToken) *job.Error {
	if t := a.tables.JoinToken(c.ID); t == nil || t.Namespace != a.Namespace {
		return fact.TokenNotFound.Reject(c.ID)
	}
	a.tables.JoinTokens.Remove(model.Key(c.ID))
	return nil
}

// CheckEnrollment returns an error unless the agent may enroll. If the agent is already enrolled with
// the same key, it returns that enrollment without checking the join token. An agent can therefore
// restart, or wait for approval, after its join token has expired. For a new agent, the returned
// enrollment is nil.
func CheckEnrollment(state *tables.Set, namespace string, c *command.EnrollAgent, now job.Time) (*model.Enrollment, *job.Error) {
	key := model.KeyOf(namespace, c.Agent)
	old := state.Enrollment(key)
	if old != nil && subtle.ConstantTimeCompare(old.KeyHash, c.KeyHash) == 1 {
		if old.State == job.EnrollmentRevoked {
			return nil, fact.EnrollmentRevoked.Reject(c.Agent)
		}
		return old, nil
	}

	agent := state.Agents.Row(key)
	revokedKey := state.RevokedKeys.Row(model.Key(tokenid.Of(c.KeyHash)))
	token := state.JoinToken(tokenid.Of(c.JoinTokenHash))
	switch {
	case token == nil || token.Namespace != namespace || subtle.ConstantTimeCompare(token.Hash, c.JoinTokenHash) != 1:
		return nil, fact.JoinTokenUnknown.Reject()
	case token.ExpiresAt <= now:
		return nil, fact.JoinTokenExpired.Reject(token.ExpiresAt)
	case !access.Resolve(state, token.CreatedBy).Can(access.Admin, access.Target{Namespace: namespace}):
		return nil, fact.JoinTokenOrphaned.Reject()
	case len(token.Grant.IDs) > 0 && !access.Matches(token.Grant.IDs, c.Agent):
		return nil, fact.AgentIDNotGranted.Reject(c.Agent, strings.Join(token.Grant.IDs, " "))
	case old != nil && old.State == job.EnrollmentRevoked:
		return nil, fact.EnrollmentRevoked.Reject(c.Agent)
	case old != nil:
		return nil, fact.EnrolledWithOtherKey.Reject(c.Agent)
	case agent != nil && agent.Identity != access.AgentIdentity(namespace, c.Agent):
		return nil, fact.AgentIDTaken.Reject(c.Agent)
	case revokedKey != nil:
		return nil, fact.AgentKeyRevoked.Reject()
	case token.Uses >= token.MaxUses:
		return nil, fact.JoinTokenUsedUp.Reject(token.MaxUses)
	case state.Token(tokenid.Of(c.KeyHash)) != nil || bytes.Equal(c.KeyHash, c.JoinTokenHash):
		return nil, fact.AgentKeyInUse.Reject()
	}
	return nil, nil
}

// enrollAgent spends one use of a join token on a new enrollment. The agent gets its identity immediately,
// unless the token requires approval. An agent that is already enrolled with the same key changes nothing.
func (a *EnrollmentApplier) enrollAgent(c *command.EnrollAgent) *job.Error {
	old, err := CheckEnrollment(a.tables, a.Namespace, c, a.Now)
	if err != nil || old != nil {
		return err
	}

	token := new(*a.tables.JoinToken(tokenid.Of(c.JoinTokenHash)))
	token.Uses++
	a.tables.JoinTokens.Put(model.Key(token.ID), token)

	next := &model.Enrollment{
		Agent:     c.Agent,
		Namespace: a.Namespace,
		State:     job.EnrollmentPending,
		KeyID:     tokenid.Of(c.KeyHash),
		KeyHash:   c.KeyHash,
		JoinToken: token.ID,
		Grant:     token.Grant,
		Ephemeral: c.Ephemeral,
		Address:   c.Address,
		CreatedAt: a.Now,
	}
	if !token.RequireApproval {
		a.identities.createAgentIdentity(next)
	}
	a.tables.Enrollments.Put(next.Key(), next)
	a.agents.clearServerLabels(next.Key())
	return nil
}

// findEnrollment returns an agent's enrollment, which must have the given key unless keyID is empty.
func (a *EnrollmentApplier) findEnrollment(agent, keyID string) (*model.Enrollment, *job.Error) {
	e := a.tables.Enrollment(a.NamespacedKey(agent))
	switch {
	case e == nil:
		return nil, fact.EnrollmentNotFound.Reject(agent)
	case keyID != "" && keyID != e.KeyID:
		return nil, fact.EnrollmentChanged.Reject(agent, e.KeyID, keyID)
	}
	return e, nil
}

func (a *EnrollmentApplier) approveEnrollment(c *command.ApproveEnrollment) *job.Error {
	old, err := a.findEnrollment(c.Agent, c.KeyID)
	switch {
	case err != nil:
		return err
	case old.State == job.EnrollmentApproved:
		return nil
	case old.State == job.EnrollmentRevoked:
		return fact.RevokedEnrollmentApproved.Reject(c.Agent)
	case a.Catalog.Token(old.KeyID) != nil:
		return fact.AgentKeyInUse.Reject()
	}

	next := new(*old)
	next.DecidedBy = a.Actor
	a.identities.createAgentIdentity(next)
	a.tables.Enrollments.Put(next.Key(), next)
	return nil
}

func (a *EnrollmentApplier) revokeEnrollment(c *command.RevokeEnrollment) *job.Error {
	old, err := a.findEnrollment(c.Agent, c.KeyID)
	if err != nil {
		return err
	}

	next := new(*old)
	next.State = job.EnrollmentRevoked
	next.DecidedBy = a.Actor
	a.identities.deleteAgentIdentity(next)
	a.identities.recordRevokedKey(next.KeyID, access.AgentIdentity(a.Namespace, c.Agent))
	a.tables.Enrollments.Put(next.Key(), next)
	return nil
}

func (a *EnrollmentApplier) deleteEnrollment(c *command.DeleteEnrollment) *job.Error {
	old, err := a.findEnrollment(c.Agent, c.KeyID)
	switch {
	case err != nil:
		return err
	case old.State != job.EnrollmentRevoked:
		return fact.EnrollmentActive.Reject(c.Agent, old.State)
	}
	a.removeEnrollment(old)
	return nil
}

func (a *EnrollmentApplier) removeEnrollment(e *model.Enrollment) {
	a.identities.deleteAgentIdentity(e)
	a.tables.Enrollments.Remove(e.Key())
}

// IsAbandoned reports whether e can be pruned: the agent kept its key only in memory, and has no row in
// the agents table. Revoked enrollments are kept, so that their IDs cannot enroll again.
func IsAbandoned(s *tables.Set, e *model.Enrollment) bool {
	row := s.Agents.Row(e.Key())
	return e.Ephemeral && e.State != job.EnrollmentRevoked && row == nil
}

func (a *EnrollmentApplier) pruneEnrollments(c *command.PruneEnrollments) *job.Error {
	for _, id := range c.IDs {
		if e := a.tables.Enrollment(model.Key(id)); e != nil && IsAbandoned(a.tables, e) {
			a.removeEnrollment(e)
		}
	}
	return nil
}

// RemoveNamespace deletes a namespace's join tokens, enrollments and agent identities.
func (a *EnrollmentApplier) RemoveNamespace(namespace string) {
	tables.RemoveWhere(a.tables.JoinTokens, func(t *model.JoinToken) bool { return t.Namespace == namespace })
	enrollments := entry.RowsWhere(a.tables.Enrollments, func(e *model.Enrollment) bool { return e.Namespace == namespace })
	for _, e := range enrollments {
		a.removeEnrollment(e)
	}
}
