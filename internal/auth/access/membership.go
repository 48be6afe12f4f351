package access

import (
	"slices"
	"strings"

	"github.com/orrery-io/orrery/internal/model"
)

// HasRoleOrGroup reports whether the principal holds the named role for all of the target. An
// administrator holds every role. Any name other than a role's is a single sign-on group, with or
// without GroupPrefix, to which the principal must belong.
func (p Principal) HasRoleOrGroup(store IdentityStore, name string, t Target) bool {
	if rolePermissions[name] != nil {
		return slices.ContainsFunc(p.Bindings, func(b model.RoleBinding) bool {
			return (b.Role == name || b.Role == RoleAdmin) && covers(&b, t)
		})
	}
	identity := store.Identity(p.Name)
	return identity != nil && slices.Contains(identity.Groups, strings.TrimPrefix(name, GroupPrefix))
}
