package access

import (
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/model"
)

// CodeDenied is the code of the error that every failed check returns.
const CodeDenied = "permission_denied"

// IdentityStore looks up stored identities. *fsm.Machine implements it.
type IdentityStore interface {
	// Identity returns nil if there is no identity with the given name.
	Identity(name string) *model.Identity
}

// Principal is an identity with the role bindings that it had when it was resolved. The zero
// Principal is anonymous, and has only the Public permission.
type Principal struct {
	// Name is the identity's name, which is recorded with everything that the principal creates or
	// changes. It is "" for anonymous clients, and for the clients of a node without tokens.
	Name string
	// Bindings includes the bindings of the identity's groups. Do not modify it.
	Bindings []model.RoleBinding

	codedErrors bool // see WithCodedErrors
}

var everyPermission = []model.RoleBinding{{Role: RoleAdmin, Namespace: AllNamespaces}}

// Local returns a principal with every permission. A node that requires no token uses it for clients
// that send none.
func Local() Principal { return Principal{Bindings: everyPermission} }

// Resolve returns the principal for an authenticated or recorded identity name. A deleted identity
// has no roles. The empty name and names that start with FilePrefix have every permission.
func Resolve(store IdentityStore, name string) Principal {
	if isUnrestricted(name) {
		return Principal{Name: name, Bindings: everyPermission}
	}
	identity := store.Identity(name)
	if identity == nil {
		return Principal{Name: name}
	}

	bindings := identity.Roles
	for _, groupName := range identity.Groups {
		if group := store.Identity(GroupPrefix + groupName); group != nil {
			bindings = slices.Concat(bindings, group.Roles)
		}
	}
	return Principal{Name: name, Bindings: bindings}
}

// IsAnonymous reports whether the principal has not authenticated.
func (p Principal) IsAnonymous() bool { return p.Name == "" && len(p.Bindings) == 0 }

// HasStoredIdentity reports whether the principal's roles come from an identity that is stored in
// the cluster.
func (p Principal) HasStoredIdentity() bool { return !isUnrestricted(p.Name) }

// anyBinding reports whether a binding that grants the permission satisfies the condition.
func (p Principal) anyBinding(required Permission, condition func(*model.RoleBinding) bool) bool {
	for i := range p.Bindings {
		if b := &p.Bindings[i]; roleGrants(b.Role, required) && condition(b) {
			return true
		}
	}
	return false
}

// Can reports whether the principal has a permission for all of the target.
func (p Principal) Can(required Permission, t Target) bool {
	if required == Public || required == Authenticated && !p.IsAnonymous() {
		return true
	}
	return p.anyBinding(required, func(b *model.RoleBinding) bool { return covers(b, t) })
}

// CanInPartOf reports whether the principal has a permission for at least some of a namespace's
// queues, job types or workflows.
func (p Principal) CanInPartOf(required Permission, namespace string) bool {
	return p.anyBinding(required, func(b *model.RoleBinding) bool { return appliesIn(b, namespace) })
}

// CanInAnyNamespace reports whether any of the principal's roles grants a permission.
func (p Principal) CanInAnyNamespace(required Permission) bool {
	return p.anyBinding(required, func(*model.RoleBinding) bool { return true })
}

// CanViewAgents reports whether the principal may see the IDs, labels and handlers of a namespace's agents.
func (p Principal) CanViewAgents(namespace string) bool {
	return p.Can(View, Target{Namespace: namespace})
}

// Check is like Can, but returns an error that names the missing permission.
func (p Principal) Check(required Permission, t Target) *job.Error {
	if p.Can(required, t) {
		return nil
	}
	return p.Denied(required, t)
}

// Denied returns the error for a missing permission.
func (p Principal) Denied(required Permission, t Target) *job.Error {
	return p.formatError(p.denial(required, t))
}

// DeniedFor is like Denied, but takes a description of the resource, such as "job 7".
func (p Principal) DeniedFor(required Permission, resource string) *job.Error {
	return p.formatError(fact.Denied.Reject(p.Name, required, resource))
}

// CheckJob returns an error unless the principal may submit the job. Pass the final job, after
// defaults and expressions have been applied.
func (p Principal) CheckJob(namespace string, s *model.Spec) *job.Error {
	t := JobTarget(namespace, s)
	if err := p.CheckSecrets(t, s.Secrets); err != nil {
		return err
	}
	if job.IsPrivilegedType(s.Type) {
		return p.checkPrivileged(t, fact.PrivilegedType.Text())
	}
	return p.Check(Submit, t)
}

// CheckSecrets returns an error unless the principal may use the named secrets in the target, which is
// a job or a workflow. That needs the Operate permission for the whole namespace, or a role that covers
// the target and lists the secret.
func (p Principal) CheckSecrets(t Target, names []string) *job.Error {
	whole := Target{Namespace: t.Namespace}
	if len(names) == 0 || p.Can(Operate, whole) {
		return nil
	}

	for _, name := range names {
		listsSecret := func(b *model.RoleBinding) bool { return covers(b, t) && Matches(b.Secrets, name) }
		if !p.anyBinding(Submit, listsSecret) {
			return p.formatError(fact.SecretDenied.Wrap(p.denial(Operate, whole), fact.Truncate(name, 100), t.fact()))
		}
	}
	return nil
}

// CheckCall returns an error unless the principal may call a handler on agents. A call has no queue
// and can reach any agent in the namespace, so a role that is narrowed to queues never allows it.
func (p Principal) CheckCall(namespace, jobType string) *job.Error {
	return p.checkPrivileged(Target{Namespace: namespace, Type: jobType}, fact.PrivilegedCall.Text())
}

// checkPrivileged requires the Operate permission, or a submitter role that lists the target's job
// type explicitly.
func (p Principal) checkPrivileged(t Target, reason string) *job.Error {
	listsType := func(b *model.RoleBinding) bool { return covers(b, t) && namesType(b, t.Type) }
	if p.Can(Operate, t) || p.anyBinding(Submit, listsType) {
		return nil
	}
	return p.formatError(fact.PrivilegeDenied.Wrap(p.denial(Operate, t), reason))
}

// CheckOwned returns an error unless the principal may act on a job, run or batch with the given
// creator. The creator needs the Submit permission, and anyone else needs Operate.
func (p Principal) CheckOwned(t Target, creator string) *job.Error {
	if creator == p.Name {
		return p.Check(Submit, t)
	}
	if p.Can(Operate, t) {
		return nil
	}
	return p.formatError(fact.NotOwner.Wrap(p.denial(Operate, t)))
}

// CheckRunAs returns an error unless the principal may save a definition in the namespace that runs
// as the named identity. Only an administrator may name another identity, and nobody may name a
// token from a token file.
func (p Principal) CheckRunAs(store IdentityStore, namespace, name string) *job.Error {
	if name == p.Name {
		return nil
	}
	if t := (Target{Namespace: namespace}); !p.Can(Admin, t) {
		return p.formatError(fact.RunAsDenied.Wrap(p.denial(Admin, t)))
	}
	if store.Identity(name) == nil {
		return p.formatError(fact.UnknownRunAs.Reject(name))
	}
	return nil
}
