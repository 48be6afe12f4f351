package applyapi

import (
	"fmt"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/internal/auth/access"
)

// A viewer's dry run predicts what an administrator's apply would do. Its sandbox hides the identities
// and allows every request, so the plan itself must keep to the resources that the viewer can read.

// isViewer reports whether p can read all of a namespace, but cannot change all of it.
func isViewer(p access.Principal, namespace string) bool {
	whole := access.Target{Namespace: namespace}
	return p.Can(access.View, whole) && !p.Can(access.Operate, whole)
}

// scope returns the resource's namespace, or the cluster.
func (r ref) scope() access.Target {
	if r.kind.isNamespaced() {
		return access.Target{Namespace: r.namespace}
	}
	return access.Cluster()
}

// mayInspect reports whether the plan's result may depend on what is stored for a resource. Except in a
// viewer's dry run, that needs the permission to delete any resource in its scope.
func (p *plan) mayInspect(r ref) bool {
	caller := p.caller.Principal
	switch {
	case p.asViewer:
		return r.kind != kindIdentity && caller.Can(access.View, r.scope())
	case r.kind.isNamespaced():
		return caller.Can(access.Operate, r.scope())
	default:
		return caller.Can(access.Admin, r.scope())
	}
}

// describeSet returns a set's NAMESPACE/NAME, unless the caller cannot read that namespace.
func (p *plan) describeSet(set string) string {
	if namespace, _, _ := strings.Cut(set, "/"); !p.caller.Principal.CanInPartOf(access.View, namespace) {
		return "of another namespace"
	}
	return set
}

// viewableDocuments drops the identities, which only administrators can read. It fails unless the
// caller may view the scope of every document.
func (p *plan) viewableDocuments(documents []*document) ([]*document, error) {
	for _, d := range documents {
		if err := p.caller.Require(access.View, d.scope()); err != nil {
			return nil, err
		}
	}

	kept := slices.DeleteFunc(documents, func(d *document) bool { return d.kind == kindIdentity })
	if n := len(documents) - len(kept); n > 0 {
		p.warnings = append(p.warnings, fmt.Sprintf("identities were not compared (%d in the files), because only a cluster administrator can read them", n))
	}
	if p.request.Prune {
		p.warnings = append(p.warnings, "pruning may also delete resources that you cannot read, such as identities")
	}
	return kept, nil
}
