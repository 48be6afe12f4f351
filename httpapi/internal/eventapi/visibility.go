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
func (h *Handler) visibilityFor(p access.Principal, namespaces []string) (visibility, error) {
	for _, name := range namespaces {
		if !p.CanInPartOf(access.View, name) {
			return visibility{}, p.Denied(access.View, access.Target{Namespace: name})
		}
	}
	if !p.CanInAnyNamespace(access.View) {
		return visibility{}, p.Denied(access.View, access.Target{})
	}
	v := visibility{principal: p, all: p.Can(access.View, access.Cluster()), createdAt: map[string]uint64{}}
	for i := range p.Bindings {
		name := p.Bindings[i].Namespace
		_, v.createdAt[name] = h.Machine.NamespaceCreatedAt(name)
	}
	return v, nil
}

func (v *visibility) includes(e *model.Event) bool {
	if v.all {
		return true
	}
	t := access.Target{Namespace: e.Subject.Namespace}
	if t.Namespace == "" || e.ID.Index < v.createdAt[t.Namespace] {
		return false
	}
	switch e.Subject.Kind {
	case job.KindJob:
		t.Queue = e.Queue
		t.Type = e.JobType
	case job.KindRun:
		t.Workflow = e.Subject.Name
	}
	return v.principal.Can(access.View, t)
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
