package auth

import (
	"context"
	"crypto/subtle"
	"reflect"
	"strings"
	"sync"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/auth/tokenset"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/chanutil"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/shared/token"
)

// sweepInterval is the minimum time between two checks of all grants. It limits the cost of a burst
// of changes, such as the enrollment of many agents.
const sweepInterval = 100 * time.Millisecond

// issuedTokens authenticates the tokens that the cluster issued. Every lookup reads the replicated
// state. It also keeps one grant for each stored token that has been used on this node, in order to
// end the token's streams and agent connections when the token or its roles change.
type issuedTokens struct {
	store Store
	file  *tokenset.Set // nil if the node has no token file
	usage *usageRecorder
	// start starts the background goroutines on its first call, and close stops them.
	start, close func()

	mu     sync.Mutex
	grants map[string]*issuedGrant // by token ID
}

type issuedGrant struct {
	tokenset.Grant
	principal access.Principal // as it was when the grant was created
	revoke    context.CancelCauseFunc
	expiry    *time.Timer // nil if the token does not expire
}

func newIssuedTokens(store Store, file *tokenset.Set, commit CommitFunc) *issuedTokens {
	ctx, cancel := context.WithCancel(context.Background())
	s := &issuedTokens{store: store, file: file, close: cancel, grants: map[string]*issuedGrant{}}
	s.usage = &usageRecorder{store: store, commit: commit, open: map[string]int{}}
	s.start = sync.OnceFunc(func() {
		go s.watch(ctx, store.AccessChanged())
		go s.usage.run(ctx)
	})
	return s
}

var errJoinToken = job.Errorf(job.Unauthorized, "invalid_token", "a join token can only enroll an agent").
	WithHint("start an agent with it, or use a token from `orrery token create`")

var errWatchToken = job.Errorf(job.Unauthorized, "invalid_token", "a watch token can only follow its job or run").
	WithHint("pass it in the token parameter of GET /v1/watch")

var errFileTokenRemoved = job.Errorf(job.Unauthorized, "invalid_token", "the token that started this session is not in this node's token file").
	WithHint("sign in again")

// find returns the stored token with the given secret, or nil. The token may no longer be valid.
func (s *issuedTokens) find(secret string) *model.Token {
	id, hash := token.Hash(secret)
	row := s.store.Token(id)
	// Check the kind as well as the hash. An agent supplies the hash of its own key when it enrolls, so
	// it could otherwise register a secret that has the form of another kind of token.
	if row == nil || !token.HasKind(secret, row.Kind) || subtle.ConstantTimeCompare(row.Hash, hash) != 1 {
		return nil
	}
	return row
}

// lookup authenticates an issued token, and returns its principal and grant.
func (s *issuedTokens) lookup(secret string) (access.Principal, *tokenset.Grant, error) {
	if token.HasKind(secret, token.KindJoin) {
		return access.Principal{}, nil, errJoinToken
	}
	if token.HasKind(secret, token.KindWatch) {
		return access.Principal{}, nil, errWatchToken
	}

	found := s.find(secret)
	if found == nil {
		return access.Principal{}, nil, ErrUnknownToken
	}

	id := found.ID
	// A session that was started with a token from the token file is valid only while this node's file
	// still contains that token.
	var fileToken *tokenset.Grant
	if strings.HasPrefix(found.Identity, access.FilePrefix) {
		fileToken = s.file.FindByProof(secret, found.FileProof)
		if fileToken == nil {
			return access.Principal{}, nil, errFileTokenRemoved
		}
	}
	s.start()

	// Read the token again while holding the lock. Otherwise, the token could be revoked and a sweep could
	// finish before the grant is added, which would leave the grant active.
	s.mu.Lock()
	defer s.mu.Unlock()
	row, principal, err := s.resolve(id)
	if err != nil {
		return access.Principal{}, nil, err
	}

	grant := s.grants[id]
	isCurrent := grant != nil && grant.RevocationCtx.Err() == nil && sameRoles(grant.principal, principal)
	if !isCurrent {
		s.remove(id, access.ErrRolesChanged)
		grant = s.newGrant(fileToken, row, principal)
		grant.Recheck = func() error { return s.recheck(id, principal) }
		s.grants[id] = grant
	}
	return principal, &grant.Grant, nil
}

