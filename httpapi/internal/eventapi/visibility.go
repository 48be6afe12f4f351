package eventapi

import (
	"net/http"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
)

// visibility selects the events that a client may view. The zero visibility selects none.
type visibility struct {
	principal access.Principal
	all       bool
	// createdAt holds the log indexes that created the namespaces that the client's roles name. Earlier
	// events belong to a deleted namespace that had the same name.
	createdAt map[string]uint64
}

// visibilityFor returns the client's visibility. It returns an error if the client may view nothing
// in one of the given namespaces, or nothing at all.
func (h *Handler) visibilityFor(principal access.Principal, namespaces []string) (visibility, error) {
	for _, name := range namespaces {
		if !principal.CanInPartOf(access.View, name) {
			return visibility{}, principal.Denied(access.View, access.Target{Namespace: name})
		}
	}
	if !principal.CanInAnyNamespace(access.View) {
		return visibility{}, principal.Denied(access.View, access.Target{})
	}

	v := visibility{
		principal: principal,
		all:       principal.Can(access.View, access.Cluster()),
		createdAt: map[string]uint64{},
	}
	for i := range principal.Bindings {
		name := principal.Bindings[i].Namespace
		_, v.createdAt[name] = h.Machine.NamespaceCreatedAt(name)
	}
	return v, nil
}

func (v *visibility) includes(e *model.Event) bool {
	if v.all {
		return true
	}

	target := access.Target{Namespace: e.Subject.Namespace}
	if target.Namespace == "" || e.ID.Index < v.createdAt[target.Namespace] {
		return false
	}

	switch e.Subject.Kind {
	case job.KindJob:
		target.Queue = e.Queue
		target.Type = e.JobType
	case job.KindRun:
		target.Workflow = e.Subject.Name
	}
	return v.principal.Can(access.View, target)
}

func namespaceHeaderParam() rest.Param {
	return rest.Param{Name: job.NamespaceHeader, In: "header", Doc: "The default for the namespace query parameter."}
}

// namespacesOrHeader returns the namespaces from the query, or else those from the request's header.
func namespacesOrHeader(r *http.Request, fromQuery []string) ([]string, error) {
	if len(fromQuery) > 0 {
		return fromQuery, nil
	}

	names := r.Header.Values(job.NamespaceHeader)
	for _, name := range names {
		if problem := model.ValidateNamespace(name); problem != "" {
			return nil, rest.InvalidName(name, "a namespace", problem)
		}
	}
	return names, nil
}
