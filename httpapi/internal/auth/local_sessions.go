package auth

import (
	"cmp"
	"context"
	"crypto/subtle"
	"slices"
	"sync"
	"time"

	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/auth/tokenset"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/token"
)

const (
	localSessionLifetime = 15 * time.Minute
	// maxLocalSessions limits a node's local sessions. A new session evicts the oldest one.
	maxLocalSessions = 100
)

// localSessions holds sessions that exist only in this node's memory. They let an operator with a
// token from the token file open the dashboard while the cluster cannot store a session.
type localSessions struct {
	lifetime time.Duration // zero means localSessionLifetime
	mu       sync.Mutex
	list     []*localSession // oldest first
}

type localSession struct {
	tokenset.Grant
	hash   []byte
	revoke context.CancelFunc
}

// create returns the secret of a new session, which ends no later than fileToken does.
func (s *localSessions) create(fileToken *tokenset.Grant) string {
	secret := token.Generate(model.TokenKindSession)
	session := &localSession{Grant: tokenset.Grant{Name: fileToken.Name, FileToken: fileToken}}
	_, session.hash = token.Hash(secret)
	lifetime := cmp.Or(s.lifetime, localSessionLifetime)
	session.RevocationCtx, session.revoke = context.WithTimeoutCause(fileToken.RevocationCtx, lifetime, access.ErrTokenRevoked)

	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.list) == maxLocalSessions {
		s.list[0].revoke()
		s.list = slices.Delete(s.list, 0, 1)
	}
	s.list = append(s.list, session)
	return secret
}

// find returns the session with the given secret, or nil if there is none or it has ended.
func (s *localSessions) find(secret string) *localSession {
	if !token.HasKind(secret, model.TokenKindSession) {
		return nil
	}
	_, hash := token.Hash(secret)

	s.mu.Lock()
	defer s.mu.Unlock()
	for _, session := range s.list {
		if subtle.ConstantTimeCompare(session.hash, hash) == 1 && session.RevocationCtx.Err() == nil {
			return session
		}
	}
	return nil
}
