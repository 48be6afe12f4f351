package httpapi

import (
	"net/http"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
)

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
		return "", rest.InvalidName(name, "a namespace", problem)
	}
	return name, nil
}

// eventStreamNamespace returns the namespace whose quota a stream of events or audit entries counts toward. It
// can cover several namespaces. It counts toward the one that it names, or else toward the first that
// the client may view, so a client cannot use up the quota of a namespace in which it has no role.
func (a *API) eventStreamNamespace(principal access.Principal, r *http.Request) string {
	candidates := []string{r.URL.Query().Get("namespace"), r.Header.Get(job.NamespaceHeader), job.DefaultNamespace}
	for i := range principal.Bindings {
		candidates = append(candidates, principal.Bindings[i].Namespace)
	}

	for _, name := range candidates {
		if name == "" || !principal.CanInPartOf(access.View, name) {
			continue
		}
		switch {
		case name == job.DefaultNamespace:
			return ""
		case a.machine.HasNamespace(name):
			return name
		}
	}
	return ""
}

// checkNamespaceExists returns an error if the request's namespace does not exist.
func (a *API) checkNamespaceExists(x *rest.Exchange) error {
	name := x.Namespace
	if name == "" || a.machine.HasNamespace(name) {
		return nil
	}
	// The namespace may have just been created through another node, so catch up and check again.
	if err := a.backend.CatchUpOnce(x); err != nil {
		return err
	}
	if !a.machine.HasNamespace(name) {
		return fsm.ErrNoNamespace(name)
	}
	return nil
}
