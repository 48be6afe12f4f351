package httpapi

import (
	"net/http"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/access"
	"github.com/orrery-io/orrery/internal/share"
)

// tenantOf returns the tenant that is charged for the connection and memory of an authenticated
// request. The request is not authorized yet, so only the client's roles can select a namespace:
//
//   - A client is charged to the namespace that it names if it has a role there, and otherwise to
//     the namespace of its first role.
//   - An identity with a role in all namespaces is a tenant of its own. Otherwise, it could use up
//     the share of every namespace.
//   - All identities without a role are one tenant, which is limited even if there is one namespace.
//
// The names of tenants that are not namespaces contain a colon, which a namespace cannot.
func (a *API) tenantOf(p access.Principal, r *http.Request) share.Tenant {
	if !p.HasStoredIdentity() {
		return share.Tenant{Name: access.FilePrefix, Admin: true}
	}
	requested := r.Header.Get(job.NamespaceHeader)
	if requested == "" && len(p.Bindings) > 1 {
		requested = r.URL.Query().Get("namespace")
	}
	if requested == "" {
		requested = job.DefaultNamespace
	}
	name := ""
	for i := range p.Bindings {
		namespace := p.Bindings[i].Namespace
		if namespace == access.AllNamespaces {
			name = "identity:" + p.Name
			break
		}
		if name == "" || namespace == requested {
			name = namespace
		}
	}
	if name == "" {
		return share.Tenant{Name: "roles:none", Limited: true}
	}
	return share.Tenant{Name: name, Limited: a.machine.HasSeveralNamespaces()}
}
