package httpapi

import (
	"context"
	"net/http"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/access"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/textutil"
)

// namespaceParams returns the parameters that select the namespace of a request.
func namespaceParams() []rest.Param {
	return []rest.Param{
		{Name: "namespace", Kind: "string", DefaultValue: job.DefaultNamespace, Doc: "The namespace that the request applies to. Resources in other namespaces are not accessible."},
		{Name: job.NamespaceHeader, In: "header", Kind: "string", Doc: "An alternative to the namespace query parameter. If you set both, they must match."},
	}
}

// requestNamespace returns the namespace that a request names, or "" for the default one.
func requestNamespace(r *http.Request, q *rest.Query) (string, error) {
	name, given := q.String("namespace")
	for _, header := range r.Header.Values(job.NamespaceHeader) {
		if given && header != name {
			return "", rest.InvalidHeader(job.NamespaceHeader, "conflicts with another namespace in the request's query string or headers; specify only one namespace")
		}
		name, given = header, true
	}
	if !given || name == job.DefaultNamespace {
		return "", nil
	}
	if problem := model.ValidateNamespace(name); problem != "" {
		return "", rest.BadRequest("invalid_name", "%q is not a valid namespace name: it %s", textutil.Excerpt(name), problem)
	}
	return name, nil
}

// eventStreamNamespace returns the namespace whose quota a stream of events or audit entries counts toward. It
// can cover several namespaces. It counts toward the one that it names, or else toward the first that
// the client may view, so a client cannot use up the quota of a namespace in which it has no role.
func (a *API) eventStreamNamespace(p access.Principal, r *http.Request) string {
	candidates := []string{r.URL.Query().Get("namespace"), r.Header.Get(job.NamespaceHeader), job.DefaultNamespace}
	for i := range p.Bindings {
		candidates = append(candidates, p.Bindings[i].Namespace)
	}
	for _, name := range candidates {
		switch {
		case name == "" || !p.CanInPartOf(access.View, name):
		case name == job.DefaultNamespace:
			return ""
		case a.machine.HasNamespace(name):
			return name
		}
	}
	return ""
}

// checkNamespaceExists returns an error if the request's namespace does not exist.
func (a *API) checkNamespaceExists(ctx context.Context, r *rest.Response) error {
	name := r.Namespace
	if name == "" || a.machine.HasNamespace(name) {
		return nil
	}
	// The namespace may have just been created through another node, so catch up and check again.
	if err := a.backend.CatchUpOnce(ctx, r); err != nil {
		return err
	}
	if !a.machine.HasNamespace(name) {
		return fsm.ErrNoNamespace(name)
	}
	return nil
}

// addNamespaceParams sets Route.Namespaced on the routes of r that operate within a namespace. For
// each such route, it documents the namespace parameters. It also documents a 404 response, because
// the requested namespace may not exist.
func addNamespaceParams(r *rest.Resource) {
	for i := range r.Routes {
		rt := &r.Routes[i]
		if r.Clusterwide && !rt.Namespaced {
			continue
		}
		rt.Namespaced, rt.Params = true, slices.Concat(rt.Params, namespaceParams())
		if !slices.Contains(rt.ErrorStatuses, http.StatusNotFound) {
			rt.ErrorStatuses = append([]int{http.StatusNotFound}, rt.ErrorStatuses...)
		}
	}
}
