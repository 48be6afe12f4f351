package httpapi

import (
	"sync"

	"github.com/orrery-io/orrery/docs"
	"github.com/orrery-io/orrery/httpapi/internal/docsite"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
)

// registerDocs registers the documentation pages under /docs/. The pages need no token and are
// built on first use. registerDocs returns the handler so that the caller can also use it for
// /docs, which has no trailing slash.
func (a *API) registerDocs() func(*rest.Exchange) error {
	load := sync.OnceValues(func() (*docsite.Site, error) {
		return docsite.New(docs.Files, a.apiTags, a.openAPIDocument)
	})
	serve := func(x *rest.Exchange) error {
		site, err := load()
		if err != nil {
			return err
		}
		return site.Serve(x)
	}

	a.handlePublic("GET /docs/", "", serve)
	a.handlePublic("GET /llms.txt", "", serve)
	return serve
}
