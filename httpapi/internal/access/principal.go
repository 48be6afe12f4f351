package access

// Kind is how a principal is known.
type Kind uint8

const (
	// Anonymous is everybody who has not shown who they are.
	Anonymous Kind = iota
	// Local is whoever reaches a node without tokens, which answers to its own machine only.
	Local
	// Token has shown a token that is in force.
	Token
)

// Principal is who asks. The zero Principal is anonymous.
type Principal struct {
	Kind Kind
	// Name is that of the token. It is recorded as the actor of what the principal does;
	// "" is nobody in particular.
	Name string
}

// HasPermission reports whether the principal has a permission.
func (p Principal) HasPermission(required Permission) bool {
	if required == 0 {
		return false
	}
	switch p.Kind {
	case Local, Token:
		return true
	case Anonymous:
	}
	return required == Public
}
