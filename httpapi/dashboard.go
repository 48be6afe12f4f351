package httpapi

import (
	"net/http"
	"strings"

	"github.com/orrery-io/orrery/httpapi/dashboard"
	"github.com/orrery-io/orrery/httpapi/internal/access"
	"github.com/orrery-io/orrery/httpapi/internal/auth"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
)

// registerDashboard registers the dashboard's page, assets and session routes. They contain no cluster
// data and are public; the page asks for a token if the API requires one. Clients that request /
// without accepting HTML are redirected to /docs.
func (a *API) registerDashboard(sessions *auth.SessionHandler) {
	site := dashboard.Load()
	public := func(serve func(w *rest.Response, r *http.Request) error) http.HandlerFunc {
		return func(rw http.ResponseWriter, r *http.Request) {
			w := responseOf(rw)
			err := a.authenticator.Authorize(w, r, access.Public)
			if err == nil {
				err = serve(w, r)
			}
			if err != nil {
				w.WriteError(r, err)
			}
		}
	}
	a.mux.HandleFunc("GET /{$}", public(func(w *rest.Response, r *http.Request) error {
		w.Header().Set("Vary", "Accept")
		if strings.Contains(r.Header.Get("Accept"), "text/html") {
			site.ServeIndexPage(w, r)
		} else {
			http.Redirect(w, r, "/docs", http.StatusFound)
		}
		return nil
	}))
	a.mux.HandleFunc("GET "+dashboard.AssetPrefix+"{version}/{file...}", public(func(w *rest.Response, r *http.Request) error {
		if !site.ServeAsset(w, r, r.PathValue("version"), r.PathValue("file")) {
			return rest.NoRoute(r.Method, r.URL.Path, "")
		}
		return nil
	}))
	a.mux.HandleFunc("GET "+auth.SessionPath, public(func(w *rest.Response, _ *http.Request) error { return sessions.WriteSession(w) }))
	a.mux.HandleFunc("PUT "+auth.SessionPath, public(sessions.SignIn))
	a.mux.HandleFunc("DELETE "+auth.SessionPath, public(func(w *rest.Response, _ *http.Request) error {
		auth.SignOut(w)
		return nil
	}))
}