// resolve returns a token and its principal, or an error if the token is no longer valid.
func (s *issuedTokens) resolve(id string) (*model.Token, access.Principal, error) {
	row := s.store.Token(id)
	isRevoked := row == nil || (row.Parent != "" && s.store.Token(row.Parent) == nil)
	if isRevoked {
		return nil, access.Principal{}, ErrUnknownToken
	}
	if row.ExpiredAt(s.store.Now()) {
		return nil, access.Principal{}, job.Errorf(job.Unauthorized, "token_expired", "the token expired at %s", row.ExpiresAt).
			WithHint("sign in again, or ask an administrator for a new token")
	}
	return row, access.Resolve(s.store, row.Identity), nil
}

// newGrant returns a grant that is revoked when the token expires. For a session that was started with a
// token from the token file, fileToken is that token's grant, and revoking it revokes the new grant too.
func (s *issuedTokens) newGrant(fileToken *tokenset.Grant, row *model.Token, principal access.Principal) *issuedGrant {
	grant := &issuedGrant{
		Grant:     tokenset.Grant{ID: row.ID, Name: row.Identity, Credential: access.Credential(row.ID, principal)},
		principal: principal,
	}

	lifetime := context.Background()
	if fileToken != nil {
		grant.FileToken = fileToken
		lifetime = fileToken.RevocationCtx
	}
	grant.RevocationCtx, grant.revoke = context.WithCancelCause(lifetime)

	ids := []string{row.ID}
	if row.Parent != "" { // revoking the parent would end this session, so the parent is in use too
		ids = append(ids, row.Parent)
	}
	grant.OnUse = func(delta int) { s.usage.add(delta, ids) }

	if row.ExpiresAt != 0 {
		remaining := row.ExpiresAt.Sub(s.store.Now()).Duration()
		grant.expiry = time.AfterFunc(remaining, func() { grant.revoke(access.ErrTokenRevoked) })
	}
	return grant
}

func sameRoles(a, b access.Principal) bool {
	// Identity rows are immutable, so unchanged bindings are the same slice, which DeepEqual recognizes
	// by its address. The length check makes nil equal to an empty slice.
	return len(a.Bindings)+len(b.Bindings) == 0 || reflect.DeepEqual(a.Bindings, b.Bindings)
}

// remove revokes and deletes a grant, if it exists. The caller must hold s.mu.
func (s *issuedTokens) remove(id string, cause error) {
	if g := s.grants[id]; g != nil {
		g.revoke(cause)
		if g.expiry != nil {
			g.expiry.Stop()
		}
		delete(s.grants, id)
	}
}

// watch removes outdated grants after each change, until ctx is cancelled.
func (s *issuedTokens) watch(ctx context.Context, changed <-chan struct{}) {
	for {
		if !chanutil.Wait(ctx, changed) {
			return
		}

		changed = s.store.AccessChanged()
		s.sweep()
		if !ctxutil.Sleep(ctx, sweepInterval) {
			return
		}
	}
}

func (s *issuedTokens) sweep() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, g := range s.grants {
		if err := g.Recheck(); err != nil {
			s.remove(id, err)
		}
	}
}

// recheck implements tokenset.Grant.Recheck for a token that was resolved to the given principal.
func (s *issuedTokens) recheck(id string, granted access.Principal) error {
	_, current, err := s.resolve(id)
	if err != nil {
		return access.ErrTokenRevoked
	}
	if !sameRoles(granted, current) {
		return access.ErrRolesChanged
	}
	return nil
}
