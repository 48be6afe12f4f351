package access

// PrincipalKind specifies how a principal was authenticated.
type PrincipalKind uint8

const (
	// Anonymous is a client without valid credentials.
	Anonymous PrincipalKind = iota
	// LocalWithoutToken is a client of a node that has no tokens. Such a node accepts only clients
	// on the same machine.
	LocalWithoutToken
	// TokenHolder is a client that presented a valid token.
	TokenHolder
)

// Principal identifies the client that sent a request. The zero Principal is anonymous.
type Principal struct {
	Kind PrincipalKind
	// TokenName is the name of the client's token, or "" if the client has none. Each command that
	// the client proposes records this name as its actor.
	TokenName string
}

// HasPermission reports whether the principal has a permission.
func (p Principal) HasPermission(required Permission) bool {
	if required == 0 {
		return false
	}
	switch p.Kind {
	case LocalWithoutToken, TokenHolder:
		return true
	case Anonymous:
	}
	return required == Public
}
