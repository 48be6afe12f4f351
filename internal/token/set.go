package token

import (
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"errors"
	"sync"
	"sync/atomic"
)

// ErrRevoked is why what a token had begun ends when the token is taken out of its
// file.
var ErrRevoked = errors.New("the token was withdrawn")

// Set is the tokens that are in force. Safe for concurrent use.
type Set struct {
	path     string // "" for tokens that came otherwise
	reloadMu sync.Mutex
	grants   atomic.Pointer[[]*Grant]
}

// Grant is a token in force, without the token.
type Grant struct {
	Name string
	// RevocationCtx ends with ErrRevoked when the token is withdrawn.
	RevocationCtx context.Context //nolint:containedctx // it is the life of the token
	revoke        context.CancelCauseFunc
	secretHash    [sha256.Size]byte
}

// NewSet returns a set of tokens that don't change.
func NewSet(tokens ...Token) *Set {
	s := &Set{}
	s.replace(tokens)
	return s
}

// Load returns the tokens of a file.
func Load(path string) (*Set, error) {
	s := &Set{path: path}
	if _, err := s.Reload(); err != nil {
		return nil, err
	}
	return s, nil
}

// Reload reads the file again, and reports whether the tokens have changed. After an
// error they are as they were.
func (s *Set) Reload() (changed bool, err error) {
	if s.path == "" {
		return false, nil
	}
	tokens, err := ReadFile(s.path)
	if err != nil {
		return false, err
	}
	return s.replace(tokens), nil
}

// replace keeps the grants of the tokens that stay, and withdraws those of the others.
func (s *Set) replace(tokens []Token) (changed bool) {
	s.reloadMu.Lock()
	defer s.reloadMu.Unlock()
	var old []*Grant
	if p := s.grants.Load(); p != nil {
		old = *p
	}
	before := make(map[[sha256.Size]byte]*Grant, len(old))
	for _, g := range old {
		before[g.secretHash] = g
	}
	all := make([]*Grant, 0, len(tokens))
	for _, t := range tokens {
		sum := sha256.Sum256([]byte(t.Secret))
		g := before[sum]
		if g == nil || g.Name != t.Name {
			g = newGrant(t.Name, sum, g)
			changed = true
		}
		delete(before, sum)
		all = append(all, g)
	}
	changed = changed || len(before) > 0
	s.grants.Store(&all)
	for _, g := range before {
		g.revoke(ErrRevoked)
	}
	return changed
}

// newGrant makes a grant; one that was only called otherwise before goes on.
func newGrant(name string, sum [sha256.Size]byte, before *Grant) *Grant {
	g := &Grant{Name: name, secretHash: sum}
	if before != nil {
		g.RevocationCtx, g.revoke = before.RevocationCtx, before.revoke
		return g
	}
	g.RevocationCtx, g.revoke = context.WithCancelCause(context.Background())
	return g
}

// Find returns the grant of a token, nil when there is none. How long it takes says
// nothing about the tokens.
func (s *Set) Find(secret string) *Grant {
	sum := sha256.Sum256([]byte(secret))
	var found *Grant
	for _, g := range *s.grants.Load() {
		if subtle.ConstantTimeCompare(sum[:], g.secretHash[:]) == 1 {
			found = g
		}
	}
	return found
}

// Names are those of the tokens in force.
func (s *Set) Names() []string {
	var names []string
	for _, g := range *s.grants.Load() {
		names = append(names, g.Name)
	}
	return names
}
