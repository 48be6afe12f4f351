package access

import (
	"crypto/sha256"
	"encoding/base64"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// The errors for a request whose rights have changed since it was authenticated.
var (
	ErrTokenRevoked = job.Errorf(job.Unauthorized, "invalid_token", "the token was revoked")
	ErrRolesChanged = job.Errorf(job.Unavailable, "roles_changed", "your roles changed during the request").WithHint("repeat the request")
)

// TokenStore looks up identities and their tokens.
type TokenStore interface {
	IdentityStore
	// Token returns nil if there is no token with the given ID.
	Token(id string) *model.Token
}

// Credential identifies an issued token and the roles with which a node authorized a request. It is
// not secret.
func Credential(tokenID string, p Principal) string {
	var encoded []byte
	for i := range p.Bindings {
		encoded, _ = p.Bindings[i].MarshalMsg(encoded) // a binding holds only strings, so this cannot fail
	}
	sum := sha256.Sum256(encoded)
	return tokenID + " " + base64.RawStdEncoding.EncodeToString(sum[:12])
}

// CheckCredential returns an error unless the token of a Credential still exists and has the same
// roles. It does not check the token's expiry, which a node can do without being up to date.
func CheckCredential(store TokenStore, credential string) *job.Error {
	id, _, _ := strings.Cut(credential, " ")
	token := store.Token(id)
	switch {
	case token == nil:
		return ErrTokenRevoked
	case Credential(id, Resolve(store, token.Identity)) != credential:
		return ErrRolesChanged
	}
	return nil
}
