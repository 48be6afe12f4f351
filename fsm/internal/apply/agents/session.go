package agents

import (
	"cmp"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/apply/entry"
	"github.com/orrery-io/orrery/fsm/internal/tables"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/model"
)

// createSession stores a session. A session belongs to an issued token, to a token from a token file,
// or to a single sign-on.
func (a *IdentityApplier) createSession(c *command.CreateToken) *job.Error {
	next := new(c.Token)
	next.CreatedAt = a.Now
	next.CreatedBy = a.Actor
	next.ExpiresAt = a.Now.Add(c.ExpiresIn)

	switch {
	case strings.HasPrefix(next.Identity, access.FilePrefix):
		// Each node checks the session's proof against its own token file.
	case strings.HasPrefix(next.Identity, access.OIDCPrefix):
		a.setGroups(next.Identity, c.Groups)
	default:
		parent := a.Catalog.Token(next.Parent)
		if parent == nil || parent.ExpiredAt(a.Now) || parent.Identity != next.Identity {
			return fact.TokenNotFound.Reject(next.Parent)
		}
		if parent.ExpiresAt != 0 {
			next.ExpiresAt = min(next.ExpiresAt, parent.ExpiresAt)
		}
	}

	tables.RemoveWhere(a.tokens, func(t *model.Token) bool { return t.ExpiredAt(a.Now) })
	a.evictOldestSession(next.Identity)
	a.tokens.Put(model.Key(next.ID), next)
	return nil
}

// setGroups replaces the groups of an identity, and creates the identity if it does not exist.
func (a *IdentityApplier) setGroups(name string, groups []string) {
	next := &model.Identity{Name: name, CreatedAt: a.Now, CreatedBy: a.Actor}
	if old := a.Catalog.Identity(name); old != nil {
		if slices.Equal(old.Groups, groups) {
			return
		}
		*next = *old
	}
	next.Groups = groups
	a.storeIdentity(next)
}

// evictOldestSession makes room for a new session if the identity is at its limit.
func (a *IdentityApplier) evictOldestSession(identity string) {
	sessions := entry.RowsWhere(a.tokens, func(t *model.Token) bool {
		return t.Identity == identity && t.Kind == model.TokenKindSession
	})
	if len(sessions) < maxTokensPerIdentity {
		return
	}

	oldest := slices.MinFunc(sessions, func(x, y *model.Token) int {
		return cmp.Or(cmp.Compare(x.CreatedAt, y.CreatedAt), cmp.Compare(x.ID, y.ID))
	})
	a.tokens.Remove(model.Key(oldest.ID))
	a.AccessChanged = true
}
