package httpapi

import (
	"net/http"
	"sync"

	"github.com/orrery-io/orrery/docs"
	"github.com/orrery-io/orrery/httpapi/internal/docsite"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/access"
)

// registerDocs registers the documentation pages under /docs/. The pages need no token and are
// built on first use. registerDocs returns the handler so that the caller can also use it for
// /docs, which has no trailing slash.
func (a *API) registerDocs() rest.HandlerFunc {
	load := sync.OnceValues(func() (*docsite.Site, error) {
		return docsite.New(docs.Files, a.apiTags, a.openAPIDocument)
	})
	serve := func(w *rest.Response, r *http.Request, _ *rest.Query) error {
		site, err := load()
		if err != nil {
			return err
		}
		return site.Serve(w, r)
	}
	// Register the handler directly instead of as a rest.Route, because the documentation pages are
	// not API operations.
	a.mux.HandleFunc("GET /docs/", func(rw http.ResponseWriter, r *http.Request) {
		w := unwrapResponseWriter(rw)
		err := a.authenticator.Authorize(w, r, access.Public)
		if err == nil {
			err = serve(w, r, nil)
		}
		if err != nil {
			w.WriteError(r, err)
		}
	})
	return serve
}
