package access

// PrincipalKind is how a principal is known.
type PrincipalKind uint8

const (
	// Anonymous is everybody who has not shown who they are.
	Anonymous PrincipalKind = iota
	// LocalWithoutToken is whoever reaches a node without tokens, which answers to its own machine only.
	LocalWithoutToken
	// TokenHolder has shown a token that is in force.
	TokenHolder
)

// Principal is who asks. The zero Principal is anonymous.
type Principal struct {
	Kind PrincipalKind
	// TokenName is that of the token. It is recorded as the actor of what the principal does;
	// "" is nobody in particular.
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
