package tokenset

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/subtle"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/shared/token"
)

// Set holds the currently valid tokens. It is safe for concurrent use.
type Set struct {
	path     string // "" if the tokens were not loaded from a file
	reloadMu sync.Mutex
	grants   atomic.Pointer[[]*Grant]
}

// Grant represents a valid token. It stores a hash of the secret, not the secret itself.
type Grant struct {
	// ID is the ID of a token that the cluster issued. It is "" for a token from a token file.
	ID   string
	Name string
	// FileToken is the token from a token file that started this session. It is nil for other grants.
	FileToken *Grant
	// Credential is the access.Credential of an issued token, or "".
	Credential string
	// Recheck returns an error if an issued token is no longer valid with the same roles. Unlike
	// RevocationCtx, it reflects a change immediately. It is nil for other tokens.
	Recheck func() error
	// OnUse receives the calls of AddUsers. It is nil unless the token is an issued one.
	OnUse func(delta int)
	// RevocationCtx is cancelled with the cause access.ErrTokenRevoked or access.ErrRolesChanged.
	RevocationCtx context.Context //nolint:containedctx // the context represents the token's lifetime
	revoke        context.CancelCauseFunc
	secretHash    [sha256.Size]byte
	secretLength  int
}

// AddUsers reports that a request or connection has started (1) or stopped (-1) using the token. g may be nil.
func (g *Grant) AddUsers(delta int) {
	if g != nil && g.OnUse != nil {
		g.OnUse(delta)
	}
}

// New returns a fixed set of tokens. Reload has no effect on it.
func New(tokens ...token.Token) *Set {
	s := &Set{}
	s.replace(tokens)
	return s
}

// Load returns a set of the tokens in the file at path. Call Reload to pick up changes to the file.
func Load(path string) (*Set, error) {
	s := &Set{path: path}
	if _, err := s.Reload(); err != nil {
		return nil, err
	}
	return s, nil
}

// Reload rereads the token file and reports whether the tokens changed. It revokes tokens that were
// removed. If it returns an error, the set is unchanged.
func (s *Set) Reload() (changed bool, err error) {
	if s.path == "" {
		return false, nil
	}
	tokens, err := token.ReadFile(s.path)
	if err != nil {
		return false, err
	}
	return s.replace(tokens), nil
}

// replace sets the contents of the set to the given tokens and reports whether anything changed. A
// token that was already in the set keeps its revocation context. A token that is no longer in the
// set is revoked.
func (s *Set) replace(tokens []token.Token) (changed bool) {
	s.reloadMu.Lock()
	defer s.reloadMu.Unlock()

	var old []*Grant
	if p := s.grants.Load(); p != nil {
		old = *p
	}
	unmatched := make(map[[sha256.Size]byte]*Grant, len(old))
	for _, g := range old {
		unmatched[g.secretHash] = g
	}

	grants := make([]*Grant, 0, len(tokens))
	for _, t := range tokens {
		secretHash := sha256.Sum256([]byte(t.Secret))
		grant := unmatched[secretHash]
		if grant == nil || grant.Name != t.Name { // the token is new or renamed
			grant = newGrant(t.Name, secretHash, grant)
			grant.secretLength = len(t.Secret)
			changed = true
		}
		delete(unmatched, secretHash)
		grants = append(grants, grant)
	}

	changed = changed || len(unmatched) > 0
	s.grants.Store(&grants)
	for _, g := range unmatched {
		g.revoke(access.ErrTokenRevoked)
	}
	return changed
}

// newGrant returns a grant for a token. The last argument is the token's previous grant if the
// token was renamed, and nil otherwise. A renamed token keeps its revocation context. Revoking the
// token later therefore also cancels the requests that started under its old name.
func newGrant(name string, sum [sha256.Size]byte, previous *Grant) *Grant {
	g := &Grant{Name: name, secretHash: sum}
	if previous != nil {
		g.RevocationCtx = previous.RevocationCtx
		g.revoke = previous.revoke
		return g
	}
	g.RevocationCtx, g.revoke = context.WithCancelCause(context.Background())
	return g
}

// Find returns the grant for secret, or nil if the secret is not valid. It compares hashes in
// constant time to prevent timing attacks.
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

// Mask replaces each of the set's tokens in text with "(token)", even inside a word. s may be nil.
//
// The set stores only hashes, so Mask has to hash the text at every offset. To bound that work, it stops
// once the result has limit bytes, and drops the rest of the text.
func (s *Set) Mask(text string, limit int) string {
	var masked strings.Builder
	for text != "" && masked.Len() < limit {
		if length := s.leadingTokenLength(text); length > 0 {
			masked.WriteString("(token)")
			text = text[length:]
		} else {
			masked.WriteByte(text[0])
			text = text[1:]
		}
	}
	return masked.String()
}

// leadingTokenLength returns the length of the longest token that text starts with, or 0.
func (s *Set) leadingTokenLength(text string) (length int) {
	if s == nil {
		return 0
	}
	for _, g := range *s.grants.Load() {
		if g.secretLength <= len(text) && sha256.Sum256([]byte(text[:g.secretLength])) == g.secretHash {
			length = max(length, g.secretLength)
		}
	}
	return length
}

// Proof returns a keyed hash that binds a session or watch token to g, the token that created it. The
// hash key is the new token's secret, so an attacker who has only the stored proof cannot use it to guess
// a weak token.
func (g *Grant) Proof(secret string) []byte {
	mac := hmac.New(sha256.New, []byte(secret))
	mac.Write(g.secretHash[:])
	return mac.Sum(nil)
}

// FindByProof returns the grant whose Proof for secret is proof, or nil if there is none. s may be nil.
func (s *Set) FindByProof(secret string, proof []byte) *Grant {
	if s == nil {
		return nil
	}
	for _, g := range *s.grants.Load() {
		if hmac.Equal(g.Proof(secret), proof) {
			return g
		}
	}
	return nil
}

// Names returns the names of the valid tokens.
func (s *Set) Names() []string {
	var names []string
	for _, g := range *s.grants.Load() {
		names = append(names, g.Name)
	}
	return names
}
